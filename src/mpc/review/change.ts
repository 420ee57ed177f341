/**
 * Builds the diff that an operator reviews before approving a change to a key's configuration. It
 * compares the structures and only then formats them, so crafted values cannot hide a change.
 * @module
 */

import { fromHex } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { escapeText, quoteIfOdd } from '../../base/escape.ts';
import { fullName } from '../../formats/full-name.ts';
import { nameText, readName } from '../../formats/x509-parts.ts';
import type { SuiteName } from '../../threshold/suite-names.ts';
import type { KeyChangeView } from '../api/responses.ts';
import { ruleText } from '../policy/formats/rule-text.ts';
import { warningsField } from '../policy/formats/warnings.ts';
import type { FormatRule, KeyConfig } from '../types.ts';
import { type Detail, listRow, row } from './detail.ts';
import { guardText } from './guard.ts';

type ConfigView = KeyChangeView['before'];
/** Returns the display name of a host. */
type HostNamer = (peerId: string) => string;
type Comparison = (before: ConfigView, after: ConfigView, nameOf: HostNamer) => readonly Detail[];

/** Returns the elements of `all` that are not in `others`. */
function without<T>(
  all: readonly T[],
  others: readonly T[],
  id: (one: T) => unknown,
): readonly T[] {
  const known = new Set(others.map((one) => JSON.stringify(id(one))));
  return all.filter((one) => !known.has(JSON.stringify(id(one))));
}

const identity = <T>(one: T): T => one;

const isSameSet = <T>(a: readonly T[], b: readonly T[], id: (one: T) => unknown): boolean =>
  without(a, b, id).length === 0 && without(b, a, id).length === 0;

const holdersOf = ({ parties }: ConfigView): readonly string[] =>
  parties.map(({ peerId }) => peerId);

/** Lists added and removed hosts with their full peer ids, because hosts choose their own names. */
function hostRows(
  [joins, leaves]: readonly [string, string],
  before: readonly string[],
  after: readonly string[],
  nameOf: HostNamer,
): readonly Detail[] {
  const host = (peer: string): string => {
    const name = nameOf(peer);
    return name.slice(0, 8) === peer.slice(0, 8) ? peer : `${name} ${peer}`;
  };
  return [
    ...without(after, before, identity).map((peer) => row(joins, host(peer))),
    ...without(before, after, identity).map((peer) => row(leaves, host(peer))),
  ];
}

const holders: Comparison = (before, after, nameOf) => {
  const isSame = isSameSet(before.parties, after.parties, ({ peerId, role }) => [peerId, role]);
  if (isSame && before.threshold === after.threshold) return [];
  const text = ({ threshold, parties }: ConfigView): string => {
    const names = parties.map(
      ({ peerId, role }) => `${nameOf(peerId)}${role === 'persistent' ? '' : ` as ${role}`}`,
    );
    return `${threshold} of ${names.sort().join(', ')}`;
  };
  return [
    row('holders', `${text(after)}; was ${text(before)}`),
    ...hostRows(['new holder', 'removed holder'], holdersOf(before), holdersOf(after), nameOf),
  ];
};

const requesters: Comparison = (before, after, nameOf) => {
  if (isSameSet(before.requesters, after.requesters, identity)) return [];
  const areHolders = (config: ConfigView): boolean =>
    isSameSet(config.requesters, holdersOf(config), identity);
  if (areHolders(before) && areHolders(after)) return [row('requesters', 'the new holders')];
  const text = (config: ConfigView): string =>
    areHolders(config) ? 'the holders' : config.requesters.map(nameOf).sort().join(', ');
  const names = ['new requester', 'removed requester'] as const;
  return [
    row('requesters', `${text(after)}; was ${text(before)}`),
    ...hostRows(names, before.requesters, after.requesters, nameOf),
  ];
};

const changed = <T>(name: string, old: T, next: T, text: (value: T) => string): Detail[] =>
  old === next ? [] : [row(name, `${text(next)}; was ${text(old)}`)];

const amount = (count: number | undefined, unit: string, rest = ''): string =>
  count === undefined ? 'no limit' : `${counted(count, unit)}${rest}`;

type Limits = NonNullable<ConfigView['limits']>;
type LimitName = keyof Limits | keyof NonNullable<KeyConfig['limits']>;

/**
 * The type requires a row for every limit. A limit that is added to the code later therefore cannot
 * be missing from the diff.
 */
const LIMIT_ROWS: Readonly<Record<LimitName, (limits: Limits) => readonly [string, string]>> = {
  messageBytes: ({ messageBytes }) => ['max message size', amount(messageBytes, 'byte')],
  perMinute: ({ perMinute }) => ['rate limit', amount(perMinute, 'request', ' per minute')],
  namedTokens: ({ namedTokens }) => ['clients', namedTokens ? 'only named tokens' : 'any client'],
  policyProgram: ({ policyProgram }) => [
    'policy program',
    policyProgram ? 'required on every holder' : 'not required',
  ],
};

const limits: Comparison = ({ limits: before = {} }, { limits: after = {} }) =>
  Object.values(LIMIT_ROWS).flatMap((describe) => {
    const [[name, old], [, next]] = [describe(before), describe(after)];
    return changed(name, old, next, identity);
  });

