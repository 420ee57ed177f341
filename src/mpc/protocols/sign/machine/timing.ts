/**
 * The timeouts of a signing session. Safety does not depend on them. They only determine how
 * soon a coordinator retries, and how soon another host takes over from a coordinator that makes no
 * progress.
 * @module
 */

export interface SigningTiming {
  /**
   * Hosts take over in a fixed order. The r-th host in that order becomes a coordinator after r
   * times this long without progress.
   */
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
   * After a signer has sent its signature share to a coordinator, it refuses other coordinators for
   * this long. Longer than `sharesMs` and shorter than `takeoverMs`.
   */
  readonly leaseMs: number;
  readonly retryMaxMs: number;
  /**
   * A signer that has seen no finished signature after this long sends its share to the other
   * signers.
   */
  readonly exchangeMs: number;
  /**
   * A signer that has all shares waits this long, multiplied by its position among the signers,
   * before it aggregates them itself.
   */
  readonly aggregateMs: number;
  /**
   * Each new commitment request or signing package restarts the receiver's takeover timer, up to
   * this many times per coordinator. The limit keeps a faulty coordinator from stalling the session
   * until its deadline.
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

/**
 * Raises `retryMaxMs` by this multiple of `hashMs`, so that retries can back off further while
 * hosts are busy hashing.
 */
const BUSY_PASSES = 8;

/**
 * Extends the timeouts for a message above 1 MiB, which a busy host needs `hashMs` to hash. If a
 * coordinator retried too early, all signers would have to hash the message again. `fastTakeoverMs`
 * is unchanged, because detecting a disconnect involves no hashing.
 */
export const withHashTime = (timing: SigningTiming, hashMs: number): SigningTiming => ({
  ...withRoundTrip(timing, hashMs),
  fastTakeoverMs: timing.fastTakeoverMs,
  retryMaxMs: timing.retryMaxMs + BUSY_PASSES * hashMs,
});

/** The time that a busy host needs to check an item, and for its FROST share with one other signer. */
const ITEM_PEER_MS = 4;

/** Extends the timeouts for the items after the first. */
export const withItems = (timing: SigningTiming, items: number, threshold: number): SigningTiming =>
  withHashTime(timing, (items - 1) * (threshold - 1) * ITEM_PEER_MS);

/** The time that a busy host needs for the ECDSA rounds with one other signer. */
const ECDSA_PEER_MS = 100;
/** Limits how far coordinators that never finish their attempts can extend the timeouts. */
const MAX_COUNTED_ATTEMPTS = 16;
/** An ECDSA attempt may take this multiple of the time that recent attempts spent computing. */
const ECDSA_MEDIAN_FACTOR = 3;
/** Limits how far signers that delay their attempts can extend the timeouts. */
const MAX_MEASURED_WORK_MS = 8_000;
/**
 * The total time by which one coordinator may postpone the first takeover. A faulty holder can
 * inflate the timeouts, and could otherwise stall a session beyond the default deadline.
 */
const MAX_POSTPONED_MS = 30_000;

export interface EcdsaLoad {
  /** The number of attempts in all sessions that this host is working on. */
  readonly runningAttempts: number;
  /** The median duration of the key's recent attempts, including those that timed out, or 0. */
  readonly medianMs: number;
}

/**
 * Extends the timeouts for ECDSA. An attempt takes a second round trip, and each signer's work grows
 * with the number of other signers. Neither affects the response to a `commitRequest`.
 *
 * An attempt that times out loses its work. With fixed timeouts, an overloaded host would spend its
 * time on retries that time out again (congestion collapse). The number of running attempts predicts
 * the load of a burst, and the median covers hosts that are short of CPU for any other reason. While
 * most attempts time out, the median is the timeout itself, so the timeouts back off exponentially
 * across all sessions of the key. A few attempts with a dead signer do not move the median.
 */
export const withEcdsaRounds = (
  timing: SigningTiming,
  threshold: number,
  roundTripMs: number,
  { runningAttempts, medianMs }: EcdsaLoad,
): SigningTiming => {
  const attempts = Math.min(MAX_COUNTED_ATTEMPTS, Math.max(1, runningAttempts));
  const predictedMs = attempts * (threshold - 1) * ECDSA_PEER_MS;
  const computingMs = medianMs - 2 * roundTripMs;
  const measuredMs = Math.min(MAX_MEASURED_WORK_MS, ECDSA_MEDIAN_FACTOR * computingMs);
  const excessMs = Math.max(0, measuredMs - predictedMs);
  const extended = withRoundTrip(withHashTime(timing, predictedMs), roundTripMs + excessMs);
  const steps = Math.floor(MAX_POSTPONED_MS / extended.takeoverMs);
  return {
    ...extended,
    maxProgressSteps: Math.min(timing.maxProgressSteps, steps),
    fastTakeoverMs: timing.fastTakeoverMs,
    commitRetryMs: timing.commitRetryMs,
  };
};
