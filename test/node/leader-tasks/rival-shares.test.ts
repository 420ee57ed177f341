/**
 * Tests the loop that refreshes keys for which a share from a competing session is still stored.
 */
import { expect, it } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import type { KeyAge } from '../../../src/mpc/keys/key-age.ts';
import { refreshRivalShares } from '../../../src/node/leader-tasks/rival-shares.ts';
import { quietLogger, testClock } from '../../support/world.ts';

const MINUTE_MS = 60_000;
const keyAged = (keyId: string, minutes: number) =>
  ({
    keyId,
    name: keyId,
    ageMs: minutes * MINUTE_MS,
    removedHolders: [],
    isRefreshable: true,
  }) as unknown as KeyAge;

it('a key with a rival share is refreshed after ten minutes, with backoff until that succeeds', async () => {
  const clock = testClock();
  const stopped = new AbortController();
  const attempts: string[] = [];
  const running = refreshRivalShares(
    {
      keys: () => [keyAged('young', 1), ...(attempts.length < 3 ? [keyAged('old', 10)] : [])],
      refresh: async (keyId) => {
        if (attempts.push(keyId) < 3) throw new BzzzError('INSUFFICIENT_PARTIES', 'one is down');
      },
      clock,
      log: quietLogger,
    },
    stopped.signal,
  );
  for (const expected of [1, 2, 2, 3, 3]) {
    clock.advance(10 * MINUTE_MS);
    await new Promise(setImmediate);
    expect(attempts).toEqual(Array(expected).fill('old'));
  }
  stopped.abort();
  await running;
});
