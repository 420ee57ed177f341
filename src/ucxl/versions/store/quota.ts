/**
 * Per-author storage quotas for version records and small contents, as pure functions.
 *
 * Bytes are charged to the author who signed a version, not to the host that relayed it. An
 * author's *share* is half of the capacity. An author can exceed its share (see below), but the
 * excess is left out of the total, so it never causes a refusal or an eviction for another author.
 *
 * Replicas converge only if no host refuses a record that another host has accepted. An author's
 * limit therefore depends on where the record comes from:
 *
 * | origin | limit | reason |
 * | --- | --- | --- |
 * | a client of this host | one share | |
 * | the author's host | 9/8 of a share | an honest author stops before any peer refuses it |
 * | a third host | 9/8 of a share per member | a faulty author can fill each host separately |
 *
 * A full store must not block the writes that free it, or that keep a lock. These are *exempt*, and
 * may use a reserve beyond the limits.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { sizeText } from '../../../base/size-text.ts';
import type { Room } from '../../../dht/peer-space.ts';
import { type Floor, firstKept } from './floor.ts';
import type { Version } from './version.ts';

/** Where a version came from: a local client, its author's host, or a third host. */
export type Origin = 'own' | 'author' | 'others';

/** The limit on total usage for each origin, as a multiple of the capacity. */
const TOTAL_LIMIT = { own: 1, author: 9 / 8, others: 3 / 2 } as const;
/** One author's share, as a fraction of the capacity. */
const SHARE = 1 / 2;
/**
 * The limits for exempt writes, as multiples of the others. Each stored version can be followed by
 * one deletion.
 */
const RESERVE = { records: 2, small: 5 / 4 } as const;
/**
 * An address or a user may use this many times the room that is left. One of them can thus take
 * most of an empty store, but each leaves a part of the room for the others. A host token counts as
 * a user.
 */
const FAIR_USE = { address: 6, user: 12 } as const;
/** From this part of a quota on, hosts free what they may at once. It is below what `FAIR_USE` allows. */
export const NEARLY_FULL = 0.8;

export const MAKE_ROOM =
  'drop old versions with `bzzz compact PATH --keep N`, or run `bzzz config set storage.capacity SIZE` with a larger size on every host';

/** A content of this size, such as a lock's, is exempt even if it is larger than the one that it replaces. */
const TINY_BYTES = 1_024;

type HistorySize = Readonly<Record<'versions' | 'small' | 'large', number>>;

/** Whether a content is no larger than the average of an address's versions. */
export const isUsualSize = (size: number, { versions, small, large }: HistorySize): boolean =>
  size * versions <= small + large;

/**
 * Whether a version is a deletion or a compaction record, or takes the place of an older version that
 * is about as large.
 * @param history the address before the version. Peers omit it, because theirs may already be later.
 */
export function isExempt(
  { pin, floor, size }: Pick<Version, 'pin' | 'floor' | 'size'>,
  history?: { readonly floor?: Floor } & HistorySize,
): boolean {
  if (pin === null) return true;
  if (firstKept(floor) <= firstKept(history?.floor)) return false;
  return history === undefined || size <= TINY_BYTES || isUsualSize(size, history);
}

/** Bytes used per author. */
type Usage = ReadonlyMap<PeerId, number>;

/** Sums the usage of all authors, counting at most `cap` bytes for each. */
function totalUpTo(used: Usage, cap: number): number {
  let total = 0;
  for (const bytes of used.values()) total += Math.min(bytes, cap);
  return total;
}

/** A summary of how full a store is. */
export interface QuotaUsage {
  readonly bytes: number;
  /**
   * How full the store is, from 0 to 1. This is the used fraction of the capacity, or the used
   * fraction of the largest author's share if that is higher.
   */
  readonly part: number;
  /** The author who uses the most bytes. */
  readonly largest: { readonly author: PeerId; readonly bytes: number } | undefined;
}

/** @param used bytes used per author. */
export function quotaUsage(used: ReadonlyMap<PeerId, number>, maxBytes: number): QuotaUsage {
  let total = 0;
  let largest: QuotaUsage['largest'];
  for (const [author, bytes] of used) {
    total += bytes;
    if (bytes > (largest?.bytes ?? 0)) largest = { author, bytes };
  }
  const part = maxBytes === 0 ? 1 : Math.max(total, (largest?.bytes ?? 0) / SHARE) / maxBytes;
  return { bytes: total, part, largest };
}

function roomUpTo(factor: number, author: PeerId, used: Usage, maxBytes: number): Room {
  const share = SHARE * maxBytes;
  const left = (limit: number, bytes: number) => Math.max(0, Math.floor(factor * limit - bytes));
  return {
    quota: left(share, used.get(author) ?? 0),
    capacity: left(maxBytes, totalUpTo(used, share)),
  };
}

/** Returns the space that is left for an author's own writes. */
export const contentRoom = (author: PeerId, used: Usage, maxBytes: number): Room =>
  roomUpTo(1, author, used, maxBytes);

/** Returns the space that is left for the version records that an author sends itself. */
export const recordRoom = (author: PeerId, used: Usage, maxBytes: number): Room =>
  roomUpTo(TOTAL_LIMIT.author, author, used, maxBytes);

/** Whether `bytes` more fit into both the author's share and the capacity. */
export function fits(
  author: PeerId,
  bytes: number,
  used: Usage,
  maxBytes: number,
  isExempt = false,
): boolean {
  const { quota, capacity } = roomUpTo(isExempt ? RESERVE.small : 1, author, used, maxBytes);
  return bytes <= Math.min(quota, capacity);
}

/**
 * @param who the address or the user, as it appears in the message.
 * @param bytes what it uses of a store that has `room` left.
 * @returns the error for its next write, or undefined if that is allowed.
 */
export function fairUseError(
  kind: keyof typeof FAIR_USE,
  who: string,
  bytes: number,
  { quota, capacity }: Room,
): BzzzError | undefined {
  const left = Math.min(quota, capacity);
  if (bytes <= FAIR_USE[kind] * left) return undefined;
  return new BzzzError('TOO_LARGE', `${who} has reached its part of the storage quota`, {
    why: `it uses ${sizeText(bytes)}, and the remaining ${sizeText(left)} are left for others`,
    hint: MAKE_ROOM,
  });
}

/** The inputs to a host's quota for version records. */
export interface RecordLimits {
  readonly maxBytes: number;
  /** The number of cluster members. */
  readonly members: number;
}

/** @returns the error for a version record that exceeds the quota, or undefined if it fits. */
export function recordQuotaError(
  author: PeerId,
  origin: Origin,
  used: Usage,
  { maxBytes, members }: RecordLimits,
  isExempt = false,
): BzzzError | undefined {
  const share = SHARE * maxBytes;
  const factor = isExempt ? RESERVE.records : 1;
  if (totalUpTo(used, factor * share) >= factor * TOTAL_LIMIT[origin] * maxBytes) {
    return new BzzzError('TOO_LARGE', 'the version store on this host is full', {
      why: `all hosts together can use ${sizeText(maxBytes)} for version records`,
      hint: MAKE_ROOM,
    });
  }
  const shares = origin === 'others' ? members * TOTAL_LIMIT.author : TOTAL_LIMIT[origin];
  if ((used.get(author) ?? 0) < factor * shares * share) return undefined;
  return new BzzzError('TOO_LARGE', `${author} has reached its version storage quota`, {
    why: `a single host can use ${sizeText(share)} for version records`,
    hint: MAKE_ROOM,
  });
}
