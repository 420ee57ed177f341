/**
 * The waits of a signing session. Safety does not depend on them; they only decide how soon another
 * party takes over.
 * @module
 */

/** All in ms, except where the name says otherwise. */
export interface SigningTiming {
  /** The holder at rank r takes over after r times this long without progress. */
  readonly rankMs: number;
  /** The same, once the stream to the driver has closed. */
  readonly goneMs: number;
  /**
   * A driver repeats its request to holders without a commitment; doubled each time, up to
   * `retryMaxMs`.
   */
  readonly askMs: number;
  /** A driver waits this long for the shares of an attempt; half as long again each time. */
  readonly sharesMs: number;
  /**
   * How long a share binds its holder to the session of the driver that has it, among several
   * sessions of one request: longer than the driver waits for others, shorter than others wait for
   * the driver.
   */
  readonly bindsMs: number;
  readonly retryMaxMs: number;
  /** A signer sends its share to the other signers after its driver was silent for this long. */
  readonly exchangeMs: number;
  /** A signer aggregates after this much silence, times its place among the signers. */
  readonly aggregateMs: number;
  /**
   * The number of steps of one driver that postpone a takeover. A faulty driver could otherwise
   * hold everybody until the deadline.
   */
  readonly patienceSteps: number;
}

/** The timing on a LAN. */
export const SIGNING_TIMING: SigningTiming = {
  rankMs: 500,
  goneMs: 50,
  askMs: 100,
  sharesMs: 300,
  bindsMs: 400,
  retryMaxMs: 2_000,
  exchangeMs: 100,
  aggregateMs: 200,
  patienceSteps: 9,
};

/** The same waits over a line whose round trip takes `lineMs`: every answer comes later by that. */
export const overLine = (timing: SigningTiming, lineMs: number): SigningTiming => ({
  ...timing,
  rankMs: timing.rankMs + lineMs,
  goneMs: timing.goneMs + lineMs,
  askMs: timing.askMs + lineMs,
  sharesMs: timing.sharesMs + lineMs,
  bindsMs: timing.bindsMs + lineMs,
  retryMaxMs: timing.retryMaxMs + lineMs,
  exchangeMs: timing.exchangeMs + lineMs,
  aggregateMs: timing.aggregateMs + lineMs,
});

/** Most that a wait grows while hosts are too busy to hash in time, as a multiple of `passMs`. */
const BUSY_PASSES = 8;

/**
 * The same waits for a message above 1 MiB, which a busy host hashes in `passMs`. An attempt that
 * is given up too early costs all signers another pass. That a host is gone shows without a pass.
 */
export const overPass = (timing: SigningTiming, passMs: number): SigningTiming => ({
  ...overLine(timing, passMs),
  goneMs: timing.goneMs,
  retryMaxMs: timing.retryMaxMs + BUSY_PASSES * passMs,
});
