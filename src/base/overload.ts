/**
 * Local health awareness, as in Lifeguard (Dadgar, Phillips and Currey 2018). A host that is short
 * of CPU sees the other hosts as slow or silent. If it reacts with elections, reconnections and
 * retries, it adds to the load that caused them. Such a host therefore adds a *grace period* to its
 * timeouts.
 *
 * Overload is measured as event loop lag on the ticks of coarse-clock.ts. Only repeated lag counts,
 * so one long stall, such as a suspended machine, does not cause a grace period.
 *
 * @example
 * const isSilent = now - lastSeenAt > timeoutMs + graceMs(clock);
 * @module
 */
import { coarseClock, TICK_MS, tickAfter } from './coarse-clock.ts';
import type { Cancel, Clock } from './ports.ts';

const MAX_GRACE_MS = 7_000;
/** A tick that is later than this counts as a stall. */
const STALL_MS = 100;
/** A host is overloaded if this many of the last `WINDOW_TICKS` ticks were stalls. */
const MIN_STALLS = 3;
const WINDOW_TICKS = 30;
/** A request and its reply take many event loop iterations, and a tick samples only one. */
const GRACE_PER_STALL = 20;

const graces = new WeakMap<Clock, number>();

/** Returns the grace period in ms. It is 0 if the host is healthy or is not being watched. */
export const graceMs = (clock: Clock): number => graces.get(clock) ?? 0;

/**
 * Measures the overload of the process that runs `clock`'s timers.
 * @param onChange called when an overload begins or ends.
 */
export function watchOverload(clock: Clock, onChange: (isOverloaded: boolean) => void): Cancel {
  /** The lag of recent ticks, newest first. */
  let recent: readonly number[] = [];
  let cancel: Cancel;
  const record = (lateMs: number): void => {
    recent = [lateMs, ...recent].slice(0, WINDOW_TICKS);
    const stalls = recent.filter((ms) => ms > STALL_MS).sort((a, b) => b - a);
    const stallMs = stalls[MIN_STALLS - 1] ?? 0;
    const wasOverloaded = graceMs(clock) > 0;
    const isOverloaded = stallMs > 0;
    graces.set(clock, Math.min(MAX_GRACE_MS, Math.round(GRACE_PER_STALL * stallMs)));
    if (isOverloaded !== wasOverloaded) onChange(isOverloaded);
  };
  const schedule = (): void => {
    const dueAt = tickAfter(clock.now(), TICK_MS);
    cancel = coarseClock(clock).after(TICK_MS, () => {
      schedule();
      record(clock.now() - dueAt);
    });
  };
  schedule();
  return () => {
    cancel();
    graces.delete(clock);
  };
}
