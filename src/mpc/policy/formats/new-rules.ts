/**
 * The defaults and checks of a rule that is being added to a key or a user. They never apply to a
 * stored rule, which keeps its meaning.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { SuiteName } from '../../../threshold/suite-names.ts';
import type { FormatRule } from '../../types.ts';
import { valuesOf } from './limit.ts';
import { covers } from './limits.ts';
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

/** Whether a rule still has a fault if it inherits the limits of each of the key's rules. */
function hasOpenGap(rule: FormatRule, keyRules: readonly FormatRule[]): boolean {
  const inherited = ({ limits }: FormatRule): FormatRule['limits'] =>
    limits.filter(([name]) => valuesOf(rule, name).length === 0);
  const covering = keyRules.filter((other) => covers(other, rule.form));
  return (
    covering.length === 0 ||
    covering.some(
      (other) =>
        formatFaults({ ...rule, limits: [...rule.limits, ...inherited(other)] }).length > 0,
    )
  );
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
    const gaps = hasOpenGap(rule, keyRules) ? formatFaults(rule) : [];
    const faults = [...gaps, ...ruleFaults(rule, rules)];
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
