/** Tests the background task, the resettable timer and the interval in virtual time. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { Wakeup } from '../../src/base/pause.ts';
import { every, Task, Timer } from '../../src/base/task.ts';
import { testClock } from '../support/world.ts';

/** A task that records the time of each iteration. */
function looping(how: 'sleep' | 'wait', ms: number, work = async () => {}) {
  const clock = testClock();
  const times: number[] = [];
  const task = new Task(clock, async (context) => {
    while (await context[how](ms)) {
      times.push(clock.now());
      await work();
    }
  });
  const advance = async (by: number) => {
    clock.advance(by);
    await setImmediate();
  };
  task.start();
  return { task, times, advance };
}

describe('Task', () => {
  it('runs one loop until it is stopped, and can be restarted', async () => {
    const { task, times, advance } = looping('sleep', 10);
    task.start();
    await advance(10);
    await task.stop();
    await advance(10);
    task.start();
    await advance(10);
    expect(times).toEqual([10, 30]);
  });

  it('ends a wait on wake, but not a sleep', async () => {
    const waiting = looping('wait', Number.POSITIVE_INFINITY);
    const sleeping = looping('sleep', 10);
    for (const { task, advance } of [waiting, sleeping]) {
      task.wake();
      await advance(0);
      await task.stop();
    }
    expect([waiting.times, sleeping.times]).toEqual([[0], []]);
  });

  it('runs once more for any number of wake-ups that arrive while it is busy', async () => {
    const busy = Promise.withResolvers<void>();
    const { task, times, advance } = looping('wait', 10, () => busy.promise);
    await advance(10);
    task.wake();
    task.wake();
    busy.resolve();
    await advance(0);
    expect(times).toEqual([10, 10]);
  });

  it('resolves stop only after the running iteration has returned', async () => {
    const busy = Promise.withResolvers<void>();
    const { task, advance } = looping('wait', 10, () => busy.promise);
    await advance(10);
    const stopped = task.stop().then(() => 'stopped');
    expect(await Promise.race([stopped, setImmediate('running')])).toBe('running');
    busy.resolve();
    expect(await stopped).toBe('stopped');
  });
});

it('Wakeup can be reset after a wake-up, but not after a stop', () => {
  const stop = new AbortController();
  const wakeup = new Wakeup(stop.signal);
  wakeup.wake();
  expect(wakeup.signal.aborted).toBe(true);
  wakeup.reset();
  const { signal } = wakeup;
  expect(signal.aborted).toBe(false);
  stop.abort();
  wakeup.reset();
  expect([signal.aborted, wakeup.signal.aborted]).toEqual([true, true]);
});

it('Timer calls only the callback that was set last', () => {
  const clock = testClock();
  const timer = new Timer(clock);
  const calls: string[] = [];
  timer.set(5, () => calls.push('replaced'));
  timer.set(10, () => calls.push(`pending: ${timer.isPending}`));
  expect(timer.isPending).toBe(true);
  clock.advance(10);
  timer.set(5, () => calls.push('cleared'));
  timer.clear();
  clock.advance(10);
  expect(calls).toEqual(['pending: false']);
});

it('every repeats until the callback cancels it', () => {
  const clock = testClock();
  const times: number[] = [];
  const cancel = every(clock, 10, () => {
    if (times.push(clock.now()) === 3) cancel();
  });
  clock.advance(100);
  expect(times).toEqual([10, 20, 30]);
});
