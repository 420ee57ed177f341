/** Test support: a hybrid store on a fake network with injectable faults and a manual clock. */
import type { KeyValue } from '../../src/base/ports.ts';
import { DhtStore } from '../../src/dht/backends/dht-store.ts';
import type { HybridEvent, HybridOptions } from '../../src/dht/backends/hybrid-options.ts';
import { HybridStore } from '../../src/dht/backends/hybrid-store.ts';
import { LocalRecords } from '../../src/dht/backends/local-records.ts';
import { Counters } from '../../src/dht/counters.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import {
  memoryKeyValue,
  NONE_SLOW,
  quietLogger,
  type TestClock,
  testClock,
  testRandom,
} from '../support/world.ts';
import { FakeNetwork, MEMBERS, memoryDatastore, SELF } from './fake-kad.ts';
import { RULES } from './support.ts';

export interface HybridFixture {
  readonly clock: TestClock;
  readonly network: FakeNetwork;
  readonly dht: DhtStore;
  readonly store: HybridStore;
  readonly events: HybridEvent[];
  readonly counters: Counters;
  /** The contents of the disk. */
  readonly map: Map<string, Uint8Array>;
  /** The contents of the datastore. */
  readonly held: Map<string, Uint8Array>;
  /** Advances the clock by `ms` in steps, running pending work after each. */
  advance(ms: number, step?: number): Promise<void>;
  stop(): Promise<void>;
}

/** Runs all pending work that does not wait for the clock. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** @param before a killed fixture whose disk and network are reused. */
export async function hybridFixture(
  options: HybridOptions = {},
  before?: Pick<HybridFixture, 'map' | 'held' | 'network'>,
  wrap: (disk: KeyValue) => KeyValue = (disk) => disk,
): Promise<HybridFixture> {
  const clock = testClock();
  const network = new FakeNetwork(clock, RULES);
  for (const [peer, values] of before?.network.held ?? []) {
    for (const [name, value] of values) network.held.get(peer)?.set(name, value);
  }
  const map = new Map(before?.map);
  const held = new Map(before?.held);
  const shared = {
    rules: RULES,
    clock,
    log: quietLogger,
    counters: new Counters(),
    self: SELF,
    random: testRandom('hybrid'),
    datastore: memoryDatastore(RULES, held),
    members: () => MEMBERS,
  };
  const journal = new Journal({ ...shared, disk: wrap(memoryKeyValue(map)).sub('journal') });
  const dht = new DhtStore(
    { repairAfterMs: 1e9 },
    {
      ...shared,
      journal,
      kad: network.kad,
      host: network.host,
      direct: network.direct,
      speed: NONE_SLOW,
      storesPacks: () => true,
    },
  );
  const local = new LocalRecords({ ...shared, journal });
  const store = new HybridStore(options, { dht, local, clock, log: quietLogger });
  const events: HybridEvent[] = [];
  store.onChange((event) => void events.push(event));
  await dht.start();
  await store.start();
  return {
    clock,
    network,
    dht,
    store,
    events,
    counters: shared.counters,
    map,
    held,
    async advance(ms, step = 100) {
      await settle();
      for (let at = 0; at < ms; at += step) {
        clock.advance(Math.min(step, ms - at));
        await settle();
      }
    },
    async stop() {
      await store.close();
      await dht.close();
    },
  };
}
