/**
 * A clock that ignores process stalls. With a real clock, a stall on a busy machine makes every
 * deadline expire at once, and nodes in the same process consider each other dead. This clock
 * advances by at most `STEP_MS` per turn of the event loop.
 */
import { millis } from '../../src/base/brands.ts';
import type { Clock } from '../../src/base/ports.ts';

/** Longer than a turn that does some cryptography, and shorter than any deadline in a test. */
const STEP_MS = 25;

interface Timer {
  readonly at: number;
  readonly fn: () => void;
}

/**
 * The clock outlives a test file, and a later file may use fake timers. Their `performance.now()`
 * starts at zero, which would make this clock negative.
 */
const realNow = performance.now.bind(performance);

const timers = new Set<Timer>();
let lived = 0;
let looked = realNow();

const sinceTick = (): number => Math.min(realNow() - looked, STEP_MS);

function tick(): void {
  lived += sinceTick();
  looked = realNow();
  const due = [...timers].filter(({ at }) => at <= lived).sort((a, b) => a.at - b.at);
  for (const timer of due) {
    // An earlier timer may have cancelled this one.
    if (timers.delete(timer)) timer.fn();
  }
}
setInterval(tick, 1).unref();

export const steadyClock: Clock = {
  wallMs: () => Date.now(),
  now: () => millis(lived + sinceTick()),
  after(ms, fn) {
    const timer = { at: lived + sinceTick() + ms, fn };
    timers.add(timer);
    return () => void timers.delete(timer);
  },
};

export const steadySleep = (ms: number): Promise<void> =>
  new Promise((resolve) => void steadyClock.after(ms, resolve));
