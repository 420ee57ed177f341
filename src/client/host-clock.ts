/**
 * The system's clocks and random source, for both Node and browsers.
 * @module
 */
import { millis } from '../base/brands.ts';
import type { Clock } from '../base/ports.ts';

/** The longest delay that `setTimeout` supports. A longer one would fire immediately. */
const MAX_DELAY_MS = 2 ** 31 - 1;

/** Node warns of a negative delay. */
const delayOf = (ms: number): number => Math.max(0, Math.min(ms, MAX_DELAY_MS));

/** A clock for foreground work. In Node, its timers keep the process alive. */
export const hostClock: Clock = {
  wallMs: () => Date.now(),
  now: () => millis(performance.now()),
  after(ms, fn) {
    const timer = setTimeout(fn, delayOf(ms));
    return () => clearTimeout(timer);
  },
};

/** A clock for background work. Its timers do not keep the process alive. */
export const idleClock: Clock = {
  ...hostClock,
  after(ms, fn) {
    const timer: unknown = setTimeout(fn, delayOf(ms));
    // In browsers the timer is a number.
    if (typeof timer === 'object') (timer as NodeJS.Timeout).unref();
    return () => clearTimeout(timer as NodeJS.Timeout);
  },
};

export const hostRandom = (length: number): Uint8Array =>
  crypto.getRandomValues(new Uint8Array(length));
