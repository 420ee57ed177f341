/** Per-writer quotas of the record store. */

import { Libp2pRecord } from '@libp2p/record';
import * as fc from 'fast-check';
import type { Key } from 'interface-datastore';
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { Counters } from '../../src/dht/counters.ts';
import { createRules, datastoreKey } from '../../src/dht/rules.ts';
import { ProviderLimit } from '../../src/dht/storage/provider-records.ts';
import { Quota } from '../../src/dht/storage/quota.ts';
import { ValidatingDatastore } from '../../src/dht/storage/validating-datastore.ts';
import type { Namespace } from '../../src/dht/store.ts';
import { quietLogger, testClock } from '../support/world.ts';
import { openDisk } from './support.ts';

const one = (writer: string, bytes: number) => ({ writers: [writer], bytes, records: 1 as const });

/**
 * Writes until the quota rejects a write.
 * @returns the number of bytes accepted.
 */
function flood(quota: Quota, writer: string, bytes: number): number {
  for (let taken = 0; ; taken += bytes) {
    try {
      quota.reserve(one(writer, bytes));
    } catch {
      return taken;
    }
  }
}

describe("a writer's quota", () => {
  it('equals the free space, so successive floods get a half, a quarter and an eighth', () => {
    const quota = new Quota({ maxBytes: 1_000, maxRecords: 1_000 });
    expect(flood(quota, 'a', 1)).toBe(500);
    expect(flood(quota, 'b', 1)).toBe(250);
    expect(flood(quota, 'c', 1)).toBe(125);
    // A flooding writer gains nothing by trying again later.
    expect(flood(quota, 'a', 1)).toBe(0);
    expect(() => quota.reserve(one('a', 1))).toThrow(
      'record quota exceeded for a (500 bytes used, 124 free)',
    );
  });

  it('limits records as well as bytes, and the error names the limit', () => {
    const quota = new Quota({ maxBytes: 1_000_000, maxRecords: 10 });
    for (let i = 0; i < 5; i++) quota.reserve(one('a', 1));
    const details = (work: () => unknown): unknown => {
      try {
        return work();
      } catch (thrown) {
        return (thrown as { details: unknown }).details;
      }
    };
    const of = (quotaName: string) => ({ refusal: 'quota', quota: quotaName });
    expect(details(() => quota.reserve(one('a', 1)))).toEqual(of('writerRecords'));
    expect(details(() => quota.reserve(one('b', 999_000)))).toEqual(of('writerBytes'));
    expect(details(() => quota.reserve(one('b', 9_999_000)))).toEqual(of('totalBytes'));
    // This node itself is limited only by the total.
    for (let i = 0; i < 5; i++) quota.reserve({ writers: [], bytes: 1, records: 1 });
    expect(details(() => quota.reserve(one('c', 1)))).toEqual(of('totalRecords'));
    quota.reserve({ writers: ['a'], bytes: 0, records: 0 });
  });

  it('charges a record with several writers to those that are within quota', () => {
    const quota = new Quota({ maxBytes: 1_000, maxRecords: 1_000 });
    flood(quota, 'a', 1);
    quota.reserve({ writers: ['a', 'b'], bytes: 10, records: 0 });
    expect(quota.usageOf('a').bytes).toBe(500);
    expect(quota.usageOf('b').bytes).toBe(10);
  });

  it('always leaves space for another writer', async () => {
    const write = fc.record({ writer: fc.constantFrom('a', 'b', 'c'), bytes: fc.nat({ max: 90 }) });
    await fc.assert(
      fc.property(fc.array(write, { maxLength: 200 }), (writes) => {
        const quota = new Quota({ maxBytes: 1_000, maxRecords: 1_000 });
        const undo: (() => void)[] = [];
        for (const { writer, bytes } of writes) {
          try {
            undo.push(quota.reserve(one(writer, bytes)));
          } catch {
            // Rejections are expected.
          }
        }
        // Three writers that take all they can leave an eighth free.
        expect(quota.bytes).toBeLessThanOrEqual(875);
        expect(() => quota.reserve(one('d', 62))).not.toThrow();
        for (const back of undo) back();
        expect(quota.bytes).toBe(62);
        expect(quota.usageOf('a')).toEqual({ bytes: 0, records: 0 });
      }),
    );
  });
});

