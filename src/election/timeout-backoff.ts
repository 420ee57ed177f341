/**
 * Exponential backoff of the election timeout. If leaders keep timing out, the cause is more
 * likely overload than failure, and each further election adds to it. The result is a grace period
 * for the machine, like that of base/overload.ts, which covers only this host's own stalls.
 *
 * Joins in a large cluster cause a grace period too. Every host performs a handshake with each new
 * one, which can stall the leader before any host has measured an overload.
 * @module
 */

/** The timeout doubles when this many leaders are lost within `BURST_TIMEOUTS` timeouts. */
const BURST_LOSSES = 3;
const BURST_TIMEOUTS = 15;
const MAX_DOUBLINGS = 3;
/** The timeout halves after each period of this many base timeouts without a loss. */
const STABLE_TIMEOUTS = 30;
/** After a join, the grace period is one timeout for each member beyond this number. */
const SMALL_CLUSTER = 5;
/** How long the grace period of a join applies, in base timeouts. */
const JOIN_TIMEOUTS = 30;

export class TimeoutBackoff {
  readonly #timeoutMs: number;
  /** When the last leaders were lost, newest first. */
  #losses: readonly number[] = [];
  /** The number of doublings at the last loss. */
  #doublings = 0;
  #members: number;
  #joinedAt = Number.NEGATIVE_INFINITY;

  constructor(timeoutMs: number, members: number) {
    this.#timeoutMs = timeoutMs;
    this.#members = members;
  }

  /** Records the number of members after a roster change. */
  resized(members: number, now: number): void {
    if (members > this.#members) this.#joinedAt = now;
    this.#members = members;
  }

  /** Records that this host timed out waiting for the leader or, as the leader, for a majority. */
  lost(now: number): void {
    const doublings = this.#doublingsAt(now);
    this.#losses = [now, ...this.#losses].slice(0, BURST_LOSSES);
    const burstMs = now - (this.#losses[BURST_LOSSES - 1] ?? Number.NEGATIVE_INFINITY);
    const isBurst = burstMs < BURST_TIMEOUTS * this.#timeoutMs * 2 ** doublings;
    this.#doublings = Math.min(MAX_DOUBLINGS, doublings + (isBurst ? 1 : 0));
  }

  /** Returns the time to add to the election timeout, in ms. */
  graceMs(now: number): number {
    const hasGrown = now - this.#joinedAt < JOIN_TIMEOUTS * this.#timeoutMs;
    const forJoin = hasGrown ? Math.min(this.#members - SMALL_CLUSTER, 2 ** MAX_DOUBLINGS - 1) : 0;
    return this.#timeoutMs * Math.max(forJoin, 2 ** this.#doublingsAt(now) - 1);
  }

  #doublingsAt(now: number): number {
    const stableMs = now - (this.#losses[0] ?? now);
    const halvings = Math.floor(stableMs / (STABLE_TIMEOUTS * this.#timeoutMs));
    return Math.max(0, this.#doublings - halvings);
  }
}
