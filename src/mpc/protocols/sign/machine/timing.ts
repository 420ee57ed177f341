/**
 * The timeouts of a signing session. Safety does not depend on them. They only determine how soon a
 * coordinator retries or another party takes over.
 * @module
 */

export interface SigningTiming {
  /** The holder of rank r takes over as coordinator after r times this long without progress. */
  readonly takeoverMs: number;
  /** Replaces `takeoverMs` once the connection to the coordinator is lost. */
  readonly fastTakeoverMs: number;
  /**
   * Delay before a coordinator repeats its commitment request. Doubles each time, up to
   * `retryMaxMs`.
   */
  readonly commitRetryMs: number;
  /** How long a coordinator waits for signature shares. Grows by half after each timeout. */
  readonly sharesMs: number;
  /**
   * Duration of the lease that sending a share grants its coordinator. During the lease the signer
   * refuses other coordinators. Longer than `sharesMs` and shorter than `takeoverMs`.
   */
  readonly leaseMs: number;
  readonly retryMaxMs: number;
  /** A signer that has seen no result after this long sends its share to the other signers. */
  readonly exchangeMs: number;
  /**
   * A signer with all shares aggregates them itself after this long, times its position among the
   * signers.
   */
  readonly aggregateMs: number;
  /**
   * How many steps of one coordinator can postpone a takeover. The limit keeps a faulty coordinator
   * from stalling the session until its deadline.
   */
  readonly maxProgressSteps: number;
}

/** Default timeouts, suitable for a LAN. */
export const SIGNING_TIMING: SigningTiming = {
  takeoverMs: 500,
  fastTakeoverMs: 50,
  commitRetryMs: 100,
  sharesMs: 300,
  leaseMs: 400,
  retryMaxMs: 2_000,
  exchangeMs: 100,
  aggregateMs: 200,
  maxProgressSteps: 9,
};

/** Adds a round-trip time to every timeout. */
export const withRoundTrip = (timing: SigningTiming, roundTripMs: number): SigningTiming => ({
  ...timing,
  takeoverMs: timing.takeoverMs + roundTripMs,
  fastTakeoverMs: timing.fastTakeoverMs + roundTripMs,
  commitRetryMs: timing.commitRetryMs + roundTripMs,
  sharesMs: timing.sharesMs + roundTripMs,
  leaseMs: timing.leaseMs + roundTripMs,
  retryMaxMs: timing.retryMaxMs + roundTripMs,
  exchangeMs: timing.exchangeMs + roundTripMs,
  aggregateMs: timing.aggregateMs + roundTripMs,
});

/** Extra allowance for back-off while hosts are slow to hash, as a multiple of `hashMs`. */
const BUSY_PASSES = 8;

/**
 * Extends the timeouts for a message above 1 MiB that a busy host needs `hashMs` to hash.
 * Abandoning an attempt too early would make all signers hash it again. `fastTakeoverMs` is
 * unchanged, because detecting a disconnect involves no hashing.
 */
export const withHashTime = (timing: SigningTiming, hashMs: number): SigningTiming => ({
  ...withRoundTrip(timing, hashMs),
  fastTakeoverMs: timing.fastTakeoverMs,
  retryMaxMs: timing.retryMaxMs + BUSY_PASSES * hashMs,
});
