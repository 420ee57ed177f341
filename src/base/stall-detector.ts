/**
 * Detects that the process has not run for half a second, as after SIGSTOP, a migration of its
 * virtual machine or a blocked event loop. Its connections then still look healthy, although it has
 * not seen what happened in the meantime.
 *
 * The ticks of coarse-clock.ts are too far apart for this, so there are two more samples between them.
 * @module
 */
import { TICK_MS } from './coarse-clock.ts';
import type { Cancel, Clock } from './ports.ts';

const STALL_MS = 500;
const SAMPLE_MS = TICK_MS / 3;

const samplers = new WeakMap<Clock, () => number>();

/**
 * Returns the number of stalls so far, or 0 if the clock is not being watched. It takes a sample
 * itself, because a request that waited in a socket can run before the overdue timer.
 */
export const stallCount = (clock: Clock): number => samplers.get(clock)?.() ?? 0;

/** Counts the stalls of the process that runs `clock`'s timers. */
export function watchStalls(clock: Clock): Cancel {
  let count = 0;
  let lastMs = clock.now();
  let lastWallMs = clock.wallMs();
  let cancel: Cancel;
  const sample = (): number => {
    const now = clock.now();
    // The monotonic clock stands still while the machine is suspended.
    const wallMs = clock.wallMs();
    if (Math.max(now - lastMs, wallMs - lastWallMs) >= STALL_MS) count++;
    lastMs = now;
    lastWallMs = wallMs;
    return count;
  };
  const run = (): void => {
    sample();
    // The margin keeps a timer that fires slightly early from being set for the same sample again.
    const dueAt = Math.ceil(lastMs / SAMPLE_MS + 0.1) * SAMPLE_MS;
    cancel = clock.after(Math.ceil(dueAt - lastMs), run);
  };
  run();
  samplers.set(clock, sample);
  return () => {
    cancel();
    samplers.delete(clock);
  };
}
