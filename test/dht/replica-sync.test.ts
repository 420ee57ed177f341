/** Passes over a large journal run in bounded batches. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { Repairer } from '../../src/dht/anti-entropy/repair.ts';
import { ReplicaSync, type ReplicaSyncDeps } from '../../src/dht/anti-entropy/replica-sync.ts';
import { Counters } from '../../src/dht/counters.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import {
  memoryKeyValue,
  quietLogger,
  testClock,
  testRandom,
  testSigner,
} from '../support/world.ts';
import { content, RULES } from './support.ts';

const RECORDS = 600;
/** The maximum number of records that may be checked before yielding to other work. */
const MAX_BATCH = 256;

/**
 * Creates a `ReplicaSync` over many records that are only in the journal, and counts how many it
 * checks.
 */
async function setup() {
  const disk = memoryKeyValue();
  for (let i = 0; i < RECORDS; i++) {
    const { suffix, value } = content(`${i}`);
    await disk.put(`c/${suffix}`, value);
  }
  const clock = testClock();
  const base = { rules: RULES, log: quietLogger, counters: new Counters(), clock };
  const journal = new Journal({ ...base, disk, random: testRandom('replica sync') });
  const count = { looked: 0 };
  const isStored = async (): Promise<boolean> => {
    count.looked++;
    return true;
  };
  const page = async () => ({ keys: [], next: undefined });
  const datastore = { isStored, page, arrivedAt: () => undefined, space: { isNearlyFull: false } };
  const deps = { ...base, journal, datastore, untilNetworkResumes: () => undefined };
  const replicaSync = new ReplicaSync(deps as unknown as ReplicaSyncDeps);
  return { replicaSync, count, clock, base };
}

const turns = async (): Promise<void> => {
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
};

it('republishing checks the journal in batches', async () => {
  const { replicaSync, count } = await setup();
  const { signal } = new AbortController();
  let most = 0;
  for (let from: string | undefined = ''; from !== undefined; ) {
    const before = count.looked;
    from = await replicaSync.republish(from, signal);
    most = Math.max(most, count.looked - before);
  }
  expect(count.looked).toBe(RECORDS);
  expect(most).toBeLessThanOrEqual(MAX_BATCH);
});

it('republishing skips the records that arrive during the pass', async () => {
  const { clock, base } = await setup();
  const keyOf = (name: string) => RULES.key('c', content(name).suffix);
  const [forgotten, before, during] = [keyOf('forgotten'), keyOf('before'), keyOf('during')];
  const arrivals = new Map([[before, clock.now()]]);
  const checked: Uint8Array[] = [];
  const replicaSync = new ReplicaSync({
    ...base,
    journal: { keys: async function* () {} },
    datastore: {
      page: async (after: string) =>
        after === ''
          ? { keys: [], next: '/second' }
          : { keys: [forgotten, before, during], next: undefined },
      arrivedAt: (key: Uint8Array) => arrivals.get(key),
      space: { isNearlyFull: false },
    },
    own: { read: async (key: Uint8Array) => void checked.push(key) },
    untilNetworkResumes: () => undefined,
  } as unknown as ReplicaSyncDeps);
  const { signal } = new AbortController();
  const pass = async (): Promise<Uint8Array[]> => {
    const next = await replicaSync.republish('', signal);
    clock.advance(100);
    if (!arrivals.has(during)) arrivals.set(during, clock.now());
    await replicaSync.republish(next!, signal);
    return checked.splice(0);
  };
  expect(await pass()).toEqual([forgotten, before]);
  expect(await pass()).toEqual([forgotten, before, during]);
});

it('republishing checks evictable records together, and other records one by one', async () => {
  const { base } = await setup();
  const keysIn = (namespace: string) => ['x', 'y', 'z'].map((name) => RULES.key(namespace, name));
  let running = 0;
  const concurrency: number[] = [];
  const replicaSync = new ReplicaSync({
    ...base,
    journal: { keys: async function* () {} },
    datastore: {
      page: async () => ({ keys: [...keysIn('a'), ...keysIn('n')], next: undefined }),
      arrivedAt: () => undefined,
      space: { isNearlyFull: false },
    },
    own: {
      async read() {
        concurrency.push(++running);
        await turns();
        running--;
      },
    },
    untilNetworkResumes: () => undefined,
  } as unknown as ReplicaSyncDeps);
  await replicaSync.republish('', new AbortController().signal);
  expect(concurrency).toEqual([1, 1, 1, 1, 2, 3]);
});

it('a repair checks the journal in batches, with a pause after each', async () => {
  const { replicaSync, count, clock, base } = await setup();
  const [self, gone] = (await Promise.all(
    ['self', 'gone'].map(async (name) => (await testSigner(name)).peerId),
  )) as [PeerId, PeerId];
  const repairer = new Repairer(
    { graceMs: 10, orderMs: 1_000, rankMs: 1e6, ranks: 1, tickMs: 10, pauseMs: 100 },
    {
      ...base,
      self,
      members: () => [self, gone],
      present: () => [],
      replicas: () => 2,
      arrivedAt: () => undefined,
      ensure: async () => 1,
      page: (after) => replicaSync.page(after),
      journalled: () => replicaSync.journalled(),
    },
  );
  repairer.start();
  clock.advance(30);
  await turns();
  let before = 0;
  while (count.looked < RECORDS) {
    expect(count.looked).toBeGreaterThan(before);
    before = count.looked;
    expect(before).toBeLessThan(RECORDS);
    clock.advance(100);
    await turns();
    expect(count.looked - before).toBeLessThanOrEqual(MAX_BATCH);
  }
  expect(before).toBeGreaterThan(0);
  await repairer.stop();
});
