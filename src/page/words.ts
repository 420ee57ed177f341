/**
 * Puts the overview into words. Pure.
 * @module
 */
import { counted } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import type { Routes } from '../client/types.ts';

export type Overview = Routes['GET /v1/overview']['result'];

export type KeyRow = Overview['keys']['rows'][number];
export type Tone = 'good' | 'warn' | 'bad';

export interface Words {
  readonly tone: Tone;
  readonly text: string;
}

/** Why a holder is no help to a key, behind its name; empty if it is one. */
export const lackText = ({ state }: KeyRow['holders'][number]): string =>
  state === 'signs' ? '' : ` (${state})`;

/** @param off hosts that somebody imagines switched off. */
export function outlook({ holders, threshold, overdue }: KeyRow, off: ReadonlySet<string>): Words {
  const there = holders.filter((one) => lackText(one) === '' && !off.has(one.peerId)).length;
  const spare = there - threshold;
  if (spare < 0) return { tone: 'bad', text: `cannot sign: ${counted(-spare, 'host')} missing` };
  if (overdue) return { tone: 'bad', text: 'overdue: does not sign here' };
  if (spare === 0) return { tone: 'warn', text: 'can sign, no host to spare' };
  return { tone: 'good', text: `can sign, ${counted(spare, 'host')} to spare` };
}

const OWN = {
  lost: 'its share on this host is lost',
  stale: 'its share on this host is outdated',
  pending: 'its share on this host is not ready yet',
  stopped: 'stopped on this host',
} as const;

/** Why this host is no help to a key; empty if it is. */
export const ownText = ({ own }: KeyRow): string => (own === null ? '' : OWN[own]);

/** Who has to return before a key can sign again; empty if it can, or needs more than that. */
export function missing({ spare, holders }: KeyRow, called: Called): string {
  const away = holders.flatMap((one) => (one.state === 'away' ? called(one.peerId) : []));
  if (spare >= 0 || away.length < -spare) return '';
  const some = away.length > -spare ? `${-spare} of ` : '';
  return `can sign again when ${some}${listed(away)} ${away.length === 1 ? 'is' : 'are'} back`;
}

/** Names of hosts by their ids. */
export type Called = (peerId: string) => string;

const byName = new Intl.Collator('en', { numeric: true });

/** The holders of a key in the order of their names. */
export const inOrder = (holders: KeyRow['holders'], called: Called): KeyRow['holders'] =>
  [...holders].sort((a, b) => byName.compare(called(a.peerId), called(b.peerId)));

/** People know hosts by their names. */
export function calledBy(hosts: Overview['hosts']): Called {
  const names = new Map(hosts.map(({ peerId, name }) => [peerId, name]));
  return (id) => names.get(id) || `…${id.slice(-6)}`;
}

/** Such as `3m 4s`. */
export const span = (since: string, now: string): string =>
  durationText(Math.max(1_000, Date.parse(now) - Date.parse(since)));

/** Such as `3m 4s ago`. */
export const ago = (time: string, now: string): string =>
  Date.parse(now) - Date.parse(time) < 1_500 ? 'now' : `${span(time, now)} ago`;

/** The first thing to know: whether all keys can sign. */
export function summary({ keys: { total, cannot } }: Overview): Words | undefined {
  if (total === 0) return undefined;
  if (cannot > 0) return { tone: 'bad', text: `${counted(cannot, 'key')} cannot sign` };
  return { tone: 'good', text: total === 1 ? 'its key can sign' : `all ${total} keys can sign` };
}

/** For the name of the tab, where only the first words may be seen. */
export function title(overview: Overview, isLost: boolean): Words {
  const { cluster, questions, warnings } = overview;
  if (isLost) return { tone: 'bad', text: `${cluster}: no answer` };
  const { tone, text } = summary(overview) ?? { tone: 'good', text: 'no keys yet' };
  const count = questions.length === 0 ? '' : `(${questions.length}) `;
  const isCalm = questions.length + warnings.length === 0;
  return { tone: tone === 'good' && !isCalm ? 'warn' : tone, text: `${count}${cluster}: ${text}` };
}

/** A list as people say it: `attic, cellar and shed`. */
export const listed = (names: readonly string[]): string =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;

/** Keys that cannot sign without a host. */
export function neededText({ count, names }: Overview['hosts'][number]['neededFor']): string {
  if (count === 0) return '';
  const more = count - names.length;
  return `needed for ${listed(more > 0 ? [...names, `${more} more`] : names)}`;
}
