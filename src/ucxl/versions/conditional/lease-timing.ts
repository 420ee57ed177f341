/**
 * Shorter timeouts for the votes on values that expire. A dead owner's lock must be free within two
 * seconds of its TTL, although the host that deletes it, or a competing waiter's, may stall in the
 * middle of its vote. It takes longer than that to detect a slow or unreachable host.
 *
 * Safety does not depend on these times (ballots.ts). Other conditional writes wait longer, because
 * a writer that is preempted may have to report an unknown outcome.
 * @module
 */
import type { Version } from '../store/version.ts';

/** Whether a version is a value that expires, or the deletion that ended one. */
export const isLease = ({ ttlMs, isExpiry }: Pick<Version, 'ttlMs' | 'isExpiry'>): boolean =>
  ttlMs !== undefined || isExpiry === true;

export interface LeaseTiming {
  /** How long a contested vote waits for the remaining voters once a quorum has responded. */
  readonly contestedMs: number;
  /** The pause of a writer that has lost. It outlasts the winner's next contested vote. */
  readonly retryMs: number;
  /** How long a stalled writer blocks the others. It doubles with each writer that is preempted. */
  readonly reservationMs: number;
}

/** @param roundTripMs the round-trip time to the farthest voter. */
export const leaseTiming = (roundTripMs: number): LeaseTiming => ({
  contestedMs: 100 + roundTripMs,
  retryMs: 200 + 3 * roundTripMs,
  reservationMs: 400 + 2 * roundTripMs,
});
