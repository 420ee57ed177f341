/**
 * The defaults and checks of a rule that is being added to a key or a user. They never apply to a
 * stored rule, which keeps its meaning.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { DEFAULT_PURPOSES } from '../../../formats/x509-ids.ts';
import type { SuiteName } from '../../../threshold/suite-names.ts';
import type { FormatRule } from '../../types.ts';
import { covers, valuesOf } from './limit.ts';
import { limitOf } from './limits.ts';
import { impliesEveryPath } from './path-limit.ts';
import { parseRules, ruleText } from './rule-text.ts';
import { formatFaults, ruleFaults } from './warnings.ts';

export interface RuleContext {
  /** The rules that the key or user has now. */
  readonly stored?: readonly string[] | undefined;
  /** For a user's rules, the key's own. A limit that they impose need not be repeated. */
  readonly keyRules?: readonly FormatRule[] | undefined;
}

const withDefaultPath = (rule: FormatRule, suite: SuiteName): FormatRule =>
  impliesEveryPath(rule, suite) ? { ...rule, limits: [...rule.limits, ['path', 'm']] } : rule;

/**
 * Returns the limits of a key's rule that a user's rule need not repeat. If the user's rule omits a
 * limit that has a default, it keeps that default, and inherits only the values that the default allows.
 * Without `token` or `call` it moves no tokens, so the limits on tokens do not apply either.
 */
function inherited(rule: FormatRule, { limits }: FormatRule): FormatRule['limits'] {
  const missing = limits.filter(([name]) => valuesOf(rule, name).length === 0);
  const binding = missing.filter(([name, value]) =>
    name === 'purpose' ? DEFAULT_PURPOSES.includes(value) : !limitOf(rule.form, name)?.hasDefault,
  );
  const hasTokens = !missing.some(([name]) => name === 'token' || name === 'call');
  return binding.filter(([name]) => hasTokens || !name.startsWith('token-'));
}

/** Returns the faults that a rule has, even with the limits of one of the key's rules. */
function openFaults(rule: FormatRule, keyRules: readonly FormatRule[]): readonly string[] {
  const own = formatFaults(rule);
  const covering = keyRules.filter((other) => covers(other, rule.form));
  if (own.length === 0 || covering.length === 0) return own;
  const remaining = covering.flatMap((other) =>
    formatFaults({ ...rule, limits: [...rule.limits, ...inherited(rule, other)] }),
  );
  return [...new Set(remaining)];
}

/**
 * Parses a complete set of rules, and returns them as they must be stored. It is idempotent, so a
 * client can apply it before it signs a request.
 * @throws BAD_REQUEST for an invalid rule, or a new one that has a fault.
 */
export function newRules(
  texts: readonly string[],
  suite: SuiteName,
  { stored = [], keyRules = [] }: RuleContext = {},
): readonly FormatRule[] {
  const isStored = (rule: FormatRule): boolean => stored.includes(ruleText(rule));
  const given = parseRules(texts).map((rule) =>
    isStored(rule) ? rule : withDefaultPath(rule, suite),
  );
  const rules = [...new Map(given.map((rule) => [ruleText(rule), rule])).values()];
  for (const rule of rules.filter((one) => !isStored(one))) {
    const faults = [...openFaults(rule, keyRules), ...ruleFaults(rule, rules)];
    if (faults.length === 0) continue;
    throw new BzzzError('BAD_REQUEST', `rule ${ruleText(rule)} ${faults.join('; it ')}`, {
      why: 'a new rule must not allow more than it appears to',
      hint: 'correct the rule, and repeat the command',
    });
  }
  return rules;
}

/** Like {@link newRules}, in the syntax of `--allow`. */
export const newRuleTexts = (...input: Parameters<typeof newRules>): string[] =>
  newRules(...input).map((rule) => ruleText(rule));
