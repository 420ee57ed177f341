/** Tests what a DHT record store accepts when it is full, and which signature results it evicts. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { contentCid } from '../../src/base/codec.ts';
import type { Signer } from '../../src/base/ports.ts';
import type {
  DatastoreOptions,
  ValidatingDatastore,
} from '../../src/dht/storage/validating-datastore.ts';
import { series } from '../../src/ucxl/address.ts';
import { membershipAddress } from '../../src/ucxl/protocol-addresses.ts';
import type { RecordRules } from '../../src/ucxl/records.ts';
import { openDisk } from '../dht/support.ts';
import {
  recordRules,
  resultOf,
  type Storable,
  storable,
  validatingStoreOn,
} from '../support/results.ts';
import { type TestClock, testClock, testSigner } from '../support/world.ts';
import { forever, keyEverywhere, TestCluster } from './service/cluster.ts';

let disk: Awaited<ReturnType<typeof openDisk>>;
let clock: TestClock;
let ada: Signer;
let kinds: RecordRules;
beforeEach(async () => {
  disk = await openDisk();
  clock = testClock();
  ada = await testSigner('ada');
  kinds = recordRules(ada.peerId);
});
afterEach(() => disk.remove());

const open = (options: DatastoreOptions) => validatingStoreOn(disk.store, kinds, clock, options);
const put = (guard: ValidatingDatastore, { key, value }: Storable) => guard.store(key, value);
const content = (guard: ValidatingDatastore, text: string): Promise<Uint8Array> => {
  const bytes = utf8Bytes(text);
  return guard.store(utf8Bytes(`/ucxl/m/${contentCid(bytes)}`), bytes);
};

/** Creates a key on three hosts and returns its certificate. */
async function certificate(): Promise<Storable> {
  const cluster = await TestCluster.start(3);
  try {
    const request = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
    await cluster.node(0).party.createKey(request, forever());
    await keyEverywhere(cluster);
    const [entry] = cluster.node(0).deps.keyring.list();
    const { address } = cluster.node(0).party.key('k');
    return storable(kinds, address, entry!.certificate);
  } finally {
    await cluster.stop();
  }
}

describe('a full record store', () => {
  it('still accepts certificates and roster entries', async () => {
    const { guard } = open({ maxRecords: 5 });
    for (let i = 0; i < 5; i++) await content(guard, `${i}`);
    await expect(content(guard, 'one more')).rejects.toThrow('record store has reached its limit');
    const entry = storable(kinds, series(membershipAddress('lab', 7)), utf8Bytes('entry'));
    for (const record of [await certificate(), entry]) {
      await put(guard, record);
      expect(await guard.load(record.key)).toEqual(record.value);
    }
    // They do not count against the record limit, even after a restart.
    const again = open({ maxRecords: 6 }).guard;
    expect(await again.records()).toBe(7);
    await content(again, 'one more');
    await expect(content(again, 'and another')).rejects.toThrow(
      'record store has reached its limit',
    );
  });

  it('accepts new results and evicts the oldest ones', async () => {
    const results = Array.from({ length: 110 }, (_, i) => resultOf(kinds, ada, `${i}`));
    const before = open({}).guard;
    for (const result of results.slice(0, 100)) {
      clock.advance(1_000);
      await put(before, result);
    }
    // The reopened store has room for 4 more records.
    const { guard, counters } = open({ maxRecords: 104 });
    for (const result of results.slice(100)) await put(guard, result);
    const has = await Promise.all(results.map(({ key }) => guard.isStored(key)));
    expect(has.slice(100)).not.toContain(false);
    // A tenth of the results are evicted when the store runs low on space.
    const gone = has.indexOf(true);
    expect(gone).toBe(11);
    expect(has.slice(gone)).not.toContain(false);
    expect([counters.get('evicted'), counters.get('quotaTotal')]).toEqual([gone, 0]);
  });

  it('evicts results from the writer that has the most', async () => {
    const ben = await testSigner('ben');
    const { guard } = open({ maxRecords: 60 });
    const few = Array.from({ length: 10 }, (_, i) => resultOf(kinds, ben, `b${i}`));
    for (const result of few) await put(guard, result);
    clock.advance(60_000);
    for (let i = 0; i < 200; i++) await put(guard, resultOf(kinds, ada, `${i}`));
    for (const { key } of few) expect(await guard.isStored(key)).toBe(true);
    expect(await guard.records()).toBeLessThanOrEqual(60);
  });

  it('evicts results to make room for content until none are left', async () => {
    const { guard } = open({ maxRecords: 20 });
    for (let i = 0; i < 20; i++) await put(guard, resultOf(kinds, ada, `${i}`));
    for (let i = 0; i < 20; i++) await content(guard, `${i}`);
    await expect(content(guard, 'one more')).rejects.toThrow(
      'record store has reached its limit of 20 records',
    );
  });

  it('rejects an old replica of an evicted result but accepts a new result', async () => {
    const { guard } = open({ maxRecords: 50 });
    const first = resultOf(kinds, ada, 'first');
    await put(guard, first);
    for (let i = 0; i < 60; i++) {
      clock.advance(1_000);
      await put(guard, resultOf(kinds, ada, `${i}`));
    }
    expect(await guard.isStored(first.key)).toBe(false);
    const copy = (ageMs: number) => guard.sentBy(ada.peerId, () => put(guard, first), ageMs);
    await expect(copy(60_000)).rejects.toThrow('older than');
    await copy(0);
    expect(await guard.isStored(first.key)).toBe(true);
  });

  it('excludes results older than a day from anti-entropy when it is nearly full', async () => {
    const kept = Array.from({ length: 8 }, (_, i) => resultOf(kinds, ada, `${i}`));
    const { guard } = open({ maxRecords: 10 });
    for (const result of kept.slice(0, 6)) await put(guard, result);
    clock.advance(25 * 3_600_000);
    const excluded = () => Promise.all(kept.map(({ key }) => guard.isAboutToBeEvicted(key)));
    expect(await excluded()).not.toContain(true);
    for (const result of kept.slice(6)) await put(guard, result);
    expect(await excluded()).toEqual(kept.map((_, i) => i < 6));
  });
});
