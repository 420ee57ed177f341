/**
 * Types and limits for FROST preprocessing. Nonce commitments are exchanged before a signature is
 * requested, so signing takes one round trip instead of two (RFC 9591 §5.1). There are two
 * in-memory tables:
 *
 * - Each holder of a key share has a nonce store with its secret nonce pairs. A pair is issued to
 *   one coordinator for one key epoch (generation of shares).
 * - A coordinator's commitment pool has the validated commitments to those pairs.
 *
 * | state of a pair | event                                                    | next state |
 * | --------------- | -------------------------------------------------------- | ---------- |
 * | -               | a coordinator requests pairs                             | issued     |
 * | issued          | that coordinator names it in a package, valid or not     | used       |
 * | issued          | store full, coordinator restarted or key epoch replaced  | wiped      |
 * | used, wiped     | any                                                      | unchanged  |
 *
 * A holder numbers its pairs from 1 in each run of its process, with one counter for all keys and
 * coordinators. Within a run, a number therefore never refers to two pairs, and a used pair cannot
 * reappear. Nothing is written to disk (invariant N3 in src/INVARIANTS.md), so a restart loses all
 * pairs. An honest coordinator may thus name a pair that is gone. The holder then replies that it
 * no longer has the pair.
 * @module
 */
import type { KeyId, PeerId } from '../../../../base/brands.ts';
import type { NonceCommitment, SigningNonces } from '../../../../threshold/types.ts';

/**
 * One epoch (generation of shares) of one key. A nonce pair is valid only for the epoch that it was
 * issued for.
 */
export interface KeyEpoch {
  readonly keyId: KeyId;
  readonly epoch: number;
}

/** A preprocessed commitment, as held in the pool and listed in signing packages. */
export interface PooledCommitment extends NonceCommitment {
  readonly author: PeerId;
  /**
   * The number of times that the holder's daemon has started. It identifies the run that has the
   * pair.
   */
  readonly holderBoot: number;
  /** The pair's sequence number within that run. */
  readonly seq: number;
}

/** One holder's commitments for a package. They come from one run of its daemon. */
export type DrawnCommitments = readonly [PooledCommitment, ...PooledCommitment[]];

/** A pair that has been removed from its store. The caller must use it once or wipe it. */
export interface TakenPair {
  readonly nonces: SigningNonces;
  readonly commitment: NonceCommitment;
}

/** A signing session's access to the nonce store and the commitment pool for its key. */
export interface NoncePort {
  /**
   * Takes `count` commitments from each of `threshold` holders, including this party, for a package
   * that it coordinates. No commitment is returned twice.
   * @returns one list per holder in index order, or undefined if too few of the `usable` holders
   * have enough commitments left.
   */
  draw(usable: readonly PeerId[], count: number): readonly DrawnCommitments[] | undefined;
  /**
   * Removes and returns a pair that this holder issued to `coordinator` (invariants N1 and N2).
   * @returns undefined if the pair was used, wiped or never issued to that coordinator.
   */
  take(coordinator: PeerId, seq: number): TakenPair | undefined;
  /** Reports that `holder` has lost a pair, because it restarted or its store was full. */
  lost(holder: PeerId): void;
  /**
   * Reports that `holder` did not send its share in time, so later sessions prefer other holders.
   */
  slow(holder: PeerId): void;
}

export interface NonceLimits {
  /** Maximum unused pairs per peer and key epoch. The oldest are dropped first. */
  readonly pairsPerList: number;
  /**
   * Maximum lists and pairs per table. There is one list per peer and key epoch, and the least
   * recently filled is evicted.
   */
  readonly lists: number;
  readonly pairs: number;
  /** Maximum pairs per batch. */
  readonly batchPairs: number;
  /** The coordinator of a busy key requests more pairs when it has fewer than this. */
  readonly lowWater: number;
}

/** The pool covers four full sessions while a batch is on its way. */
export const NONCE_LIMITS: NonceLimits = {
  pairsPerList: 640,
  lists: 1_024,
  pairs: 16_384,
  batchPairs: 128,
  lowWater: 256,
};

/** Returns the names of the oldest lists that a table must evict to stay within the limits. */
export function excessLists(
  lists: ReadonlyMap<string, { readonly pairs: { readonly size: number } | readonly unknown[] }>,
  limits: NonceLimits,
): readonly string[] {
  let [pairs, kept] = [0, 0];
  const isExcess = (list: { readonly size: number } | readonly unknown[]): boolean => {
    pairs += 'size' in list ? list.size : list.length;
    return ++kept > limits.lists || pairs > limits.pairs;
  };
  return [...lists].reverse().flatMap(([name, list]) => (isExcess(list.pairs) ? [name] : []));
}
