/**
 * The quota for version records and for small contents. Pure.
 *
 * Bytes are charged to the author who signed the version, not to the relay. An author's share is
 * half of the capacity. Totals count each author up to its share, so what one author has beyond that
 * never causes a refusal or an eviction for another.
 *
 * Replicas converge only if no host refuses a record that another host has accepted. Therefore the
 * limit for an author depends on where a record comes from:
 *
 * | origin | limit for the author | why |
 * | --- | --- | --- |
 * | a client of this host | its share | |
 * | the author's host | 9/8 of that | an honest author stops before any peer refuses it |
 * | a third host | 9/8 of it for each member | a faulty author can give each host other records |
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';

/** Who hands a version to this host: a client, the host of its author, or another one. */
export type Origin = 'own' | 'author' | 'others';

/** Multiples of the capacity up to which records are accepted from any author. */
const PART = { own: 1, author: 9 / 8, others: 3 / 2 } as const;
/** One author's part of the capacity. */
const SHARE = 1 / 2;
/** Used part of a share, or of the capacity, from which on old contents are evicted early. */
const NEARLY_FULL = 0.8;

/** Bytes by author. */
type Usage = ReadonlyMap<PeerId, number>;

/** The sum over all authors, each counted with at most `cap` bytes. */
function totalUpTo(used: Usage, cap: number): number {
  let total = 0;
  for (const bytes of used.values()) total += Math.min(bytes, cap);
  return total;
}

/** How much of a room is taken. */
export interface RoomUse {
  readonly bytes: number;
  /** Used part, 0 to 1. One member gets half of the room, so its part counts twice. */
  readonly part: number;
  /** Who takes most of it. */
  readonly largest: { readonly author: PeerId; readonly bytes: number } | undefined;
}

/** @param used bytes by author. */
export function roomUse(used: ReadonlyMap<PeerId, number>, maxBytes: number): RoomUse {
  let all = 0;
  let largest: RoomUse['largest'];
  for (const [author, bytes] of used) {
    all += bytes;
    if (bytes > (largest?.bytes ?? 0)) largest = { author, bytes };
  }
  const part = maxBytes === 0 ? 1 : Math.max(all, (largest?.bytes ?? 0) / SHARE) / maxBytes;
  return { bytes: all, part, largest };
}

/** Whether `bytes` more of an author fit into its share and into the capacity. */
export function fits(author: PeerId, bytes: number, used: Usage, maxBytes: number): boolean {
  const share = SHARE * maxBytes;
  return (used.get(author) ?? 0) + bytes <= share && totalUpTo(used, share) + bytes <= maxBytes;
}

/**
 * The authors whose contents may be evicted early: those near their share, and those above the
 * max-min fair share of a nearly full store. The latter would nearly fill the store even if no other
 * author had more than they do.
 */
export function authorsToEvict(used: Usage, maxBytes: number): ReadonlySet<PeerId> {
  const most = NEARLY_FULL * maxBytes;
  const over = [...used].filter(
    ([, bytes]) => bytes >= SHARE * most || totalUpTo(used, bytes) >= most,
  );
  return new Set(over.map(([author]) => author));
}

/** The limits of one host for version records. */
export interface RecordLimits {
  readonly maxBytes: number;
  /** Number of members of the cluster. */
  readonly members: number;
}

/** @returns why a version record is not accepted. */
export function refusalFor(
  author: PeerId,
  origin: Origin,
  used: Usage,
  { maxBytes, members }: RecordLimits,
): BzzzError | undefined {
  const share = SHARE * maxBytes;
  const hint = 'what is there can be read, and keys sign as before';
  if (totalUpTo(used, share) >= PART[origin] * maxBytes) {
    return new BzzzError('BUSY', 'this host has no room for more versions', { hint });
  }
  const shares = origin === 'others' ? members * PART.author : PART[origin];
  if ((used.get(author) ?? 0) < shares * share) return undefined;
  return new BzzzError('BUSY', `${author} has its share of the room for versions`, {
    why: 'one member may fill half of it, so that the others can go on',
    hint,
  });
}
