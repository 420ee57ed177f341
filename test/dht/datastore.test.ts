/** The validating datastore, on a real LevelDB. */

import { Libp2pRecord } from '@libp2p/record';
import type { Batch, Key } from 'interface-datastore';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { Counters } from '../../src/dht/counters.ts';
import { probeValue } from '../../src/dht/probe.ts';
import { datastoreKey } from '../../src/dht/rules.ts';
import { entryOf } from '../../src/dht/storage/record-index.ts';
import {
  type DatastoreDeps,
  type DatastoreOptions,
  ValidatingDatastore,
} from '../../src/dht/storage/validating-datastore.ts';
import { reserveWith } from '../support/small-disk.ts';
import { quietLogger, type TestClock, testClock } from '../support/world.ts';
import { content, openDisk, RULES, seqOf, sequence } from './support.ts';

const asKey = (text: string): Key => ({ toString: () => text }) as Key;
const at = (key: Uint8Array): Key => asKey(datastoreKey('/dht', key));
const packed = (key: Uint8Array, value: Uint8Array): Uint8Array =>
  new Libp2pRecord(key, value, new Date(0)).serialize();

let disk: Awaited<ReturnType<typeof openDisk>>;
let clock: TestClock;
let counters: Counters;
let datastore: ValidatingDatastore;
const reopen = (
  options: DatastoreOptions = {},
  more: Pick<DatastoreDeps, 'unpublished' | 'elsewhere' | 'reserve'> = {},
): void => {
  counters = new Counters();
  const deps = {
    rules: RULES,
    clock,
    log: quietLogger,
    counters,
    ...more,
  };
  datastore = new ValidatingDatastore(disk.store.db, options, deps);
};
/** Writes as kad-dht's PUT_VALUE handler does. */
const put = (key: Uint8Array, value: Uint8Array) => datastore.put(at(key), packed(key, value));
const held = async (key: Uint8Array): Promise<number | undefined> => {
  const value = await datastore.load(key);
  return value && seqOf(value);
};

beforeEach(async () => {
  disk = await openDisk();
  clock = testClock();
  reopen();
});
afterEach(() => disk.remove());

