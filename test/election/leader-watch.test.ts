/** Tests when a request to the leader is abandoned. */
import { expect, it } from 'vitest';
import type { PeerId, Term } from '../../src/base/brands.ts';
import { LeaderWatch } from '../../src/election/leader-watch.ts';
import { testClock } from '../support/world.ts';

it('keeps waiting while no leader is known, and when the same leader returns', async () => {
  const watch = new LeaderWatch(testClock(), (error) => {
    throw error;
  });
  const leadership = { leader: 'A' as PeerId, term: 1 as Term };
  watch.set(leadership);
  const { promise, resolve } = Promise.withResolvers<string>();
  const request = watch.unlessReplaced(promise);
  watch.set(undefined);
  watch.set({ ...leadership });
  resolve('response');
  expect(await request).toBe('response');
});
