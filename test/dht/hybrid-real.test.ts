/** The hybrid store on real nodes that stop responding and recover, with the real clock. */
import { afterAll, expect, it } from 'vitest';
import type { HybridEvent } from '../../src/dht/backends/hybrid-options.ts';
import { HybridStore } from '../../src/dht/backends/hybrid-store.ts';
import { LocalRecords } from '../../src/dht/backends/local-records.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { quietLogger } from '../support/world.ts';
import { cluster, content, onDisk, overrideHandler, RULES, stopAll, until } from './support.ts';

afterAll(stopAll);

const TYPES = ['PUT_VALUE', 'GET_VALUE', 'FIND_NODE'] as const;
const ROUNDS = 4;

it('falls back and recovers repeatedly, and eventually replicates every record', async () => {
  const all = await cluster(3, { timeoutMs: 600, requestMs: 500, republishSoonMs: 600_000 });
  const [node, ...others] = all;
  const shared = { rules: RULES, clock: steadyClock, log: quietLogger };
  const { id: self, journal, datastore, counters, store: dht } = node!;
  const members = () => all.map(({ id }) => id);
  const local = new LocalRecords({ ...shared, self, members, journal, datastore, counters });
  const store = new HybridStore({}, { ...shared, dht, local });
  const events: HybridEvent[] = [];
  store.onChange((event) => void events.push(event));
  await dht.start();
  await store.start();
  const written: string[] = [];
  const put = (text: string) => {
    written.push(text);
    const { suffix, value } = content(text);
    return store.put('c', suffix, value);
  };
  const recoveries: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const restore = others.flatMap((other) =>
      TYPES.map((type) => overrideHandler(other, type, () => new Promise(() => {}))),
    );
    while (!store.hasFallenBack) {
      const outcomes = await Promise.all([0, 1, 2, 3].map((i) => put(`${round} ${i}`)));
      for (const { ack, holders } of outcomes) expect({ ack, holders }).toMatchObject(LOCAL(self));
    }
    expect(await put(`${round} fallen`)).toEqual({ ack: 'local', holders: [self], pending: 2 });
    expect(store.health).toMatchObject({ backend: 'hybrid', status: 'degraded' });
    await new Promise((resolve) => setTimeout(resolve, 700 * round));
    for (const back of restore) back();
    const healthy = steadyClock.now();
    await until(() => !store.hasFallenBack);
    recoveries.push(steadyClock.now() - healthy);
    await until(() => dht.belowQuorum === 0);
    expect((await put(`${round} well`)).ack).toBe('quorum');
  }
  for (const text of new Set(written)) {
    const { suffix, value } = content(text);
    for (const other of others) {
      await until(async () => (await onDisk(other, RULES.key('c', suffix))) !== undefined);
      expect(await onDisk(other, RULES.key('c', suffix))).toEqual(value);
    }
  }
  const fallbacks = events.flatMap((event) => (event.type === 'fallback' ? [event.ms] : []));
  const formatMs = (ms: readonly number[]) => ms.map((one) => Math.round(one)).join(', ');
  console.log(`fallback ${formatMs(fallbacks)} ms; recovery ${formatMs(recoveries)} ms`);
  expect(fallbacks).toHaveLength(ROUNDS);
  expect(store.counts()).toMatchObject({ fallbacks: ROUNDS, recoveries: ROUNDS });
  expect(events.filter(({ type }) => type === 'dead_letter')).toEqual([]);
  await store.close();
});

const LOCAL = (self: string) => ({ ack: 'local', holders: [self] });