describe('the validating datastore', () => {
  const key = RULES.key('n', 'x');

  it('serves values from another store to peers without duplicating them', async () => {
    const value = sequence('x', 7);
    reopen({}, { elsewhere: async ({ suffix }) => (suffix === 'x' ? value : undefined) });
    const record = Libp2pRecord.deserialize(await datastore.get(at(key)));
    expect([record.value, await held(key)]).toEqual([value, 7]);
    expect([await datastore.isStored(key), await datastore.records()]).toEqual([false, 0]);
    await expect(datastore.get(at(RULES.key('n', 'y')))).rejects.toMatchObject({
      name: 'NotFoundError',
    });
  });

  it('declines the records of peers on a nearly full disk, but not its own', async () => {
    const reserve = reserveWith(async () => 50 * 2 ** 20);
    await reserve.refresh();
    reopen({}, { reserve });
    const sent = datastore.sentBy('peer' as PeerId, () => put(key, sequence('x', 1)));
    await expect(sent).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(await held(key)).toBeUndefined();
    await put(key, sequence('x', 1));
    expect(await held(key)).toBe(1);
  });

  it.each([false, true])('counts a retried write once (applied: %s)', async (isApplied) => {
    const { db } = disk.store;
    for (const method of ['put', 'del'] as const) {
      const original = db[method] as (...args: unknown[]) => Promise<void>;
      vi.spyOn(db, method).mockImplementationOnce(async (...args: unknown[]) => {
        if (isApplied) await original(...args);
        throw new Error('EIO');
      });
    }
    const onStored = vi.fn();
    datastore.onStored(onStored);
    await expect(put(key, sequence('x', 1))).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await put(key, sequence('x', 1));
    expect([await datastore.records(), onStored.mock.calls.length]).toEqual([1, 1]);
    await expect(datastore.drop(key)).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await datastore.drop(key);
    expect([await datastore.usedBytes(), (await datastore.index()).size]).toEqual([0, 0]);
  });

  it('repeats a startup scan that failed', async () => {
    await put(key, sequence('x', 1));
    vi.spyOn(disk.store.db, 'iterator').mockImplementationOnce(() => {
      throw new Error('EMFILE');
    });
    reopen();
    await expect(datastore.records()).rejects.toThrow('EMFILE');
    expect(await datastore.records()).toBe(1);
  });

  it('never lets an older value replace a newer one (A1)', async () => {
    await put(key, sequence('x', 10));
    await put(key, sequence('x', 5));
    expect(await held(key)).toBe(10);
    expect(counters.get('absorbed')).toBe(1);
    await put(key, sequence('x', 11));
    expect(await held(key)).toBe(11);
  });

  it('stores the merged value, not the received one', async () => {
    const set = RULES.key('u', 's');
    await put(set, Uint8Array.of(1, 3));
    await put(set, Uint8Array.of(2, 3));
    expect(await datastore.load(set)).toEqual(Uint8Array.of(1, 2, 3));
  });

  it('keeps the stored value if the union would be too large', async () => {
    const set = RULES.key('u', 's');
    await put(set, Uint8Array.of(1, 2, 3, 4, 5));
    await expect(put(set, Uint8Array.of(6, 7, 8, 9))).rejects.toThrow('limit 8)');
    expect(await datastore.load(set)).toEqual(Uint8Array.of(1, 2, 3, 4, 5));
    expect(counters.get('refused.size')).toBe(1);
  });

  it('loses none of 40 concurrent writes to one key', async () => {
    const set = RULES.key('u', 's');
    const bytes = Array.from({ length: 40 }, (_, i) => 1 + (i % 8));
    await Promise.all(bytes.map((byte) => put(set, Uint8Array.of(byte))));
    expect(await datastore.load(set)).toEqual(Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8));
  });

  it('serves unpublished values without storing them', async () => {
    const set = RULES.key('u', 's');
    const waits = new Map([['u/s', Uint8Array.of(2, 3)]]);
    reopen(
      {},
      {
        unpublished: ({ namespace, suffix }) => waits.get(`${namespace.name}/${suffix}`),
      },
    );
    const served = async () => Libp2pRecord.deserialize(await datastore.get(at(set))).value;
    expect(await datastore.load(set)).toEqual(Uint8Array.of(2, 3));
    expect(await served()).toEqual(Uint8Array.of(2, 3));
    expect(await datastore.isStored(set)).toBe(false);
    await put(set, Uint8Array.of(1));
    expect(await datastore.load(set)).toEqual(Uint8Array.of(1, 2, 3));
    expect(await served()).toEqual(Uint8Array.of(1, 2, 3));
    waits.clear();
    expect(await datastore.load(set)).toEqual(Uint8Array.of(1));
    expect(await datastore.isStored(set)).toBe(true);
    expect(await datastore.load(key)).toBeUndefined();
    // A peer can request any key.
    for (const foreign of ['/pk/abc', '/other/x', 'rubbish']) {
      await expect(datastore.get(at(utf8Bytes(foreign)))).rejects.toMatchObject({
        name: 'NotFoundError',
      });
    }
  });

  it('requires the key inside the record to match the datastore key', async () => {
    const other = RULES.key('n', 'y');
    await expect(datastore.put(at(other), packed(key, sequence('x', 1)))).rejects.toThrow(
      'does not match its datastore key',
    );
    expect(await datastore.load(other)).toBeUndefined();
    expect(await datastore.load(key)).toBeUndefined();
    expect(counters.get('refused.key')).toBe(1);
  });

  it.each([
    ['a key with one slash', 'ucxl', 'refused.key'],
    ['a foreign namespace', '/nope/x', 'refused.namespace'],
    ['an unknown namespace', '/ucxl/zz/x', 'refused.namespace'],
    ['a public key', '/pk/x', 'refused.namespace'],
  ] as const)('rejects %s', async (_what, text, counter) => {
    const foreign = utf8Bytes(text);
    await expect(put(foreign, sequence('x', 1))).rejects.toThrow();
    expect(await disk.store.db.get(datastoreKey('/dht', foreign))).toBeUndefined();
    expect(counters.get(counter)).toBe(1);
  });

  it("rejects another key's value, an oversized value and a malformed record", async () => {
    await expect(put(key, sequence('y', 1))).rejects.toThrow('bound');
    await expect(put(key, new Uint8Array(1_000_000))).rejects.toThrow('limit 200)');
    await expect(datastore.put(at(key), Uint8Array.of(255, 255, 255))).rejects.toThrow('malformed');
    expect(
      [...'key size invalid'.split(' ')].map((n) => counters.get(`refused.${n}` as never)),
    ).toEqual([1, 1, 1]);
    expect(await datastore.load(key)).toBeUndefined();
  });

  it('cannot be bypassed with a batch', async () => {
    const batch: Batch = datastore.batch();
    expect(() => batch.put(at(key), packed(key, sequence('x', 1)))).toThrow('batch writes');
    batch.put(asKey('/peers/x'), Uint8Array.of(1));
    await batch.commit();
    expect([...(await datastore.get(asKey('/peers/x')))]).toEqual([1]);
  });

  it('replaces a corrupt replica and does not serve it', async () => {
    await disk.store.db.put(datastoreKey('/dht', key), packed(key, sequence('y', 99)));
    await put(key, sequence('x', 1));
    expect(await held(key)).toBe(1);
    expect(counters.get('localCorrupt')).toBe(1);
    await disk.store.db.put(datastoreKey('/dht', key), Uint8Array.of(255, 255));
    await expect(datastore.get(at(key))).rejects.toMatchObject({ name: 'NotFoundError' });
  });
});

