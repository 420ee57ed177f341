/**
 * How long attempts of a key took lately, and the waits of a session that follow from it. On busy
 * hosts a fixed wait would declare everybody silent. Each further attempt, and each share sent to
 * all signers, would then add load, and the hosts would stay busy.
 *
 * The measure is the median. A host that died or was stopped makes some attempts long, and the next
 * ones must not wait longer because of it. Mean and deviation, as TCP uses them, made them wait.
 * @module
 */
import type { SigningTiming } from './timing.ts';

/** Durations of the last attempts in ms, the latest last; never empty. */
export type AttemptTimes = readonly number[];

const ATTEMPTS = 9;
/** An attempt waits for this many times the median. */
const PATIENCE = 2;
/** Shortest wait for a signer in ms, plus the round trip: a short pause is not silence. */
const LEAST_MS = 240;
/**
 * Longest wait for a signer in ms, plus the round trip: when a signer or a driver dies, a request
 * still ends within 1.5 s.
 */
const PATIENT_MS = 600;
/** Upper limit in ms for waits that delay no client. */
const LONGEST_MS = 2_000;

/** The durations after one more attempt, which took `ms`. */
export const addAttempt = (times: AttemptTimes | undefined, ms: number): AttemptTimes => [
  ...(times ?? []).slice(1 - ATTEMPTS),
  ms,
];

/** Nearly all attempts end within this time, in ms. */
function attemptMs(times: AttemptTimes): number {
  const median = [...times].sort((a, b) => a - b)[times.length >> 1] ?? 0;
  return Math.min(LONGEST_MS, PATIENCE * median);
}

/**
 * Nearly all sessions end within this time, in ms: the beginning and the end of a session wait for
 * the same hosts as its attempt.
 */
export const sessionMs = (times: AttemptTimes): number =>
  Math.min(LONGEST_MS, 2 * attemptMs(times));

/**
 * The waits for a key with these durations; those of `timing` while none are known.
 * @param lineMs round trip to the hosts that are waited for; `timing` includes it already.
 */
export function withLatency(
  timing: SigningTiming,
  times: AttemptTimes | undefined,
  lineMs = 0,
): SigningTiming {
  if (times === undefined) return timing;
  const needMs = attemptMs(times);
  const sharesMs = Math.min(PATIENT_MS + lineMs, Math.max(LEAST_MS + lineMs, needMs));
  return {
    ...timing,
    sharesMs,
    // Longer than the driver's own wait, so the share still binds when the driver asks others;
    // shorter than the wait before the next party drives.
    bindsMs: 1.25 * sharesMs,
    rankMs: 1.5 * sharesMs,
    // This wait delays no client: a party that takes over makes its own package.
    exchangeMs: Math.max(timing.exchangeMs, needMs),
  };
}
