/** Gives a virtual clock the grace period of an overloaded host (src/base/overload.ts). */
import { millis } from '../../src/base/brands.ts';
import { graceMs, watchOverload } from '../../src/base/overload.ts';
import { type TestClock, testClock } from './world.ts';

/**
 * Returns a clock whose timers have been `lateMs` late, and are now exact again. Its grace period of
 * 20 times `lateMs` never ends, because the watcher's next tick is dropped.
 */
export function overloadedClock(lateMs: number): TestClock {
  const time = testClock();
  let after: TestClock['after'] = (ms, fn) =>
    graceMs(clock) > 0 ? () => {} : time.after(millis(ms + lateMs), fn);
  const clock: TestClock = { ...time, after: (ms, fn) => after(ms, fn) };
  watchOverload(clock, () => {});
  time.advance(10_000);
  after = time.after;
  return clock;
}
