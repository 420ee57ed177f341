/** Tests the clock that the test files of one worker process share. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { steadyClock } from './steady-clock.ts';

it('does not run backwards while a test uses fake timers', () => {
  const before = steadyClock.now();
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  expect(steadyClock.now()).toBeGreaterThanOrEqual(before);
});
