/**
 * Pure functions that turn the daemon's cluster overview into the labels of the web UI.
 * @module
 */

import { callerText } from '../base/caller-text.ts';
import { counted, joinNames } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import { isKeyChange } from '../base/previous-release.ts';
import { CLOCK_SKEW_MS } from '../ca/types.ts';
import { WARN_AT } from '../ca/warning-thresholds.ts';
import type { Routes } from '../client/types.ts';
import {
  availabilityText,
  OWN_SHARE_PROBLEMS,
  rulesSummary,
  verbsFor,
  verbsOf,
} from '../mpc/keys/key-labels.ts';
import { may } from './permissions.ts';

export type Overview = Routes['GET /v1/overview']['result'];

export type Replacement = Routes['GET /v1/replacements']['result'][number];
export type User = NonNullable<Routes['GET /v1/whoami']['result']['user']>;
export type KeyRow = Overview['keys']['rows'][number];
export type Tone = 'good' | 'warn' | 'bad';

export interface Label {
  readonly tone: Tone;
  readonly text: string;
}

export const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

export const UNVERIFIED: Label = { tone: 'bad', text: 'Origin unverified' };

/**
 * Describes whether a key can be used.
 * @param offline the hosts that the user assumes to be offline.
 */
export function availabilityLabel(key: KeyRow, offline: ReadonlySet<string>): Label {
  if (key.unverified) return UNVERIFIED;
  const available = key.holders.filter((one) => one.state === 'signs' && !offline.has(one.peerId));
  const spare = available.length - key.threshold;
  const text = capitalized(availabilityText({ ...key, spare }));
  if (spare < 0 || key.overdue) return { tone: 'bad', text };
  return { tone: spare === 0 ? 'warn' : 'good', text };
}

/** Describes a key's type and rules. */
export const keySummary = (key: KeyRow): string => `${key.suite} key that ${rulesSummary(key)}`;

/** Returns the reason why this host cannot use its share of a key, or `''` if it can. */
export const ownShareProblem = ({ own }: KeyRow): string =>
  own === null ? '' : capitalized(OWN_SHARE_PROBLEMS[own]);

/** Names a caller, such as `token alice` or `user ada`, for the page's header. */
export function signedInText(caller: string): string {
  if (caller === 'owner') return "Signed in as the daemon's owner";
  if (caller === 'group') return "Signed in as a member of the daemon's group";
  return `Signed in ${caller.startsWith('token ') ? 'with' : 'as'} ${callerText(caller)}`;
}

export type Authority = Routes['GET /v1/ca']['result'][number];

/** Names the most urgent problem of a certificate authority. */
export function authorityLabel(authority: Authority, now: string): Label {
  const { ca, chain, list, usage, isAdopted, isRetired, isWaiting } = authority;
  const daysUntil = (time: string): number => (Date.parse(time) - Date.parse(now)) / 86_400_000;
  const problems: readonly (readonly [applies: boolean | null, tone: Tone, text: string])[] = [
    [isRetired, 'warn', 'Retired'],
    [ca.kind === 'x509' && !chain, 'bad', 'No CA certificate'],
    [chain && daysUntil(chain.until) <= 0, 'bad', 'CA certificate expired'],
    [list && daysUntil(list.until) <= 0, 'bad', 'Revocation list expired'],
    [isWaiting, 'warn', 'Restored, may lack revocations'],
    [!list, 'warn', 'No revocation list'],
    [list && daysUntil(list.from) < -WARN_AT.listAgeDays, 'warn', 'Revocation list overdue'],
    [usage.fraction >= WARN_AT.quotaFraction, 'warn', 'Inventory almost full'],
    [list && list.entries >= WARN_AT.listEntries(isAdopted), 'warn', 'Revocation list filling up'],
    [
      chain && daysUntil(chain.until) < WARN_AT.daysUntilExpiry,
      'warn',
      'CA certificate expires soon',
    ],
  ];
  const [, tone = 'good', text = 'Up to date'] = problems.find(([applies]) => applies) ?? [];
  return { tone, text };
}

/** A list is backdated for verifiers with slow clocks, so its own date overstates its age. */
export function revocationListText(
  { entries, from }: NonNullable<Authority['list']>,
  now: string,
): string {
  const signedAt = new Date(Date.parse(from) + CLOCK_SKEW_MS).toISOString();
  return `${entries} revoked, updated ${ago(signedAt, now)}`;
}

type Token = Routes['GET /v1/tokens']['result'][number];

/** Describes an API token's status, as `token ls` reports it, and its expiry relative to `now`. */
export function tokenLabel(
  { status, expiresAt }: Pick<Token, 'status' | 'expiresAt'>,
  now: string,
): Label {
  if (status === 'expired') return { tone: 'bad', text: `Expired ${ago(expiresAt, now)}` };
  if (status === 'suspended') return { tone: 'warn', text: 'Suspended after a restore' };
  const left = span(now, expiresAt);
  if (status === 'rotated') return { tone: 'warn', text: `Rotated, expires in ${left}` };
  return { tone: status === 'expiring' ? 'warn' : 'good', text: `Expires in ${left}` };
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
  removed: Overview['removedHosts'],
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

/** Returns the pending key changes that are not part of a host replacement. */
export function separateChanges(
  { questions }: Overview,
  replacements: readonly Replacement[],
): Overview['questions'] {
  const grouped = new Set(replacements.flatMap(({ keys }) => keys.flatMap((key) => key.changes)));
  return questions.filter((one) => isKeyChange(one) && !grouped.has(one.sessionId));
}

/** Summarizes whether all keys can be used. Returns undefined if there are no keys. */
export function summary({ keys }: Overview): Label | undefined {
  const { total, cannot, rows, decrypting } = keys;
  if (total === 0) return undefined;
  if (cannot > 0) {
    // The unusable keys come first, but the rows may not have all of them.
    const verbs =
      cannot > rows.length ? verbsFor(total, decrypting) : verbsOf(rows.slice(0, cannot));
    return { tone: 'bad', text: `${counted(cannot, 'key')} cannot ${verbs}` };
  }
  const subject = total === 1 ? '1 key' : `All ${total} keys`;
  return { tone: 'good', text: `${subject} can ${verbsFor(total, decrypting)}` };
}

/** Summarizes the state of the cluster. It is green only if there are no warnings. */
export function headline(overview: Overview & { readonly user?: User | null }): Label {
  const seesAll = may({ user: null, ...overview }, 'read');
  const none = seesAll ? 'No keys yet' : 'Connected';
  const { tone, text } = summary(overview) ?? { tone: 'good', text: none };
  // The warnings are hidden from this user, but the hosts are not.
  const down = seesAll ? 0 : overview.hosts.filter(({ state }) => state !== 'ready').length;
  if (down > 0)
    return {
      tone: tone === 'bad' ? tone : 'warn',
      text: `${text}, ${counted(down, 'host')} unavailable`,
    };
  const { length } = overview.warnings;
  if (length === 0) return { tone, text };
  const isBad = tone === 'bad' || overview.warnings.some(({ severity }) => severity === 'error');
  return { tone: isBad ? 'bad' : 'warn', text: `${text}, ${counted(length, 'warning')}` };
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
