/**
 * The form rules of a key in a request: what it may sign.
 * @module
 */
import { counted } from '../../../base/counted.ts';
import { allow } from '../../key-config.ts';
import { parseRules } from '../../policy/formats/rule-text.ts';
import { badRequest } from '../../runtime/plan.ts';
import type { FormatRule, SuiteName } from '../../types.ts';

/**
 * @param asked as `key create --allow` takes them.
 * @throws BAD_REQUEST for rules that cannot be read, are too many, cannot be told apart, or are for
 * messages that no key of the suite signs.
 */
export function checkRules(asked: readonly string[], suite: SuiteName): readonly FormatRule[] {
  const rules = parseRules(asked);
  const other = rules.find(({ form }) => form !== 'raw');
  if (suite !== 'ed25519' && other !== undefined) {
    throw badRequest(
      `a ${suite} key signs no ${other.form}`,
      'make a key of the suite ed25519, or allow raw',
    );
  }
  if (allow.safeParse(rules).success) return rules;
  throw badRequest(
    `${counted(rules.length, 'rule')} for one key`,
    'at most 16, with 1 KiB in all: make two keys, or give fewer names',
  );
}
