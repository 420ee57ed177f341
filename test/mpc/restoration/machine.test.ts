/** Tests the scheduling of the work after a snapshot restore. */
import { expect, it } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import {
  type Condition,
  type Input,
  type Jobs,
  step,
  WINDOW,
} from '../../../src/mpc/restoration/machine.ts';

function machine(count: number) {
  const keyIds = Array.from({ length: count }, (_, i) => `${i}` as KeyId);
  const conditions = new Map<KeyId, Condition>();
  let jobs: Jobs = new Map();
  const feed = (input: Input, nowMs = 0) => {
    const next = step(jobs, input, { nowMs, conditionOf: (id) => conditions.get(id) ?? 'ready' });
    jobs = next.state;
    return next.effects;
  };
  feed({ type: 'added', keyIds });
  const started = (nowMs = 0) =>
    feed({ type: 'tick' }, nowMs).flatMap(({ type, keyId }) => (type === 'run' ? keyId : []));
  return { conditions, feed, started, left: () => [...jobs.keys()] };
}

it('finishes 1,000 keys within its window, although the first ones always fail', () => {
  const { conditions, feed, started, left } = machine(1_000);
  const running: KeyId[] = [];
  for (let minute = 0; minute < 1_020; minute++) {
    running.push(...started(minute * 60_000));
    expect(running).toHaveLength(WINDOW);
    const keyId = running.shift()!;
    const hasFailed = Number(keyId) < WINDOW;
    if (!hasFailed) conditions.set(keyId, 'over');
    feed({ type: 'ended', keyId, hasFailed }, minute * 60_000);
  }
  expect(left()).toHaveLength(WINDOW);
});

it('repeats an offer only after a failure, and backs off until something changes', () => {
  const { conditions, feed, started } = machine(2);
  const [waiting, failed] = started() as [KeyId, KeyId];
  conditions.set(waiting, 'offered').set(failed, 'offered');
  feed({ type: 'ended', keyId: waiting });
  feed({ type: 'ended', keyId: failed, hasFailed: true });
  expect(started(500)).toEqual([]);
  feed({ type: 'changed' }, 500);
  expect(started(500)).toEqual([failed]);
});
