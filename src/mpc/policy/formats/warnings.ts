/**
 * Warnings about valid signing rules that probably allow more than their author meant. A warning
 * never changes what a rule means.
 * @module
 */
import type { FormatRule, Guard, KeyConfig } from '../../types.ts';
import { ANY, valuesOf } from './limit.ts';
import { covers, FORMAT_WARNINGS, limitOf } from './limits.ts';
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
    const { isMaximum, acceptsAny } = limitOf(rule.form, name) ?? {};
    if (acceptsAny && valuesOf(rule, name).includes(ANY))
      return `has ${name}=${ANY}, so its other ${name} values have no effect; remove ${name}=${ANY}`;
    return isMaximum ? `repeats ${name}, so only the largest value applies; keep one value` : [];
  });

/**
 * Detects a rule whose limits have no effect, because another rule allows the format without any.
 * A limit with a default can allow more than its absence does, so it always has an effect.
 */
function overriddenRule(rule: FormatRule, rules: readonly FormatRule[]): readonly string[] {
  const wider = rules.find((other) => other.limits.length === 0 && covers(other, rule.form));
  // Only ECDSA keys have Ethereum rules, and their default is every path.
  const isNarrowing = ([name, value]: readonly [string, string]): boolean =>
    name === 'path' && (value === 'm' || rule.form.startsWith('eth-'));
  const mayWiden = rule.limits.some(
    (limit) => limitOf(rule.form, limit[0])?.hasDefault && !isNarrowing(limit),
  );
  if (wider === undefined || rule.limits.length === 0 || mayWiden) return [];
  return [`has no effect, because rule ${wider.form} allows more; remove rule ${wider.form}`];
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

/** Returns all warnings about a key's rules. Each names its rule and says what to do. */
export function ruleWarnings(rules: readonly FormatRule[] = []): readonly string[] {
  const ofRule = (rule: FormatRule): readonly string[] =>
    [
      ...(FORMAT_WARNINGS.get(rule.form)?.((name) => valuesOf(rule, name)) ?? []),
      ...overriddenValues(rule),
      ...overriddenRule(rule, rules),
      ...apparentPairs(rule),
    ].map((warning) => `rule ${ruleText(rule)} ${warning}`);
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
export function warningsField({ allow, guard }: Pick<KeyConfig, 'allow' | 'guard'>): {
  readonly ruleWarnings?: readonly string[];
} {
  const warnings = configWarnings(allow, guard);
  return warnings.length === 0 ? {} : { ruleWarnings: warnings };
}
