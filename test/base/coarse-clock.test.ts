/** Tests timer coalescing in virtual time. */
import { describe, expect, it } from 'vitest';
import { coarseClock } from '../../src/base/coarse-clock.ts';
import type { Clock } from '../../src/base/ports.ts';
import { every } from '../../src/base/task.ts';
import { testClock } from '../support/world.ts';

/** A virtual clock that records its wake-ups. Each one takes `lateMs`. */
function recording(lateMs = 0) {
  const time = testClock();
  const wakeUps: number[] = [];
  const clock: Clock = {
    ...time,
    after: (ms, fn) =>
      time.after(ms + lateMs, () => {
        wakeUps.push(time.now());
        fn();
      }),
  };
  return { clock, wakeUps, advance: time.advance };
}

describe('the coarse clock', () => {
  it('runs timers that were set at different times in one wake-up', () => {
    const { clock, wakeUps, advance } = recording();
    let calls = 0;
    const count = () => void calls++;
    for (const gapMs of [300, 400, 500]) {
      advance(gapMs);
      coarseClock(clock).after(2_000, count);
    }
    advance(10_000);
    expect([calls, wakeUps]).toEqual([3, [3_000]]);
  });

  it('keeps the period of an interval although every tick is late', () => {
    const { clock, wakeUps, advance } = recording(40);
    every(coarseClock(clock), 1_000, () => {});
    advance(3_500);
    expect(wakeUps).toEqual([1_040, 2_040, 3_040]);
  });

  it('keeps delays below a second exact', () => {
    const { clock, wakeUps, advance } = recording();
    coarseClock(clock).after(120, () => {});
    advance(2_000);
    expect(wakeUps).toEqual([120]);
  });

  it('does not wake up for cancelled timers, and lets one callback cancel the next', () => {
    const { clock, wakeUps, advance } = recording();
    const coarse = coarseClock(clock);
    const calls: string[] = [];
    coarse.after(1_000, () => calls.push('alone'))();
    coarse.after(2_000, () => cancelSecond());
    const cancelSecond = coarse.after(2_000, () => calls.push('second'));
    coarse.after(2_000, () => calls.push('third'));
    advance(5_000);
    expect([calls, wakeUps]).toEqual([['third'], [2_000]]);
  });
});
