/** How the web UI keeps the result of a query up to date. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { QueryRunner } from '../../src/page/query.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Returns a query that has loaded the value 1. */
async function loaded() {
  const load = vi.fn<() => Promise<number>>().mockResolvedValue(1);
  const runner = new QueryRunner(load, () => {});
  runner.reload();
  await vi.advanceTimersByTimeAsync(0);
  return { load, runner };
}

it('keeps the last result and its time during an outage, and recovers by itself', async () => {
  const { load, runner } = await loaded();
  const at = Date.now();
  const error = new BzzzError('DAEMON_UNREACHABLE', 'down');
  load.mockRejectedValue(error);
  runner.refresh();
  await vi.advanceTimersByTimeAsync(600_000);
  expect(runner.state).toEqual({ value: 1, at, error });
  expect(load.mock.calls.length).toBeLessThan(30);
  load.mockResolvedValue(2);
  await vi.advanceTimersByTimeAsync(30_000);
  expect(runner.state).toEqual({ value: 2, at: expect.any(Number) });
});

it('drops a result that no longer exists', async () => {
  const { load, runner } = await loaded();
  const error = new BzzzError('NOT_FOUND', 'gone');
  load.mockRejectedValue(error);
  runner.refresh();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(runner.state).toEqual({ error });
});

it('repeats a refused request only on demand', async () => {
  const { load, runner } = await loaded();
  load.mockClear().mockRejectedValue(new BzzzError('UNAUTHORISED', 'no'));
  for (let i = 0; i < 3; i++) {
    runner.refresh();
    await vi.advanceTimersByTimeAsync(60_000);
  }
  expect(load).toHaveBeenCalledTimes(1);
  expect(runner.state.value).toBeUndefined();
  runner.reload();
  expect(load).toHaveBeenCalledTimes(2);
});

it('finishes a slow request despite a stream of refreshes, and then pauses', async () => {
  const { load, runner } = await loaded();
  load.mockClear().mockImplementation(() => new Promise((done) => setTimeout(done, 5_000, 2)));
  for (let i = 0; i < 80; i++) {
    runner.refresh();
    await vi.advanceTimersByTimeAsync(250);
  }
  expect(runner.state.value).toBe(2);
  expect(load).toHaveBeenCalledTimes(1);
});

it('stops retrying when its view is closed', async () => {
  const { load, runner } = await loaded();
  load.mockClear().mockRejectedValue(new Error('down'));
  runner.reload();
  runner.stop();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(load).toHaveBeenCalledTimes(1);
});
