/**
 * Adaptive timeouts for signing, derived from the duration of a key's recent attempts. With a fixed
 * timeout, busy hosts would all look silent, and the resulting retries and share broadcasts would
 * add load and keep them busy.
 *
 * The estimate uses the median rather than TCP's mean and deviation. A crashed or paused host makes
 * a few attempts very slow, and those outliers must not lengthen later timeouts.
 * @module
 */
import type { SigningTiming } from './timing.ts';

/** Durations of the most recent attempts in ms, oldest first. Never empty. */
export type AttemptTimes = readonly number[];

const WINDOW_SIZE = 9;
/** An attempt times out after this multiple of the median. */
const MEDIAN_FACTOR = 2;
/**
 * Minimum timeout for a signer, excluding the round trip. A short pause does not count as silence.
 */
const MIN_SHARES_MS = 240;
/**
 * Maximum timeout for a signer, excluding the round trip. It lets a request finish within 1.5 s
 * even if a signer or coordinator crashes.
 */
const MAX_SHARES_MS = 600;
/** Maximum for timeouts that do not delay a client. */
const MAX_ESTIMATE_MS = 2_000;

/** Adds a duration to the sliding window. */
export const addAttempt = (times: AttemptTimes | undefined, ms: number): AttemptTimes => [
  ...(times ?? []).slice(1 - WINDOW_SIZE),
  ms,
];

/** Returns a time within which nearly all attempts finish. */
function attemptMs(times: AttemptTimes): number {
  const median = [...times].sort((a, b) => a - b)[times.length >> 1] ?? 0;
  return Math.min(MAX_ESTIMATE_MS, MEDIAN_FACTOR * median);
}

/**
 * Returns a time within which nearly all sessions finish. Starting and ending a session waits for
 * the same hosts as the attempt does.
 */
export const sessionMs = (times: AttemptTimes): number =>
  Math.min(MAX_ESTIMATE_MS, 2 * attemptMs(times));

/**
 * Adapts `timing` to a key's recent attempts. Returns it unchanged if there are none.
 * @param roundTripMs the round-trip time to the signers, which `timing` already includes.
 */
export function withLatency(
  timing: SigningTiming,
  times: AttemptTimes | undefined,
  roundTripMs = 0,
): SigningTiming {
  if (times === undefined) return timing;
  const estimateMs = attemptMs(times);
  const sharesMs = Math.min(
    MAX_SHARES_MS + roundTripMs,
    Math.max(MIN_SHARES_MS + roundTripMs, estimateMs),
  );
  return {
    ...timing,
    sharesMs,
    // The lease outlasts the coordinator's timeout, so it still holds while the coordinator retries
    // with other signers. It expires before the next party takes over.
    leaseMs: 1.25 * sharesMs,
    takeoverMs: 1.5 * sharesMs,
    // This timeout delays no client, because a party that takes over builds its own package.
    exchangeMs: Math.max(timing.exchangeMs, estimateMs),
  };
}