describe('the quota', () => {
  it('rejects what does not fit, counts stored records, and frees dropped ones', async () => {
    reopen({ maxBytes: 400 });
    const stored: Uint8Array[] = [];
    for (let i = 0; i < 10; i++) {
      const key = RULES.key('n', `key${i}`);
      await put(key, sequence(`key${i}`, 1)).then(
        () => stored.push(key),
        () => {},
      );
    }
    expect(stored.length).toBeGreaterThan(2);
    expect(stored.length).toBeLessThan(10);
    expect(counters.get('refused.quota')).toBe(10 - stored.length);
    expect(await datastore.usedBytes()).toBeLessThanOrEqual(400);

    // A full store still accepts a newer value of the same size, and its usage survives a restart.
    await put(stored[0]!, sequence('key0', 2));
    const before = await datastore.usedBytes();
    reopen({ maxBytes: 400 });
    expect(await datastore.usedBytes()).toBe(before);

    await Promise.all(stored.map((key) => datastore.drop(key)));
    expect(await datastore.usedBytes()).toBe(0);
  });

  it('is not exceeded by concurrent writes', async () => {
    reopen({ maxBytes: 400 });
    const writes = Array.from({ length: 30 }, (_, i) =>
      put(RULES.key('n', `key${i}`), sequence(`key${i}`, 1)),
    );
    await Promise.allSettled(writes);
    expect(await datastore.usedBytes()).toBeLessThanOrEqual(400);
    let bytes = 0;
    for await (const [at, raw] of disk.store.db.iterator()) {
      if (at.startsWith('/dht/')) bytes += raw.length;
    }
    expect(bytes).toBe(await datastore.usedBytes());
  });

  it('limits provider records by number and size, but not the peer store', async () => {
    reopen({ maxProviders: 2 });
    const provider = (name: string) => asKey(`/dht/provider/cid/${name}`);
    await datastore.put(provider('a'), Uint8Array.of(1));
    await datastore.put(provider('b'), Uint8Array.of(1));
    await datastore.put(provider('a'), Uint8Array.of(2));
    await expect(datastore.put(provider('c'), Uint8Array.of(1))).rejects.toThrow('provider');
    await datastore.delete(provider('b'));
    await datastore.put(provider('c'), Uint8Array.of(1));
    await expect(datastore.put(provider('a'), new Uint8Array(17))).rejects.toThrow('provider');
    reopen({ maxProviders: 2 });
    await expect(datastore.put(provider('d'), Uint8Array.of(1))).rejects.toThrow('provider');
    expect(counters.get('providerRefused')).toBe(1);
    await datastore.put(asKey('/peers/x'), new Uint8Array(5_000));
  });
});

describe('expiry', () => {
  const owner = (i: number): string =>
    `12D3KooW${String(i).padStart(44, '1').replaceAll('0', 'A')}`;
  const probe = (i: number): Uint8Array => RULES.key('probe', owner(i));
  const value = probeValue(1, new Uint8Array(16));

  it('never removes an immutable record, because every read refreshes its timestamp', async () => {
    const { suffix, value: body } = content('old');
    const key = RULES.key('c', suffix);
    await put(key, body);
    clock.advance(7 * 24 * 3_600_000);
    const record = Libp2pRecord.deserialize(await datastore.get(at(key)));
    expect(record.timeReceived.getTime()).toBe(clock.wallMs());
    expect(record.value).toEqual(body);
  });

  it('removes a probe after 60 s on the monotonic clock', async () => {
    await put(probe(1), value);
    clock.advance(59_999);
    expect(await datastore.load(probe(1))).toEqual(value);
    clock.advance(1);
    expect(await datastore.load(probe(1))).toBeUndefined();
    await expect(datastore.get(at(probe(1)))).rejects.toMatchObject({ name: 'NotFoundError' });
    expect(await datastore.usedBytes()).toBe(0);
  });

  it('removes probes at a restart', async () => {
    await put(probe(1), value);
    reopen();
    expect(await datastore.usedBytes()).toBe(0);
    expect(await datastore.load(probe(1))).toBeUndefined();
  });

  it('limits the number of probes, even with invented peer ids', async () => {
    reopen({ maxExpiring: 3 });
    for (const i of [1, 2, 3]) await put(probe(i), value);
    await expect(put(probe(4), value)).rejects.toThrow('too many probe records');
    clock.advance(60_000);
    await put(probe(4), value);
    expect(await datastore.load(probe(4))).toEqual(value);
  });

  it('indexes the current value of each non-expiring record, also after a restart', async () => {
    const keys = Array.from({ length: 7 }, (_, i) => RULES.key('n', `k${i}`));
    for (const seq of [1, 2])
      for (const [i, key] of keys.entries()) await put(key, sequence(`k${i}`, seq));
    await put(probe(1), value);
    await datastore.drop(keys[6]!);
    const current = keys.slice(0, 6).map((key, i) => entryOf(key, sequence(`k${i}`, 2)));
    for (const restart of [false, true]) {
      if (restart) reopen({});
      const index = await datastore.index();
      expect(index.size).toBe(6);
      expect(current.filter((entry) => !index.has(entry))).toEqual([]);
    }
  });
});
