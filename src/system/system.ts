/**
 * The real clock and the real source of random numbers. The node passes them to all components;
 * pure code must never import this file.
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
      const turn = Math.min(left, LIMITS.timerMs);
      timer = setTimeout(() => (left > turn ? wait(left - turn) : fn()), turn).unref();
    };
    wait(ms);
    return () => clearTimeout(timer);
  },
};

export const systemRandom: Random = {
  bytes: (length) => new Uint8Array(randomBytes(length)),
};

/** Gives numbers from 0 up to 1, for delays that should differ between hosts. */
export const chanceOf = (random: Random) => (): number => (random.bytes(1)[0] ?? 0) / 256;

/** Resolves in the next turn of the event loop, when pending writes have reached the kernel. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
