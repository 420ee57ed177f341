/**
 * Nonce commitments that are exchanged before a signature is requested, so that signing takes one
 * exchange of messages and not two (RFC 9591 §5.1 allows it). Two tables in memory:
 *
 * - stock.ts, on a holder: its secret nonce pairs, each issued to one driver for one key epoch;
 * - pool.ts, on a driver: the commitments to them, with checked points.
 *
 * The life of a pair, as its holder sees it:
 *
 * | state  | event                                               | next   |
 * | ------ | --------------------------------------------------- | ------ |
 * | -      | its driver requests pairs                           | issued |
 * | issued | a package of its driver names it                    | used   |
 * | issued | stock full, driver restarted, or key epoch replaced | wiped  |
 * | used   | any, whatever happened to the package               | used   |
 * | wiped  | any                                                 | wiped  |
 *
 * A holder numbers its pairs, over all keys and drivers, from 1 in each run of its process. So a
 * number never means two pairs, and a used pair cannot come back. Nothing is written to disk (N3),
 * so a restart loses all pairs. A driver can name a used or wiped pair without being at fault; the
 * holder tells it so.
 * @module
 */
import type { KeyId, PeerId } from '../../../../base/brands.ts';
import type { NonceCommitment, SigningNonces } from '../../../suites/types.ts';

/** One epoch of one key. A pair issued for it serves no other. */
export interface KeyEpoch {
  readonly keyId: KeyId;
  readonly epoch: number;
}

/** A holder's commitment to a pair, as it is in the pool and in packages. */
export interface PooledCommitment extends NonceCommitment {
  readonly author: PeerId;
  /** Number of the holder's process run in which the pair exists. */
  readonly holderBoot: number;
  /** The pair's number within that run. */
  readonly seq: number;
}

/** A pair that has left the stock. The code that took it must use it once or wipe it. */
export interface TakenPair {
  readonly nonces: SigningNonces;
  readonly commitment: NonceCommitment;
}

/** Access of one signing session to both tables, for its own key. */
export interface NoncePort {
  /**
   * Takes the commitments for one package that this party drives: its own, and those of as many
   * other holders as the threshold needs. Each commitment is returned once.
   * @returns undefined when too few of the `usable` holders have commitments left.
   */
  draw(usable: readonly PeerId[]): readonly PooledCommitment[] | undefined;
  /**
   * Removes and returns a pair of this holder that was issued to `driver` (N1, N2).
   * @returns undefined when it was used or wiped before, or never issued to this driver.
   */
  take(driver: PeerId, seq: number): TakenPair | undefined;
  /** Reports that `holder` no longer has a pair: it was restarted, or its stock was full. */
  lost(holder: PeerId): void;
  /** Reports that `holder` did not send its share in time. Next sessions prefer other holders. */
  slow(holder: PeerId): void;
}

/** Limits of the two tables, and of the exchange between them. */
export interface NonceLimits {
  /** Unused pairs of one driver (or holder) for one key epoch; the oldest are dropped first. */
  readonly stockPairs: number;
  /** Lists in a table, one for each key epoch and peer; the least recently used go first. */
  readonly lists: number;
  /** Pairs in one batch. */
  readonly batchPairs: number;
  /** A driver requests more when fewer pairs than this are left. */
  readonly lowWater: number;
  /** Pairs issued to one driver in a second, over all keys. */
  readonly perSecond: number;
}

/** Enough for about 500 signatures per second of one driver. */
export const NONCE_LIMITS: NonceLimits = {
  stockPairs: 96,
  lists: 128,
  batchPairs: 32,
  lowWater: 48,
  perSecond: 1_024,
};
