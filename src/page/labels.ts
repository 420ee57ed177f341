/**
 * Pure functions that turn the daemon's cluster overview into the labels of the web UI.
 * @module
 */
import { counted, joinNames } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import type { Routes } from '../client/types.ts';

export type Overview = Routes['GET /v1/overview']['result'];

export type Replacement = Routes['GET /v1/replacements']['result'][number];
export type KeyRow = Overview['keys']['rows'][number];
export type Tone = 'good' | 'warn' | 'bad';

export interface Label {
  readonly tone: Tone;
  readonly text: string;
}

/**
 * Returns the reason why a holder (a host with a share of the key) cannot sign, as a suffix for its
 * name. Returns `''` if it can sign.
 */
export const holderProblem = ({ state }: KeyRow['holders'][number]): string =>
  state === 'signs' ? '' : ` (${state === 'away' ? 'offline' : state})`;

/**
 * Describes whether a key can sign.
 * @param offline the hosts whose outage the user is simulating.
 */
export function availabilityLabel(
  { holders, threshold, overdue, decrypts }: KeyRow,
  offline: ReadonlySet<string>,
): Label {
  const available = holders.filter(
    (one) => holderProblem(one) === '' && !offline.has(one.peerId),
  ).length;
  const spare = available - threshold;
  const verb = decrypts ? 'decrypt' : 'sign';
  if (spare < 0)
    return { tone: 'bad', text: `Cannot ${verb}: needs ${counted(-spare, 'more holder')}` };
  if (overdue) return { tone: 'bad', text: `Cannot ${verb} on this host: refresh overdue` };
  if (spare === 0) return { tone: 'warn', text: `Can ${verb}, no spare holders` };
  return { tone: 'good', text: `Can ${verb}, ${counted(spare, 'spare holder')}` };
}

const OWN_SHARE_PROBLEMS = {
  lost: 'The share on this host is lost',
  stale: 'The share on this host is outdated',
  pending: 'The share on this host is not ready yet',
  stopped: 'The key is stopped on this host',
} as const;

/** Returns the reason why this host cannot use its share of a key, or `''` if it can. */
export const ownShareProblem = ({ own }: KeyRow): string =>
  own === null ? '' : OWN_SHARE_PROBLEMS[own];

/**
 * Names the hosts that must come back before a key can sign again. Returns `''` if the key can
 * sign, or if their return would not be enough.
 */
export function missingHostsText({ spare, holders, decrypts }: KeyRow, nameOf: NameLookup): string {
  const away = holders.flatMap((one) => (one.state === 'away' ? nameOf(one.peerId) : []));
  if (spare >= 0 || away.length < -spare) return '';
  const some = away.length > -spare ? `${-spare} of ` : '';
  return `${decrypts ? 'Decryption' : 'Signing'} resumes when ${some}${joinNames(away)} ${spare === -1 ? 'is' : 'are'} back online`;
}

/** Returns the display name of a host. */
export type NameLookup = (peerId: string) => string;

export const byName = new Intl.Collator('en', { numeric: true });

/** Sorts the holders of a key by name. */
export const sortByName = (holders: KeyRow['holders'], nameOf: NameLookup): KeyRow['holders'] =>
  [...holders].sort((a, b) => byName.compare(nameOf(a.peerId), nameOf(b.peerId)));

/** Creates a name lookup. A host without a name is shown by the end of its peer id. */
export function nameLookup(
  hosts: Overview['hosts'],
  removed: Overview['removedHosts'] = [],
): NameLookup {
  const names = new Map(hosts.map(({ peerId, name }) => [peerId, name]));
  for (const { peerId, name } of removed) names.set(peerId, name && `${name} (removed)`);
  return (id) => names.get(id) || `…${id.slice(-6)}`;
}

const PEER_IDS = /12D3KooW\w{44}/g;

/** Replaces the peer IDs in a text with host names. */
export const withNames = (text: string, nameOf: NameLookup): string =>
  text.replaceAll(PEER_IDS, (peerId) => nameOf(peerId));

/** Formats the time between two ISO timestamps, such as `3m 4s`. */
export const span = (since: string, now: string): string =>
  durationText(Math.max(1_000, Date.parse(now) - Date.parse(since)));

/** Formats a past time relative to `now`, such as `3m 4s ago`. */
export const ago = (time: string, now: string): string =>
  Date.parse(now) - Date.parse(time) < 1_500 ? 'just now' : `${span(time, now)} ago`;

/** Summarises whether all keys can sign. Returns undefined if there are no keys. */
export function summary({ keys: { total, cannot, rows } }: Overview): Label | undefined {
  if (total === 0) return undefined;
  const verb = rows.some(({ decrypts }) => decrypts) ? 'be used' : 'sign';
  if (cannot > 0) return { tone: 'bad', text: `${counted(cannot, 'key')} cannot ${verb}` };
  return {
    tone: 'good',
    text: total === 1 ? `1 key can ${verb}` : `All ${total} keys can ${verb}`,
  };
}

/** Summarizes the state of the cluster. It is green only if there are no warnings. */
export function headline(overview: Overview): Label {
  const { tone, text } = summary(overview) ?? { tone: 'good', text: 'No keys yet' };
  const { length } = overview.warnings;
  if (length === 0) return { tone, text };
  return { tone: tone === 'bad' ? 'bad' : 'warn', text: `${text}, ${counted(length, 'warning')}` };
}

/**
 * Returns the tab title. The most important words come first, because a narrow tab cuts off the
 * rest.
 * @param pending the number of pending approvals.
 */
export function title(overview: Overview, pending: number, isLost: boolean): Label {
  const { cluster } = overview;
  if (isLost) return { tone: 'bad', text: `${cluster}: Connection lost` };
  const { tone, text } = headline(overview);
  if (pending === 0) return { tone, text: `${cluster}: ${text}` };
  return { tone: tone === 'bad' ? 'bad' : 'warn', text: `(${pending}) ${cluster}: ${text}` };
}

export const errorText = (thrown: unknown): string =>
  thrown instanceof Error ? thrown.message : String(thrown);

/** Names the keys that cannot sign or decrypt without a given host. */
export function neededText({ count, names }: Overview['hosts'][number]['neededFor']): string {
  if (count === 0) return '';
  const more = count - names.length;
  return `required to use ${joinNames(more > 0 ? [...names, `${more} more`] : names)}`;
}
