/**
 * Timer coalescing. Waking up costs an idle process more than the checks that it then runs, so
 * periodic background work shares one wake-up, the *tick*, on each whole second of the monotonic
 * clock. A second in which nothing is due has no tick. Only stall-detector.ts wakes up more often.
 *
 * @example
 * const stop = every(coarseClock(clock), 10_000, () => sweep());
 * @module
 */
import type { Cancel, Clock } from './ports.ts';

export const TICK_MS = 1_000;
/**
 * How early a timer may fire. Without this margin, an interval that is set again during a tick
 * would just miss the tick on which it is due, and gain a second in every period.
 */
const EARLY_MS = 250;

/** The tick on which a delay of `ms` from `now` ends. `ms` must be at least a second. */
export const tickAfter = (now: number, ms: number): number =>
  Math.ceil((now + ms - EARLY_MS) / TICK_MS) * TICK_MS;

interface Tick {
  readonly callbacks: Set<() => void>;
  readonly cancel: Cancel;
}

const coarseClocks = new WeakMap<Clock, Clock>();

/**
 * Returns a view of `clock` whose timers fire on ticks, at most 250 ms early or 750 ms late. Delays
 * below a second stay exact. All views of one clock share their ticks. Do not use it for deadlines.
 */
export function coarseClock(clock: Clock): Clock {
  const known = coarseClocks.get(clock);
  if (known !== undefined) return known;
  const ticks = new Map<number, Tick>();

  const schedule = (at: number): Tick => {
    const callbacks = new Set<() => void>();
    const cancel = clock.after(Math.ceil(at - clock.now()), () => {
      ticks.delete(at);
      for (const callback of callbacks) callback();
    });
    ticks.set(at, { callbacks, cancel });
    return { callbacks, cancel };
  };

  const coarse: Clock = {
    wallMs: () => clock.wallMs(),
    now: () => clock.now(),
    after(ms, fn) {
      if (ms < TICK_MS) return clock.after(ms, fn);
      const at = tickAfter(clock.now(), ms);
      const { callbacks, cancel } = ticks.get(at) ?? schedule(at);
      // The wrapper lets one function be scheduled twice for the same tick.
      const callback = (): void => fn();
      callbacks.add(callback);
      return () => {
        if (!callbacks.delete(callback) || callbacks.size > 0) return;
        ticks.delete(at);
        cancel();
      };
    },
  };
  coarseClocks.set(clock, coarse).set(coarse, coarse);
  return coarse;
}
