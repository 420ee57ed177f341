/** Tests how the lateness of timers turns into a grace period. */
import { expect, it } from 'vitest';
import { millis } from '../../src/base/brands.ts';
import { graceMs, watchOverload } from '../../src/base/overload.ts';
import type { Clock } from '../../src/base/ports.ts';
import type { Node } from '../../src/node/node.ts';
import { METRICS } from '../../src/status/metric-definitions.ts';
import { overloadedClock } from '../support/overloaded-clock.ts';
import { testClock } from '../support/world.ts';

function watchedHost() {
  const time = testClock();
  let lateMs = 0;
  const clock: Clock = { ...time, after: (ms, fn) => time.after(millis(ms + lateMs), fn) };
  const changes: boolean[] = [];
  const stop = watchOverload(clock, (isOverloaded) => changes.push(isOverloaded));
  /** Runs for a while with timers that are late, and returns the grace period. */
  const run = (seconds: number, late: number): number => {
    lateMs = late;
    time.advance(seconds * 1_000);
    return graceMs(clock);
  };
  return { run, changes, stop };
}

it('ignores slight lateness and a single long stall', () => {
  const { run, changes } = watchedHost();
  expect(run(60, 90)).toBe(0);
  run(1, 5_000);
  expect(run(10, 0)).toBe(0);
  expect(changes).toEqual([]);
});

it('grows with repeated lateness up to a limit, and ends after it', () => {
  const { run, changes } = watchedHost();
  expect(run(10, 150)).toBe(3_000);
  expect(run(20, 900)).toBe(7_000);
  expect(run(35, 0)).toBe(0);
  expect(changes).toEqual([true, false]);
});

it('is 0 after the watch has stopped', () => {
  const { run, stop } = watchedHost();
  run(10, 150);
  stop();
  expect(run(10, 150)).toBe(0);
});

it('is exported as a metric', () => {
  const metric = METRICS.find(({ name }) => name === 'bzzz_overload_grace_seconds');
  const read = (clock: Clock) => metric?.read({ deps: { clock } } as Node);
  expect([read(testClock()), read(overloadedClock(125))]).toEqual([0, 2.5]);
});
