/** Tests the requester's queue for a key's rate limit. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import type { BzzzError } from '../../../src/base/errors.ts';
import { RateLimiter } from '../../../src/mpc/policy/rate.ts';
import { RateQueue } from '../../../src/mpc/policy/rate-queue.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { testClock } from '../../support/world.ts';

const key = { keyId: 'k' as KeyId, name: 'secrets', limits: { perMinute: 60 } } as KeyInfo;

/** Returns a queue whose burst is used up. `ended` lists the requests in the order of their end. */
function exhausted() {
  const clock = testClock();
  const bucket = new RateLimiter();
  const take = (count: number) => bucket.take(key.keyId, 60, clock.now(), count);
  const queue = new RateQueue(clock, async (_key, _perMinute, count) => take(count));
  take(60);
  const ended: string[] = [];
  function enter(requestedBy: string, timeoutMs = 60_000, signal = new AbortController().signal) {
    queue.enter(key, { requestedBy, deadline: clock.now() + timeoutMs, signal }).then(
      () => ended.push(requestedBy),
      ({ details }: BzzzError) => ended.push(`${requestedBy}: retry in ${details.waitMs}`),
    );
  }
  async function pass(ms: number): Promise<readonly string[]> {
    await setImmediate();
    for (let passed = 0; passed < ms; passed += 100) {
      clock.advance(100);
      await setImmediate();
    }
    return ended;
  }
  return { take, enter, pass };
}

it('admits waiting requests at the rate, and lets callers take turns', async () => {
  const { enter, pass } = exhausted();
  for (let i = 0; i < 20; i++) enter('deploy');
  await pass(0);
  enter('vault');
  expect(await pass(1_000)).toEqual([]);
  expect(await pass(2_500)).toEqual(['deploy', 'vault', 'deploy']);
  expect(await pass(18_000)).toHaveLength(21);
});

it('does not let a new request overtake a waiting one', async () => {
  const { enter, pass } = exhausted();
  enter('deploy');
  await pass(1_200);
  enter('vault');
  expect(await pass(400)).toEqual(['deploy']);
});

it('refuses at once if the wait is longer than the timeout', async () => {
  const { enter, pass } = exhausted();
  enter('deploy', 2_000);
  expect(await pass(0)).toEqual(['deploy: retry in 1000']);
});

it('refuses a request that is still behind others shortly before its deadline', async () => {
  const { enter, pass } = exhausted();
  for (let i = 0; i < 5; i++) enter('deploy');
  enter('deploy', 3_000);
  expect(await pass(2_000)).toEqual(['deploy', 'deploy: retry in 1000']);
});

it('charges nothing for a client that disconnects', async () => {
  const { take, enter, pass } = exhausted();
  const client = new AbortController();
  enter('deploy', 60_000, client.signal);
  await pass(500);
  client.abort();
  await pass(500);
  expect(take(1)).toBe(0);
});
