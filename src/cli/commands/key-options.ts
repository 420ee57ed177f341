/**
 * Options that several `key` subcommands share: purpose, requesters, policy, limits and signing
 * rules.
 * @module
 */

import { parseRules } from '../../mpc/policy/formats/rule-text.ts';
import { ruleWarnings } from '../../mpc/policy/formats/warnings.ts';
import { POLICIES } from '../../mpc/types.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { commaList, oneOf, parseInteger } from '../terminal/input.ts';

/** The help text of `--allow`. */
export const ALLOW = 'Signing rule, such as openpgp or ssh-cert:max=8h (can be repeated)';

/** Collects the values of `--allow`. */
export const ruleList = (rule: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  rule,
];

/** Warns on stderr about risky values of `--allow`. */
export function warnAboutRules(context: Context, rules: readonly string[] = []): void {
  if (context.json) return;
  for (const warning of ruleWarnings(parseRules(rules)))
    context.io.err.write(`warning: ${warning}\n`);
}

export const NAMED_TOKENS = 'Accept requests only from API tokens that were created with --name';

/** The configuration options for a new or imported key. */
export interface KeyConfigOptions {
  readonly purpose?: string;
  readonly requester?: readonly string[];
  readonly policy?: string;
  readonly maxMessage?: string;
  readonly maxRate?: string;
  readonly namedTokens?: boolean;
}

export const addKeyConfigOptions = (command: Command): Command =>
  command
    .option('--purpose <text>', 'Purpose of the key')
    .option('--requester <hosts>', 'Hosts that may use the key (default: the holders)', commaList)
    .option(
      '--policy <policy>',
      'Approval policy: auto or approve (default: BZZZ_SIGN_POLICY)',
      oneOf('--policy', POLICIES),
    )
    .option('--max-message <bytes>', 'Maximum message size')
    .option('--max-rate <n>', 'Maximum requests per minute for each requester')
    .option('--named-tokens', NAMED_TOKENS);

/**
 * Converts the options to request fields.
 * @throws BAD_USAGE.
 */
export function keyConfigFields({
  purpose,
  requester,
  policy,
  maxMessage,
  maxRate,
  namedTokens,
}: KeyConfigOptions) {
  const limits = {
    ...(maxMessage === undefined
      ? {}
      : { messageBytes: parseInteger('--max-message', maxMessage) }),
    ...(maxRate === undefined ? {} : { perMinute: parseInteger('--max-rate', maxRate) }),
    ...(namedTokens ? { namedTokens } : {}),
  };
  return {
    ...(purpose === undefined ? {} : { purpose }),
    ...(requester === undefined ? {} : { requesters: requester }),
    ...(policy === undefined ? {} : { policy }),
    ...(Object.keys(limits).length === 0 ? {} : { limits }),
  };
}
