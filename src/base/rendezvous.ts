/**
 * Rendezvous hashing (Thaler and Ravishankar, 1998). Every host computes the same ranking of peers
 * for a given subject, so hosts agree without messages on who stores a block, runs a job or
 * coordinates a signature. Each subject has a different ranking, and removing a peer does not
 * reorder the others.
 * @module
 */
import type { PeerId } from './brands.ts';
import { compareBytes, taggedHash } from './bytes.ts';

/**
 * The parameters of one use of the ranking. They must never change, or hosts that run different
 * versions would disagree.
 */
export interface Ranking {
  /**
   * The domain tag of the hash. Each use has its own, so that the same peer does not rank first in
   * all of them.
   */
  readonly tag: string;
  /** Whether the smallest or the greatest hash comes first. */
  readonly first: 'smallest' | 'greatest';
}

/** Returns `peers` in rank order for `subject`. */
export function rankPeers(
  { tag, first }: Ranking,
  subject: Uint8Array,
  peers: Iterable<PeerId>,
): readonly PeerId[] {
  const sign = first === 'smallest' ? 1 : -1;
  return [...peers]
    .map((peer) => ({ peer, weight: taggedHash(tag, subject, peer) }))
    .sort((a, b) => sign * compareBytes(a.weight, b.weight))
    .map(({ peer }) => peer);
}
