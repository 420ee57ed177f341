/** Tests timers longer than 24.8 days, which Node's `setTimeout` would fire immediately. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { systemClock } from '../../src/system/system.ts';

const DAY_MS = 24 * 3_600_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('a 60-day timer fires after 60 days', () => {
  const end = vi.fn();
  systemClock.after(60 * DAY_MS, end);
  vi.advanceTimersByTime(59.9 * DAY_MS);
  expect(end).not.toHaveBeenCalled();
  vi.advanceTimersByTime(0.2 * DAY_MS);
  expect(end).toHaveBeenCalledOnce();
});

it('a 60-day timer can be cancelled after 40 days', () => {
  const end = vi.fn();
  const cancel = systemClock.after(60 * DAY_MS, end);
  vi.advanceTimersByTime(40 * DAY_MS);
  cancel();
  vi.advanceTimersByTime(40 * DAY_MS);
  expect(end).not.toHaveBeenCalled();
});