describe('the validating datastore', () => {
  const A = 'peer a' as PeerId;
  const B = 'peer b' as PeerId;
  /** Values have 50 bytes, and the first byte names the writer. */
  const signed: Namespace = {
    name: 's',
    maxBytes: 50,
    validate: () => {},
    merge: (_suffix, a) => a,
    writers: (_suffix, value) => [value[0] === 1 ? A : B],
  };
  const plain: Namespace = { ...signed, name: 'p', writers: () => [] };
  const rules = createRules([signed, plain]);
  const value = (author: number): Uint8Array => new Uint8Array(50).fill(author);

  async function setup(maxBytes: number) {
    const disk = await openDisk();
    const counters = new Counters();
    const deps = { rules, clock: testClock(), log: quietLogger, counters };
    const datastore = new ValidatingDatastore(disk.store.db, { maxBytes }, deps);
    /** Writes as kad-dht's handler does on behalf of a peer. */
    const put = async (from: PeerId, namespace: string, name: string, author: number) => {
      const key = rules.key(namespace, name);
      const at = { toString: () => datastoreKey('/dht', key) } as Key;
      const raw = new Libp2pRecord(key, value(author), new Date(0)).serialize();
      await datastore.sentBy(from, () => datastore.put(at, raw));
    };
    const many = async (from: PeerId, namespace: string, name: string, author: number) => {
      const writes = Array.from({ length: 60 }, (_, i) =>
        put(from, namespace, `${name}${i}`, author),
      );
      return (await Promise.allSettled(writes)).filter((w) => w.status === 'fulfilled').length;
    };
    return { disk, counters, datastore, put, many };
  }

  it("charges the record's writer, not its sender", async () => {
    const { disk, counters, datastore, put, many } = await setup(4_000);
    const taken = await many(B, 's', 'flood', 1);
    expect(taken).toBeLessThan(60);
    expect(await datastore.usedBytes()).toBeLessThanOrEqual(2_000);
    expect(counters.get('quotaWriter')).toBe(60 - taken);
    expect(counters.get('refused.quota')).toBe(60 - taken);
    await expect(put(B, 's', 'more', 1)).rejects.toMatchObject({
      details: { refusal: 'quota', quota: 'writerBytes' },
    });
    // The peer that relayed the flood can still write its own records.
    await put(B, 's', 'own', 2);
    expect(await datastore.load(rules.key('s', 'own'))).toEqual(value(2));
    await disk.remove();
  });

  it('charges the sender if a record names no writer', async () => {
    const { disk, datastore, put, many } = await setup(4_000);
    expect(await many(A, 'p', 'flood', 0)).toBeLessThan(60);
    expect(await datastore.usedBytes()).toBeLessThanOrEqual(2_000);
    await put(B, 'p', 'honest', 0);
    // This node's own replicas are limited only by the total.
    await datastore.store(rules.key('p', 'own'), value(0));
    await disk.remove();
  });

  it('does not charge a member for the unsigned records that it replicates', async () => {
    const { disk, datastore, put } = await setup(4_000);
    const replicate = (from: PeerId, n: number) =>
      datastore.sentBy(from, () => datastore.store(rules.key('p', `${n}`), value(0)), 60_000);
    // Several relaying members together get no more space than one.
    const relays = [A, B, 'peer c' as PeerId];
    await Promise.allSettled(
      Array.from({ length: 90 }, (_, n) => replicate(relays[n % 3] ?? A, n)),
    );
    expect(await datastore.usedBytes()).toBeLessThanOrEqual(2_000);
    await put(A, 'p', 'own', 0);
    await disk.remove();
  });

  it.each(['s', 'p'])(
    'remembers across a restart which writers are over quota (%s)',
    async (namespace) => {
      const { disk, put } = await setup(4_000);
      await expect(async () => {
        for (let n = 0; n < 60; n++) await put(A, namespace, `${n}`, 1);
      }).rejects.toThrow('record quota exceeded for peer a');
      const deps = { rules, clock: testClock(), log: quietLogger, counters: new Counters() };
      const again = new ValidatingDatastore(disk.store.db, { maxBytes: 4_000 }, deps);
      expect(await again.usedBytes()).toBeGreaterThan(1_500);
      const store = (from: PeerId, author: number) =>
        again.sentBy(from, () =>
          again.store(rules.key(namespace, `after${author}`), value(author)),
        );
      await expect(store(A, 1)).rejects.toThrow('record quota exceeded for peer a');
      await store(B, 2);
      await disk.remove();
    },
  );
});

it('one member gets half of the slots for provider records', () => {
  const limit = new ProviderLimit(8);
  const admit = (peer: string, n: number) =>
    limit.admit(`/dht/provider/cid${n}/${peer}`, Uint8Array.of(1));
  for (let n = 0; n < 4; n++) admit('flooder', n);
  expect(() => admit('flooder', 4)).toThrow('provider record');
  limit.removed('/dht/provider/cid0/flooder');
  admit('flooder', 4);
  admit('other', 0);
});

describe('traces in a full store', () => {
  const writer = '12D3KooWGRUVhyVkWDDVn2SvXWWJLSvMVU6LWpyTWdkF1GdxWxSR' as PeerId;
  const plain = {
    maxBytes: 1_000,
    validate: () => {},
    merge: (_suffix: string, a: Uint8Array) => a,
  };
  const writers = (): readonly PeerId[] => [writer];
  const results: Namespace = { ...plain, name: 'c', writers, isEvictable: true };
  const traces: Namespace = { ...results, name: 't', isCharged: true };
  const rules = createRules([results, traces]);
  const open = async (maxRecords: number) => {
    const disk = await openDisk();
    const deps = { rules, clock: testClock(), log: quietLogger, counters: new Counters() };
    return { disk, datastore: new ValidatingDatastore(disk.store.db, { maxRecords }, deps) };
  };

  it("outlive the same writer's far more numerous results", async () => {
    const { disk, datastore } = await open(100);
    const put = (name: string, i: number) =>
      datastore.store(rules.key(name, `${i}`), new Uint8Array(9));
    for (let i = 0; i < 5; i++) await put('t', i);
    for (let i = 0; i < 300; i++) await put('c', i);
    const kept = await Promise.all(
      Array.from({ length: 5 }, (_, i) => datastore.isStored(rules.key('t', `${i}`))),
    );
    expect(kept).not.toContain(false);
    expect(await datastore.isStored(rules.key('c', '0'))).toBe(false);
    await disk.remove();
  });

  it('from one writer take at most half of the space, and evicted ones are credited back', async () => {
    const { disk, datastore } = await open(100);
    const put = (i: number) => datastore.store(rules.key('t', `${i}`), new Uint8Array(9));
    let stored = 0;
    while (stored < 100) {
      const fits = await put(stored).then(
        () => true,
        () => false,
      );
      if (!fits) break;
      stored++;
    }
    expect(stored).toBe(50);
    await datastore.drop(rules.key('t', '0'));
    await put(1_000);
    await expect(put(1_001)).rejects.toThrow('record quota exceeded');
    await disk.remove();
  });
});
