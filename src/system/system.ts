/**
 * The real clock and random number generator. The node injects them into all components.
 * Deterministic code must never import this file.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { millis } from '../base/brands.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, Random } from '../base/ports.ts';

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  now: () => millis(performance.now()),
  after(ms, fn) {
    let timer: NodeJS.Timeout;
    const wait = (left: number): void => {
      const step = Math.min(left, LIMITS.timerMs);
      timer = setTimeout(() => (left > step ? wait(left - step) : fn()), step).unref();
    };
    wait(ms);
    // Node still wakes up for an unreferenced timer that was cleared, so reference it first.
    return () => clearTimeout(timer.ref());
  },
};

export const systemRandom: Random = {
  bytes: (length) => new Uint8Array(randomBytes(length)),
};

/** Returns a generator of random numbers in [0, 1), for jitter. */
export const jitterSource = (random: Random) => (): number => (random.bytes(1)[0] ?? 0) / 256;

/** Yields to the event loop. By the time it resolves, pending writes have reached the kernel. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
