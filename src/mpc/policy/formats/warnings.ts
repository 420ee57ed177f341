/**
 * Finds the faults of valid signing rules: ways in which they allow more than they appear to. A new
 * rule with a fault is refused (new-rules.ts). A stored one keeps its meaning, and gets a warning.
 * Each fault completes the sentence "rule TEXT …", and says what to do.
 * @module
 */
import type { SuiteName } from '../../../threshold/suite-names.ts';
import type { FormatRule, Guard } from '../../types.ts';
import { ANY, covers, valuesOf } from './limit.ts';
import { FORMAT_WARNINGS, limitOf } from './limits.ts';
import { impliesEveryPath } from './path-limit.ts';
import { ruleText } from './rule-text.ts';
import { isAcmeRule } from './x509-limits.ts';

/** Returns the limits for which a rule has several different values. */
const repeatedLimits = (rule: FormatRule): readonly string[] =>
  [...new Set(rule.limits.map(([name]) => name))].filter(
    (name) => new Set(valuesOf(rule, name)).size > 1,
  );

/** Detects values that have no effect, because another value of the same limit allows more. */
const overriddenValues = (rule: FormatRule): readonly string[] =>
  repeatedLimits(rule).flatMap((name) => {
    const { bound, acceptsAny } = limitOf(rule.form, name) ?? {};
    if (acceptsAny && valuesOf(rule, name).includes(ANY))
      return `has ${name}=${ANY}, so its other ${name} values have no effect; remove ${name}=${ANY}`;
    return bound ? `repeats ${name}, so only the largest value applies; keep one value` : [];
  });

const contradictedAnyName = (rule: FormatRule): readonly string[] =>
  valuesOf(rule, 'name').length > 0 && ['dns', 'principal'].some((name) => valuesOf(rule, name)[0])
    ? [`lists its names, so name=${ANY} has no effect; remove name=${ANY}`]
    : [];

/** Whether one rule's values of a limit allow at least as much as another's. */
function allowsAsMuch(wide: FormatRule, narrow: FormatRule, name: string): boolean {
  const { bound, acceptsAny, hasDefault, measure } = limitOf(narrow.form, name) ?? {};
  // Only ECDSA keys have Ethereum rules, so a stored one without `path` allows every path.
  const paths = name === 'path' ? [narrow.form.startsWith('eth-') ? ANY : 'm'] : [];
  const [ours = [], theirs = []] = [wide, narrow].map((rule) =>
    valuesOf(rule, name).length > 0 ? valuesOf(rule, name) : paths,
  );
  if (ours.length === 0) return !hasDefault;
  if (acceptsAny && ours.includes(ANY)) return true;
  // Each rule has totals of its own.
  if (measure) return false;
  const isWithin = (value: string, other: string): boolean => {
    const [amount, most] = [bound?.(value), bound?.(other)];
    return amount === undefined || most === undefined ? value === other : amount <= most;
  };
  return theirs.length > 0 && theirs.every((value) => ours.some((other) => isWithin(value, other)));
}

/** Detects a rule whose limits have no effect, because another rule allows all that it does. */
function overriddenRule(rule: FormatRule, rules: readonly FormatRule[]): readonly string[] {
  if (rule.limits.length === 0 || isAcmeRule(rule)) return [];
  const wider = rules.find(
    (other) =>
      ruleText(other) !== ruleText(rule) &&
      covers(other, rule.form) &&
      !isAcmeRule(other) &&
      [...other.limits, ...rule.limits].every(([name]) => allowsAsMuch(other, rule, name)),
  );
  if (wider === undefined) return [];
  const text = ruleText(wider);
  return [`has no effect, because rule ${text} allows more; remove rule ${text}`];
}