/** Identifies a rule, ignoring the order of its limits. */
const ruleId = ({ form, limits }: FormatRule): unknown => [
  form,
  limits.map((limit) => JSON.stringify(limit)).sort(),
];

/** Lists the limits that were removed from or added to an edited rule. */
function limitLines(old: FormatRule, next: FormatRule): readonly string[] {
  const text = ([name, value]: readonly [string, string]): string =>
    `${quoteIfOdd(name)}=${quoteIfOdd(value)}`;
  const removed = without(old.limits, next.limits, identity).map((limit) => {
    const isLifted = next.limits.every(([name]) => name !== limit[0]);
    const effect =
      limit[0] === 'path'
        ? 'an ECDSA key may then sign at ANY path, and other keys only at m'
        : `NO ${quoteIfOdd(limit[0])} limit remains`;
    return `removes ${text(limit)}${isLifted ? `: ${effect}` : ''}`;
  });
  // Unlike other limits, a path can allow more than its absence.
  const added = without(next.limits, old.limits, identity).map(
    (limit) => `adds ${text(limit)}${limit[0] === 'path' ? ': ALLOWS signing there' : ''}`,
  );
  return [...removed, ...added].map((line) => `${quoteIfOdd(next.form)} ${line}`);
}

const rules: Comparison = ({ allow: before = [] }, { allow: after = [] }) => {
  const [removed, added] = [without(before, after, ruleId), without(after, before, ruleId)];
  if (removed.length === 0 && added.length === 0) return [];
  const lines = (label: string, some: readonly FormatRule[]): readonly string[] =>
    some.map((rule) => `${label}: ${ruleText(rule, quoteIfOdd)}`);
  const summary = listRow('may sign', [
    ...(after.length === 0 ? ['added: ANYTHING (all rules are removed)'] : lines('added', added)),
    ...(before.length === 0 ? ['removed: anything (the key had no rules)'] : []),
    ...lines('removed', removed),
    ...lines('unchanged', without(after, added, ruleId)),
  ]);
  // A rule counts as edited if it is the only one of its format on both sides.
  const edits = added.flatMap((next) => {
    const ofFormat = ({ form }: FormatRule): boolean => form === next.form;
    const [old, ...others] = before.filter(ofFormat);
    const isEdit = old !== undefined && others.length === 0 && after.filter(ofFormat).length === 1;
    return isEdit ? limitLines(old, next) : [];
  });
  return edits.length === 0 ? [summary] : [summary, listRow('rule limits', edits)];
};

/** Describes a managed CA, escaped for display. */
export function caLines(config: ConfigView['ca']): readonly string[] {
  if (config === undefined) return [];
  if (config.kind === 'ssh') return ['SSH CA (permanent)'];
  const { subject, url, root, keyIdentifier, nameConstraints } = config;
  const encoded = fromHex(subject);
  const name = encoded && readName(encoded, fullName);
  return [
    `X.509 CA ${name ? nameText(name) : subject} (permanent)`,
    ...(url === undefined ? [] : [`URL ${url}`]),
    ...(root === undefined ? [] : [`root key SHA-256 ${root}`]),
    ...(keyIdentifier === undefined ? [] : [`key identifier ${keyIdentifier}`]),
    ...(nameConstraints === undefined ? [] : [`name constraints ${nameConstraints.join(', ')}`]),
  ].map(escapeText);
}

const ca: Comparison = (before, after) => {
  if (isSameSet(Object.entries(before.ca ?? {}), Object.entries(after.ca ?? {}), identity))
    return [];
  const [old, next] = [caLines(before.ca), caLines(after.ca)];
  const removed = without(old, next, identity).map((line) => `removed: ${line}`);
  return [listRow('managed CA', [...next, ...removed])];
};

/**
 * The type requires every configuration field. A field that is added to the code later therefore
 * cannot be missing from the diff.
 */
const COMPARISONS: Readonly<Record<keyof ConfigView | keyof KeyConfig, Comparison>> = {
  threshold: holders,
  parties: holders,
  requesters,
  policy: (before, after) => changed('policy', before.policy, after.policy, identity),
  limits,
  allow: rules,
  ca,
  guard: (before, after) =>
    changed('guard', guardText(before.guard), guardText(after.guard), identity),
};

/** Two configurations of a key. The meaning of their rules depends on the suite. */
type ConfigPair = Pick<KeyChangeView, 'before' | 'after'> & { readonly suite: SuiteName };

/** Returns one row per difference, and then the warnings about the resulting rules. */
export function changeDetails(
  change: KeyChangeView | ConfigPair,
  nameOf: HostNamer,
): readonly Detail[] {
  const { before, after } = change;
  if (after === null) {
    return [row('change', 'retire the key permanently; it can never sign or decrypt again')];
  }
  const comparisons = [...new Set(Object.values(COMPARISONS))];
  const rows = comparisons.flatMap((compare) => compare(before, after, nameOf));
  if (rows.length === 0)
    return [row('change', 'none; the holders and rules are the same, apart from their order')];
  const { ruleWarnings = [] } =
    'suite' in change ? warningsField({ ...after, suite: change.suite }) : change;
  const warnings = ruleWarnings.map(escapeText);
  return warnings.length === 0 ? rows : [...rows, listRow('warning', warnings)];
}
