/** A repair pass retries what failed, and every rank covers only the records from before it. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { Repairer } from '../../src/dht/anti-entropy/repair.ts';
import { Counters } from '../../src/dht/counters.ts';
import { entryOf, type IndexEntry } from '../../src/dht/storage/record-index.ts';
import { quietLogger, testClock, testSigner } from '../support/world.ts';

it('each record has one rank, and only a failed record is checked again', async () => {
  const clock = testClock();
  const [self, other, gone] = (await Promise.all(
    ['self', 'other', 'gone'].map(async (name) => (await testSigner(name)).peerId),
  )) as [PeerId, PeerId, PeerId];
  const entries = ['a', 'b', 'c', 'flaky'].map((name) => entryOf(utf8Bytes(name), utf8Bytes(name)));
  const flaky = entries[3]!;
  const looked: IndexEntry[] = [];
  const starts = new Set<number>();
  const repairer = new Repairer(
    { graceMs: 100, orderMs: 1_000, rankMs: 1_000, ranks: 3, tickMs: 10 },
    {
      self,
      clock,
      log: quietLogger,
      counters: new Counters(),
      members: () => [self, other, gone],
      present: () => [other],
      replicas: () => 3,
      async repair(isAssigned, since) {
        starts.add(since);
        const checked = new Set(entries.filter(isAssigned));
        const failed = new Set(checked.has(flaky) && !looked.includes(flaky) ? [flaky] : []);
        looked.push(...checked);
        return { checked, failed, failedPeers: 0 };
      },
    },
  );
  repairer.start();
  for (let i = 0; i < 100; i++) {
    clock.advance(100);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await repairer.stop();
  expect(looked.toSorted()).toEqual([...entries, flaky].toSorted());
  expect(starts.size).toBe(1);
});
