/**
 * Happy Eyeballs (RFC 8305, section 5): staggered parallel connection attempts. The next attempt
 * starts when the previous one fails or has used up its head start, and the first success wins.
 * @module
 */
import type { Clock } from '../../base/ports.ts';
import { onAbort } from '../signals.ts';

/** The RFC's recommended and minimum Connection Attempt Delay, in ms. */
const DELAY_MS = 250;
const MIN_DELAY_MS = 10;
/** The delay shrinks for long lists, so that all attempts start within this time. */
const SPREAD_MS = 750;

/** Returns the head start of each of `count` attempts, in ms. */
export const attemptDelayMs = (count: number): number =>
  Math.max(MIN_DELAY_MS, Math.min(DELAY_MS, SPREAD_MS / Math.max(1, count - 1)));

export interface Attempt<T> {
  /** @param lost aborts if the race ends and this attempt has not won. */
  readonly start: (lost: AbortSignal) => Promise<T>;
  /** How long the next attempt waits for this one, in ms. */
  readonly headStartMs: number;
}

export interface RaceOptions<T> {
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
  /** Releases the result of an attempt that succeeded after the race had ended. */
  readonly discard?: (late: T) => void;
}

/**
 * Returns the first successful result.
 * @throws AggregateError with each attempt's error, in order; the reason of the signal.
 */
export function raceAttempts<T>(
  attempts: readonly Attempt<T>[],
  { clock, signal, discard }: RaceOptions<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const running = new Set<AbortController>();
    const errors: unknown[] = [];
    let started = 0;
    let nextDue = 0;
    let isOver = false;
    let cancelTimer = (): void => undefined;
    let stopListening = (): void => undefined;

    const end = (): void => {
      isOver = true;
      cancelTimer();
      stopListening();
      for (const loser of running) loser.abort();
    };
    // With one attempt per timer, a busy event loop would add its lag once for every address.
    const startOverdue = (): void => {
      do startNext(nextDue);
      while (!isOver && started < attempts.length && nextDue < clock.now());
    };
    const startNext = (due: number = clock.now()): void => {
      if (isOver) return;
      cancelTimer();
      const index = started;
      const attempt = attempts[index];
      if (attempt === undefined) {
        if (running.size > 0) return;
        end();
        reject(new AggregateError(errors, 'all connection attempts failed'));
        return;
      }
      started++;
      const lost = new AbortController();
      running.add(lost);
      nextDue = due + attempt.headStartMs;
      cancelTimer = clock.after(Math.max(0, nextDue - clock.now()), startOverdue);
      attempt.start(lost.signal).then(
        (value) => {
          running.delete(lost);
          if (isOver) return discard?.(value);
          end();
          resolve(value);
        },
        (error: unknown) => {
          running.delete(lost);
          errors[index] = error;
          startNext();
        },
      );
    };

    if (signal?.aborted === true) return reject(signal.reason);
    stopListening = onAbort(() => {
      end();
      reject(signal?.reason);
    }, signal);
    startNext();
  });
}