/** Detects rules that differ only in their totals. They add up, although one reads like a tighter limit. */
function addedTotals(rule: FormatRule, rules: readonly FormatRule[]): readonly string[] {
  const isTotal = (name: string): boolean => limitOf(rule.form, name)?.measure !== undefined;
  const totalsOf = ({ limits }: FormatRule) => limits.filter(([name]) => isTotal(name));
  const restOf = ({ form, limits }: FormatRule): string =>
    ruleText({ form, limits: limits.filter(([name]) => !isTotal(name)).toSorted() });
  if (totalsOf(rule).length === 0) return [];
  const twin = rules.find(
    (other) =>
      ruleText(other) !== ruleText(rule) &&
      totalsOf(other).length > 0 &&
      restOf(other) === restOf(rule),
  );
  if (twin === undefined) return [];
  return [
    `adds to the totals of rule ${ruleText(twin)}; remove that rule in the same command (for a user, with --remove-allow), or merge the two`,
  ];
}

/** Detects alternating limits, as in `user=a,host=A,user=b,host=B`, which read like pairs. */
function apparentPairs(rule: FormatRule): readonly string[] {
  const repeated = repeatedLimits(rule);
  const names = rule.limits.map(([name]) => name).filter((name) => repeated.includes(name));
  const runs = names.filter((name, i) => name !== names[i - 1]);
  if (runs.length === repeated.length) return [];
  return [
    `allows every combination of its ${repeated.join(' and ')} values, not only the pairs as ` +
      'written; use a separate rule for each pair',
  ];
}

/** The formats that a key may combine with `raw`. */
const STRUCTURED = ['ssh', 'ssh-login', 'ssh-cert', 'ssh-sig', 'x509', 'jws'];

function mixedRaw(rules: readonly FormatRule[]): readonly string[] {
  const formats = rules.map(({ form }) => form);
  const others = STRUCTURED.filter((format) => formats.includes(format));
  if (!formats.includes('raw') || others.length === 0) return [];
  return [
    `these rules combine raw with ${others.join(', ')}. Raw messages that could pass for another ` +
      'format are refused, but that check makes assumptions about verifiers and can refuse ' +
      'harmless data. A separate key for raw is safer.',
  ];
}

/** The faults that are specific to a rule's format. Most are a missing limit. */
export const formatFaults = (rule: FormatRule): readonly string[] =>
  FORMAT_WARNINGS.get(rule.form)?.((name) => valuesOf(rule, name)) ?? [];

/** The faults that a rule of any format can have. */
export const ruleFaults = (rule: FormatRule, rules: readonly FormatRule[]): readonly string[] => [
  ...overriddenValues(rule),
  ...contradictedAnyName(rule),
  ...overriddenRule(rule, rules),
  ...addedTotals(rule, rules),
  ...apparentPairs(rule),
];

/** Returns all warnings about a key's rules. Each names its rule and says what to do. */
export function ruleWarnings(rules: readonly FormatRule[] = []): readonly string[] {
  const ofRule = (rule: FormatRule): readonly string[] =>
    [...formatFaults(rule), ...ruleFaults(rule, rules)].map(
      (fault) => `rule ${ruleText(rule)} ${fault}`,
    );
  return [...new Set([...rules.flatMap(ofRule), ...mixedRaw(rules)])];
}

/** Like {@link ruleWarnings}, with those that depend on the rest of the configuration. */
export function configWarnings(
  rules: readonly FormatRule[] = [],
  guard?: Guard,
): readonly string[] {
  const isMixed = rules.some(isAcmeRule) && !rules.every(isAcmeRule);
  if (!isMixed || guard !== undefined) return ruleWarnings(rules);
  return [
    ...ruleWarnings(rules),
    'the rules without acme let one compromised host obtain certificates without validation; ' +
      'add --guard, or use a separate CA for manual issuance',
  ];
}

/** The field of an API response that has the warnings, if there are any. */
export function warningsField({
  allow = [],
  guard,
  suite,
}: {
  readonly allow?: readonly FormatRule[] | undefined;
  readonly guard?: Guard | undefined;
  readonly suite?: SuiteName;
}): {
  readonly ruleWarnings?: readonly string[];
} {
  const everyPath = allow
    .filter((rule) => suite !== undefined && impliesEveryPath(rule, suite))
    .map((rule) => `rule ${ruleText(rule)} allows every path; add path=m, or path=${ANY}`);
  const warnings = [...configWarnings(allow, guard), ...everyPath];
  return warnings.length === 0 ? {} : { ruleWarnings: warnings };
}
