/**
 * Exponential backoff of the election timeout. If leaders keep timing out, the cause is more
 * likely overload than failure, and each further election adds to it. The result is a grace period
 * for the machine, like that of base/overload.ts, which covers only this host's own stalls.
 * @module
 */

/** The timeout doubles when this many leaders are lost within `BURST_TIMEOUTS` timeouts. */
const BURST_LOSSES = 3;
const BURST_TIMEOUTS = 15;
const MAX_DOUBLINGS = 3;
/** The timeout halves after each period of this many base timeouts without a loss. */
const STABLE_TIMEOUTS = 30;

export class TimeoutBackoff {
  readonly #timeoutMs: number;
  /** When the last leaders were lost, newest first. */
  #losses: readonly number[] = [];
  /** The number of doublings at the last loss. */
  #doublings = 0;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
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
    return this.#timeoutMs * (2 ** this.#doublingsAt(now) - 1);
  }

  #doublingsAt(now: number): number {
    const stableMs = now - (this.#losses[0] ?? now);
    const halvings = Math.floor(stableMs / (STABLE_TIMEOUTS * this.#timeoutMs));
    return Math.max(0, this.#doublings - halvings);
  }
}
