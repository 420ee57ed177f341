/**
 * The rules of revocation lists. Pure. A host's revocations are the union of all lists that the CA
 * has signed, like a grow-only set, so concurrent lists merge without a leader.
 * @module
 */
import { compareText, equalBytes, taggedHashHex } from '../../base/bytes.ts';
import {
  CA_LIMITS,
  type CaFormat,
  CLOCK_SKEW_MS,
  DAY_MS,
  HOUR_MS,
  type ListContent,
  type ManagedKey,
  type Revocations,
  type Serial,
} from '../types.ts';

/** An entry outlasts the longest possible certificate by this much. */
const MARGIN_MS = 8 * DAY_MS;

export interface SignedList extends ListContent {
  readonly id: string;
  readonly encoded: Uint8Array;
  /** False for a list from before the CA was managed. Only its entries count. */
  readonly isManaged: boolean;
}

export interface RevocationState {
  /** The lists that no newer one replaces: the newest, and then the others by descending number. */
  readonly lists: readonly SignedList[];
  /** The list to serve. */
  readonly newest: SignedList | undefined;
  readonly entries: Revocations;
}

type Retention = Pick<ManagedKey, 'longestLifetimeMs'>;

export const listTime = (number: bigint): number => Number(number >> 64n) * 1_000;

export const highestNumberAt = (wallMs: number): bigint =>
  (BigInt(Math.floor(wallMs / 1_000) + 1) << 64n) - 1n;

/** Only wrong clocks can cause this. Counting such a list would block all later ones. */
export const isFromFuture = (number: bigint, wallMs: number): boolean =>
  listTime(number) > wallMs + HOUR_MS;

/** The number is the time in seconds and 64 bits of a hash, so different lists never share one. */
function listContent(from: number, revocations: Revocations): ListContent {
  const sorted = [...revocations].sort(([a], [b]) => compareText(a, b));
  const hash = taggedHashHex('bzzz/ca/entries', sorted.join(';')).slice(0, 16);
  const number = (BigInt(Math.floor(from / 1_000)) << 64n) | BigInt(`0x${hash}`);
  return { number, from, until: from + CA_LIMITS.listValidityMs, entries: new Map(sorted) };
}

/** Returns undefined unless the CA signed the list. */
export function readList(format: CaFormat, encoded: Uint8Array): SignedList | undefined {
  const list = encoded.length <= CA_LIMITS.listBytes ? format.verifyList(encoded) : undefined;
  if (list === undefined) return undefined;
  const content = listContent(Math.max(0, list.from), list.entries);
  const isManaged = equalBytes(format.listMessage(content), list.message);
  return { ...content, id: taggedHashHex('bzzz/ca/list', list.message), encoded, isManaged };
}

/** Entries with this date or an earlier one have expired. */
export const expiryCutoff = (
  newest: ListContent | undefined,
  { longestLifetimeMs }: Retention,
): number => (newest?.from ?? 0) - (longestLifetimeMs ?? Infinity) - MARGIN_MS;

/**
 * Merges lists, in any order. Entries expire by the newest list's time, not by this host's clock.
 *
 * A faulty requester can collect any number of concurrent lists. Those that exceed the limits are
 * the `overflow`. All hosts prefer the same lists, so they still agree on the next one.
 */
export function mergeLists(
  all: readonly SignedList[],
  { longestLifetimeMs }: Retention,
  wallMs: number,
): RevocationState & { readonly overflow: readonly SignedList[] } {
  const ranked = all.toSorted((a, b) => Number(b.number - a.number) || compareText(a.id, b.id));
  const newest = ranked.find(({ isManaged, number }) => isManaged && !isFromFuture(number, wallMs));
  const oldest = expiryCutoff(newest, { longestLifetimeMs });
  // If entries expire, an old list that a faulty host withheld must not make one expire early.
  const choose = longestLifetimeMs === undefined ? Math.min : Math.max;
  const entries = new Map<Serial, number>();
  const isNews = ([serial, date]: readonly [Serial, number]): boolean =>
    date > oldest && choose(date, entries.get(serial) ?? date) !== entries.get(serial);
  const [lists, overflow]: [SignedList[], SignedList[]] = [[], []];
  let bytes = 0;
  for (const list of newest ? new Set([newest, ...ranked]) : ranked) {
    const news = [...list.entries].filter(isNews);
    const size = entries.size + news.filter(([serial]) => !entries.has(serial)).length;
    const fits =
      lists.length < CA_LIMITS.storedLists &&
      bytes + list.encoded.length <= CA_LIMITS.storedListBytes &&
      size <= CA_LIMITS.mergedEntries;
    if (list === newest || (news.length > 0 && fits)) {
      for (const [serial, date] of news) entries.set(serial, date);
      lists.push(list);
      bytes += list.encoded.length;
    } else if (news.length > 0) overflow.push(list);
  }
  return { lists, newest, entries, overflow };
}

/** Whether an entry will outlast every certificate that has been issued until `wallMs`. */
export const isLasting = (date: number | undefined, key: Retention, wallMs: number): boolean =>
  date !== undefined && (key.longestLifetimeMs === undefined || date + MARGIN_MS > wallMs + DAY_MS);

/** Builds the next list. The proposer and each holder do this from their own state. */
export function nextList(
  state: RevocationState,
  key: Retention,
  from: number,
  serials: readonly Serial[],
): ListContent {
  const added = serials.filter((serial) => !isLasting(state.entries.get(serial), key, from));
  return listContent(
    from,
    new Map([...state.entries, ...added.map((one) => [one, from] as const)]),
  );
}

/**
 * The time of the next list. It is backdated, but a burst of lists can push it into the future.
 * @param above a number to exceed.
 */
export const nextListTime = ({ newest }: RevocationState, wallMs: number, above = 0n): number =>
  Math.max(
    Math.floor((wallMs - CLOCK_SKEW_MS) / 1_000) * 1_000,
    (newest?.from ?? 0) + 1_000,
    listTime(above) + 1_000,
  );

export function listTimeProblem(from: number, wallMs: number): string | undefined {
  if (from > wallMs) return 'is dated in the future';
  if (from < wallMs - HOUR_MS) return 'is dated over an hour ago';
  return from % 1_000 === 0 ? undefined : 'has an invalid time';
}

/** Whether the newest list is missing, incomplete or a day old. */
export const isDue = ({ lists, newest }: RevocationState, wallMs: number): boolean =>
  newest === undefined || lists.length > 1 || wallMs >= newest.from + CA_LIMITS.listRenewalMs;

interface Holders {
  readonly parties: readonly unknown[];
  readonly threshold: number;
}

/** The fewest holders that include one from every possible set of signers. */
export const blockingQuorum = ({ parties, threshold }: Holders): number =>
  parties.length - threshold + 1;

/** The number of holders that must confirm a revocation. */
export const confirmationQuorum = (key: Holders): number =>
  Math.max(key.threshold, blockingQuorum(key));
