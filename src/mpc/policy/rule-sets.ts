/**
 * The limits that depend on more than the message: `approvals` and totals. A request must satisfy the
 * key's rules and, if there are any, its user's. Within each set, one rule is enough.
 * @module
 */
import { findUser, signingRulesOf } from '../../access/permissions.ts';
import type { AccessList } from '../../access/types.ts';
import type { KeyId } from '../../base/brands.ts';
import { taggedHashHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { FormatRule, KeyInfo } from '../types.ts';
import {
  ANY,
  APPROVALS,
  approvalsOf,
  type Measure,
  parseTotal,
  splitRule,
  valuesOf,
} from './formats/limit.ts';
import { FORMAT_LIMITS, limitOf } from './formats/limits.ts';
import { parseRule } from './formats/rule-text.ts';
import { matchingRules, signingAt } from './formats/rules.ts';
import type { SigningRequest } from './request.ts';

export interface RuleSet {
  /** Absent for the key's own rules. */
  readonly user?: string | undefined;
  readonly rules: readonly FormatRule[];
}

/** One total of one rule. */
export interface Total {
  /** Names the sum in the ledger. A change of the rule's totals keeps it, and any other change does not. */
  readonly account: string;
  readonly user: string | undefined;
  readonly rule: FormatRule;
  /** As in the rule, such as `total=10ether/24h`. */
  readonly text: string;
  readonly most: bigint;
  readonly periodMs: number;
  readonly measure: Measure;
}

/** An amount that a request adds to a total. */
export interface Charge {
  readonly total: Total;
  readonly amount: bigint;
}

export interface Payment {
  /** Equal for a repeated payment, which counts once. */
  readonly id: string;
  /** For each rule set, the charges of each rule that could allow the payment, in order of preference. */
  readonly choices: readonly (readonly (readonly Charge[])[])[];
}

/** The names of the limits that `violation` alone does not enforce: `approvals` and every total. */
const STATEFUL_LIMITS: ReadonlySet<string> = new Set(
  Object.values(FORMAT_LIMITS).flatMap((limits) =>
    [...limits].flatMap(([name, limit]) => (limit === APPROVALS || limit.measure ? name : [])),
  ),
);

const isStateful = (rule: FormatRule | string): boolean =>
  splitRule(rule).limits.some(([name]) => STATEFUL_LIMITS.has(name));

/**
 * Returns the key's rules and the user's, but only those sets that have approvals or totals.
 * @throws BAD_REQUEST if this version cannot read a user's rule.
 */
export function ruleSetsOf(
  { keyId, allow }: Pick<KeyInfo, 'keyId' | 'allow'>,
  list: AccessList | undefined,
  name: string | undefined,
): readonly RuleSet[] {
  const ofKey = allow?.some(isStateful) ? [{ rules: allow }] : [];
  const user = list && name !== undefined ? findUser(list, name) : undefined;
  const texts = list && user ? signingRulesOf(list, user, keyId) : [];
  if (!texts.some(isStateful)) return ofKey;
  return [...ofKey, { user: name, rules: texts.map((text) => parseRule(text)) }];
}

export function totalsOf(rule: FormatRule, user: string | undefined): readonly Total[] {
  const measureOf = (name: string): Measure | undefined => limitOf(rule.form, name)?.measure;
  const others = rule.limits.filter(([name]) => !measureOf(name)).map((limit) => limit.join('='));
  return rule.limits.flatMap(([name, value]) => {
    const measure = measureOf(name);
    const total = measure && !valuesOf(rule, name).includes(ANY) && parseTotal(value, measure);
    if (!total) return [];
    const parts = [user ?? '', rule.form, others.toSorted().join(), name, String(total.periodMs)];
    const account = taggedHashHex('bzzz/spending/account/1', ...parts).slice(0, 32);
    return [{ account, user, rule, text: `${name}=${value}`, measure, ...total }];
  });
}

const usersByKey = memoizeWeak((list: AccessList): ReadonlyMap<KeyId | undefined, Set<string>> => {
  const [ids, users] = [new Map(list.keys), new Map<KeyId | undefined, Set<string>>()];
  for (const { name, allow } of list.users)
    for (const [key] of allow) users.getOrInsertComputed(ids.get(key), () => new Set()).add(name);
  return users;
});

/** Returns the totals of a key and of all its users. */
export function allTotals(key: KeyInfo, list: AccessList | undefined): readonly Total[] {
  const ofSets = (sets: readonly RuleSet[]): readonly Total[] =>
    sets.flatMap(({ user, rules }) => rules.flatMap((rule) => totalsOf(rule, user)));
  const ofUser = (name: string): readonly Total[] => {
    try {
      return ofSets(ruleSetsOf({ keyId: key.keyId }, list, name));
    } catch (thrown) {
      // A user with a rule that this version cannot read can sign nothing here.
      if (thrown instanceof BzzzError) return [];
      throw thrown;
    }
  };
  const users = (list && usersByKey(list).get(key.keyId)) ?? [];
  return [...ofSets(ruleSetsOf(key, undefined, undefined)), ...[...users].flatMap(ofUser)];
}

const matching = (
  { rules }: RuleSet,
  key: KeyInfo,
  { parsed, options }: SigningRequest,
  wallMs: number,
): readonly FormatRule[] => matchingRules(rules, parsed(), wallMs, signingAt(key, options.path));

/**
 * Returns the numbers of approvals with which some rule of each set allows a message, in ascending
 * order. The first is required. The others are of use once a total is reached.
 */
export function approvalLevels(
  sets: readonly RuleSet[],
  key: KeyInfo,
  content: SigningRequest,
  wallMs: number,
): readonly [number, ...number[]] {
  const bySet = sets
    .map((set) => matching(set, key, content, wallMs).map(approvalsOf))
    .filter((counts) => counts.length > 0);
  const least = Math.max(key.guard?.approvals ?? 0, ...bySet.map((counts) => Math.min(...counts)));
  return [
    least,
    ...new Set(
      bySet
        .flat()
        .filter((count) => count > least)
        .sort((a, b) => a - b),
    ),
  ];
}

/**
 * Returns what a message adds to the totals, or undefined if it needs none. An approved payment prefers
 * the rule that asks for the approvals, so that it leaves the total of small payments alone. A set
 * that does not allow the message has no choices, which no ledger accepts.
 * @param approvals the number that the request has.
 */
export function paymentOf(
  sets: readonly RuleSet[],
  key: KeyInfo,
  content: SigningRequest,
  approvals: number,
  wallMs: number,
): Payment | undefined {
  const { fields } = content.parsed();
  const chargesOf = (rule: FormatRule, { user }: RuleSet): readonly Charge[] =>
    totalsOf(rule, user).map((total) => ({ total, amount: total.measure.amountOf(fields) }));
  const choices = sets
    .map((set) =>
      matching(set, key, content, wallMs)
        .filter((rule) => approvalsOf(rule) <= approvals)
        .sort((a, b) => approvalsOf(b) - approvalsOf(a))
        .map((rule) => chargesOf(rule, set)),
    )
    .filter((rules) => rules.every((charges) => charges.length > 0));
  // The inputs of a Bitcoin transaction are separate requests.
  const id = typeof fields.txid === 'string' ? fields.txid : content.requestId;
  return choices.length === 0 ? undefined : { id, choices };
}
