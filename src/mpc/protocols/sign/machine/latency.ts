/**
 * Adaptive timeouts for signing, derived from the duration of a key's recent signing attempts. With
 * a fixed timeout, busy hosts would all look unresponsive. That would trigger retries and extra
 * messages, which would add load and keep the hosts busy.
 *
 * The estimate uses the median rather than TCP's mean and deviation. A crashed or paused host makes
 * a few attempts very slow, and those outliers must not lengthen later timeouts.
 * @module
 */
import type { SigningTiming } from './timing.ts';

/** Durations of the most recent attempts in ms, oldest first. Never empty. */
export type AttemptTimes = readonly number[];

const WINDOW_SIZE = 9;
/** A full window of zeros. Starting from it, one slow attempt does not become the median. */
export const NO_LOAD: AttemptTimes = Array.from({ length: WINDOW_SIZE }, () => 0);
/** An attempt times out after this multiple of the median. */
const MEDIAN_FACTOR = 2;
/**
 * Minimum time to wait for a signature share, excluding the round trip. It keeps a short pause from
 * being taken for a failure.
 */
const MIN_SHARES_MS = 240;
/**
 * Maximum time to wait for a signature share, excluding the round trip. It lets a request finish
 * within 1.5 s even if a signer or coordinator crashes.
 */
const MAX_SHARES_MS = 600;
/** Maximum for timeouts that do not delay a client. */
const MAX_ESTIMATE_MS = 2_000;

/** Adds a duration to the sliding window. */
export const addAttempt = (times: AttemptTimes | undefined, ms: number): AttemptTimes => [
  ...(times ?? []).slice(1 - WINDOW_SIZE),
  ms,
];

export const medianOf = (times: AttemptTimes): number =>
  times.toSorted((a, b) => a - b)[times.length >> 1] ?? 0;

/** Returns a time within which nearly all attempts finish. */
const attemptMs = (times: AttemptTimes): number =>
  Math.min(MAX_ESTIMATE_MS, MEDIAN_FACTOR * medianOf(times));

/**
 * Returns a time within which nearly all sessions finish. It is twice the time for an attempt,
 * because a session also waits for the same hosts when it starts and ends.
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
    // During a lease, a signer that has sent its share refuses other coordinators. The lease
    // outlasts the coordinator's timeout, so it still holds while the coordinator retries with
    // other signers. It expires before the next host takes over as coordinator.
    leaseMs: 1.25 * sharesMs,
    takeoverMs: 1.5 * sharesMs,
    // The time after which signers send their shares to each other. A long value delays no client,
    // because a host that takes over starts its own attempt and does not need those shares.
    exchangeMs: Math.max(timing.exchangeMs, estimateMs),
  };
}
