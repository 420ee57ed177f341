/** Dropping history: what is kept, what a returning host fetches, and the way back from a full store. */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import { Resolver } from '../../../src/ucxl/resolver.ts';
import { Compactor } from '../../../src/ucxl/versions/erase/compactor.ts';
import { Expiry } from '../../../src/ucxl/versions/erase/expiry.ts';
import type { Floor } from '../../../src/ucxl/versions/store/floor.ts';
import { signVersion } from '../../../src/ucxl/versions/store/version.ts';
import { decodeFeedPage, encodeFeedPage, TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import type { VersionPutOptions } from '../../../src/ucxl/versions/versions.ts';
import { DELETION } from '../../../src/ucxl/versions/writer.ts';
import { quietLogger as log } from '../../support/world.ts';
import { errorOf, MemoryStore, rules } from '../support.ts';
import {
  CLUSTER,
  numbersOn,
  PAGE,
  putText,
  type TestHost,
  TestLan,
  versionsOf,
} from './support.ts';

const QUORUM = { require: 'quorum' } as const;
const OTHER = PAGE.replace('page', 'other');
const pinOf = (text: string): string => contentPin(utf8Bytes(text));
const requestOf = (n: number): string => n.toString(16).padStart(32, '0');
const countRows = async (kv: KeyValue): Promise<number> =>
  (await Array.fromAsync(kv.entries())).filter(([key]) => !key.startsWith('s/')).length;
const headsOn = async ({ store }: TestHost) =>
  (await store.topHeads(PAGE, 9)).map(({ seq }) => seq);

async function cluster(options = {}) {
  const lan = new TestLan();
  const [a, b, c] = [
    await lan.add('a', options),
    await lan.add('b', options),
    await lan.add('c', options),
  ];
  await lan.syncAll();
  const isolate = (host?: TestHost): void => {
    lan.cut = (from, to) => [from, to].some((peer) => peer === host?.signer.peerId);
  };
  const settle = async (): Promise<void> => {
    for (let round = 0; round < 2; round++) {
      await lan.syncAll();
      for (const { compactor } of lan.hosts) await compactor.flush();
    }
  };
  /** The operations of a host, as the API calls them. */
  const api = (host: TestHost) => {
    const versions = versionsOf(lan, host);
    const deps = { store: new MemoryStore(), self: host.signer.peerId, clock: lan.clock };
    const resolver = new Resolver({}, { ...deps, versions, rules, log });
    return {
      versions,
      put: (text: string, options: VersionPutOptions = {}, at = PAGE) =>
        versions.put(resolver, at, utf8Bytes(text), { ...QUORUM, ...options }),
      remove: (at: string) => versions.remove(resolver, at, QUORUM),
      compact: (keep: number | 'all') =>
        versions.compact(parseConcrete(PAGE), keep, { mayDrop: true }),
    };
  };
  return { lan, a, b, c, isolate, settle, api };
}

async function write(hosts: readonly TestHost[], count: number, options = {}): Promise<void> {
  for (let n = 0; n < count; n++) {
    const host = hosts[n % hosts.length]!;
    const { end } = host.store;
    await putText(host, `${host.name} ${end}`, { ...QUORUM, request: requestOf(end), ...options });
  }
}

describe('keep', () => {
  it('is inherited by later writes, and the rows do not grow with the writes', async () => {
    const { lan, a, settle } = await cluster();
    await write([a], 1, { keep: 3 });
    await write(lan.hosts, 19);
    await settle();
    const rows = await countRows(a.kv);
    await write(lan.hosts, 180);
    await settle();
    for (const host of lan.hosts) {
      expect(await numbersOn(host)).toEqual([198, 199, 200]);
      expect(host.store.hash).toEqual(a.store.hash);
    }
    expect(await countRows(a.kv)).toBe(rows);
    const { store } = await lan.restart(a);
    expect([store.end, store.count, store.hash]).toEqual([200, 3, a.store.hash]);
  });

  it('hides dropped versions at once, and says that they were dropped', async () => {
    const { a, api } = await cluster();
    await write([a], 5, { keep: 2 });
    const { versions } = api(a);
    const history = await versions.history(parseConcrete(PAGE), 10);
    expect(history.map(({ version }) => version.seq)).toEqual([4, 5]);
    const read = (selector: string) =>
      errorOf(() => versions.find(parseConcrete(PAGE.replace('/page', `/${selector}/page`))));
    for (const selector of ['*~3', '*@20000101T000000Z'])
      expect(await read(selector)).toMatchObject({
        code: 'GONE',
        details: { dropped: true, first: 4 },
      });
    expect((await read('*~6')).code).toBe('TEMPORAL_OUT_OF_RANGE');
  });

  it('keeps a content that another version has', async () => {
    const { a } = await cluster();
    await putText(a, 'shared', { at: OTHER });
    for (const text of ['shared', 'own', 'last']) await putText(a, text, { keep: 1 });
    await a.compactor.flush();
    const stored = ['shared', 'own', 'last'].map((text) => a.contents.has(pinOf(text)));
    expect(await Promise.all(stored)).toEqual([true, false, true]);
  });

  it('unpins large content that was stored only for versions, but not during an upload', async () => {
    const { lan, a } = await cluster();
    const [own, announced] = [pinOf('own'), pinOf('announced')];
    for (const pin of [own, announced, pinOf('last')])
      await a.writer.write(
        parseSeries(PAGE),
        { pin, size: 100_000, type: 'a/b' },
        { keep: 1, mayDrop: true },
      );
    await a.contents.setForVersions(own, true);
    const unpinned: string[] = [];
    for (const isStoring of [true, false]) {
      const unpin = async (pin: string) => void unpinned.push(pin);
      const large = { isWanted: () => true, unpin, isStoring: () => isStoring };
      await new Compactor({ ...a, large, log, clock: lan.clock, nextTurn: async () => {} }).flush();
      expect(unpinned).toEqual(isStoring ? [] : [own]);
    }
  });

  it('stores a pushed content whose version a read has fetched in the same commit', async () => {
    const { a, b, isolate } = await cluster();
    await putText(a, 'one', { ...QUORUM, keep: 5 });
    isolate(a);
    const { version } = await putText(a, 'two');
    const contents = new Map([[pinOf('two'), utf8Bytes('two')]]);
    const results = await Promise.all([
      b.store.add([version]),
      b.store.add([version], undefined, contents),
    ]);
    expect(results.flat()).toEqual([{ state: 'added' }, { state: 'known' }]);
    expect(await b.contents.has(pinOf('two'))).toBe(true);
  });

  it('deletes a shared content with the last of its dropped versions', async () => {
    const { lan, a, api } = await cluster();
    const writeAndWait = async (texts: readonly string[]) => {
      for (const text of texts) await api(a).put(text, { keep: 1, mayDrop: true });
      await a.compactor.hurry();
      lan.clock.advance(40_000);
      await a.compactor.hurry();
      return a.contents.has(pinOf('on'));
    };
    expect(await writeAndWait(['on', 'off'])).toBe(true);
    // The first version is deleted, but a read of the third may still be running.
    expect(await writeAndWait(['on', 'on', 'off'])).toBe(true);
    expect(await writeAndWait([])).toBe(false);
    expect(await Array.fromAsync(a.kv.entries(`R/${pinOf('on')}`))).toEqual([]);
  });

  it('is lowered for an existing history only with permission', async () => {
    const { a, api } = await cluster();
    const offline = () => api(a).put('one', { keep: 5, require: 'local' });
    expect((await errorOf(offline)).code).toBe('UNAUTHORISED');
    await api(a).put('one', { keep: 5 });
    await api(a).put('two', { keep: 6 });
    expect((await errorOf(() => api(a).put('three', { keep: 1 }))).code).toBe('UNAUTHORISED');
    expect((await api(a).put('three', { keep: 1, mayDrop: true })).version).toBe(3);
  });

  it('is refused while a member does not know floors', async () => {
    const { lan, a, c, api } = await cluster();
    lan.override(c, TOPICS.feed, (honest) => async (from, body) => {
      const { rule: _, ...page } = decodeFeedPage((await honest(from, body))!);
      return encodeFeedPage(page);
    });
    await lan.syncAll();
    const error = await errorOf(() => api(a).put('one', { keep: 5 }));
    expect([error.code, error.why]).toEqual(['BUSY', expect.stringContaining(c.signer.peerId)]);
  });

  it('goes on when such a member appears later, so that locks are still renewed', async () => {
    const { a, c, api } = await cluster();
    await api(a).put('one', { ttlMs: 5_000 });
    await a.exchange.rules.note(c.signer.peerId, undefined);
    expect((await api(a).put('two', { ttlMs: 5_000 })).version).toBe(2);
  });

  it('reports a flush that a snapshot has held back', async () => {
    const { a } = await cluster();
    await write([a], 2, { keep: 1 });
    {
      using _ = a.store.drops.hold();
      expect([await a.compactor.flush(), a.store.count]).toEqual([false, 2]);
    }
    expect([await a.compactor.flush(), a.store.count]).toEqual([true, 1]);
  });

  it('lets a voter confirm a version that it has already dropped for a successor', async () => {
    const { lan, a, b, c, isolate } = await cluster();
    isolate(c);
    // The successor's own push stays in transit.
    lan.override(a, TOPICS.push, () => () => new Promise(() => {}));
    lan.override(b, TOPICS.push, (honest) => async (from, body) => {
      const stored = Promise.withResolvers<void>();
      b.store.onAdded(({ seq }) => seq === 2 && stored.resolve());
      void putText(b, 'second', { ...QUORUM, ifVersion: 1 });
      await stored.promise;
      await b.compactor.flush();
      return honest(from, body);
    });
    const first = putText(a, 'first', { ...QUORUM, ifVersion: 0, keep: 1 });
    expect((await lan.runUntilSettled(first)).ack).toBe('quorum');
  });

  it('never answers a retry with CONFLICT if its version was dropped', async () => {
    const { lan, a, b, api } = await cluster();
    const first = () => api(b).put('one', { ifVersion: 0, keep: 1, request: requestOf(99) });
    await first();
    for (const ifVersion of [1, 2]) await api(a).put(`after ${ifVersion}`, { ifVersion });
    for (const { store } of lan.hosts) await (await store.drops.nextBatch(9)).commit();
    expect((await first()).version).toBe(1);
    await b.compactor.flush();
    expect(await errorOf(first)).toMatchObject({ code: 'GONE', details: { dropped: true } });
    const late = () => api(b).put('late', { ifVersion: 2, request: requestOf(98) });
    expect((await errorOf(late)).code).toBe('CONFLICT');
  });
});

describe('compact', () => {
  it('adds no version, and a new host copies only what is kept', async () => {
    const { lan, a, b, api, settle } = await cluster();
    await write([a, b], 700);
    expect(await api(a).compact(2)).toMatchObject({ version: 700, first: 699 });
    await settle();
    const d = await lan.add('d');
    await settle();
    expect([await numbersOn(d), d.store.end, d.store.hash]).toEqual([[699, 700], 3, a.store.hash]);
    await write([d], 1);
    await settle();
    for (const host of lan.hosts)
      expect([await numbersOn(host), host.store.count]).toEqual([[700, 701], 2]);
  });

  it('spares conflicting versions, and `all` ends the dropping', async () => {
    const { a, c, api, isolate, settle } = await cluster();
    await write([a], 1);
    isolate(c);
    await putText(c, 'offline');
    await write([a], 5);
    isolate();
    await settle();
    await api(a).compact(1);
    await api(a).compact('all');
    await settle();
    expect([await headsOn(c), await numbersOn(c)]).toEqual([
      [6, 2],
      [2, 6],
    ]);
    await write([c], 2);
    await settle();
    expect(await numbersOn(a)).toEqual([2, 6, 7, 8]);
  });

  it('leaves one record of a deleted address', async () => {
    const { lan, a, api, settle } = await cluster();
    await write([a], 3);
    await api(a).remove(PAGE);
    for (let n = 0; n < 2; n++)
      expect(await api(a).compact(1)).toMatchObject({ version: 5, first: 5 });
    await settle();
    for (const { store, contents } of lan.hosts)
      expect([store.count, contents.usage.bytes]).toEqual([1, 0]);
  });

  it('ignores the floor of an observer', async () => {
    const { lan, a, b, c, isolate, settle } = await cluster();
    await write([a], 3);
    isolate(b);
    await write([a], 3);
    lan.observers.add(c.signer.peerId);
    await c.writer.compact(PAGE, { keep: 1, mayDrop: true });
    await c.compactor.flush();
    isolate(a);
    await b.exchange.antiEntropy.sync(c.signer.peerId);
    await b.compactor.flush();
    expect(await numbersOn(b)).toEqual([1, 2, 3]);
    isolate();
    await settle();
    expect(await numbersOn(b)).toEqual([1, 2, 3, 4, 5, 6]);
  });

  it('covers versions that were stored without summaries', async () => {
    const lan = new TestLan();
    let a = await lan.add('a');
    await write([a], 300);
    await putText(a, 'a 1', { at: OTHER });
    for (const prefix of ['m/', 'R/', 'unindexed'])
      for (const [key] of await Array.fromAsync(a.kv.entries(prefix))) await a.kv.del(key);
    for (const key of ['x', 'x/1/pin', 'n/pin/1', 'z/r/pin/1'])
      await a.kv.put(key, new Uint8Array());
    a = await lan.restart(a);
    const compact = () => versionsOf(lan, a).compact(parseConcrete(PAGE), 1, { mayDrop: true });
    expect((await errorOf(compact)).code).toBe('BUSY');
    await a.compactor.flush();
    expect([a.store.count, await a.kv.get('x/1/pin')]).toEqual([301, undefined]);
    await compact();
    await a.compactor.flush();
    expect([await numbersOn(a), await a.contents.has(pinOf('a 1'))]).toEqual([[300], true]);
    expect(await a.contents.has(pinOf('a 2'))).toBe(false);
  });
});

describe('a faulty member', () => {
  const record = ({ signer }: TestHost, seq: number, marks: Floor['marks'], revision = 0) =>
    signVersion(signer, CLUSTER, {
      ...DELETION,
      at: PAGE,
      seq,
      parents: [],
      timeMs: 0,
      isCompaction: true,
      floor: { marks, keep: 0, revision },
    });

  it('cannot block an address with many compaction records', async () => {
    const { a, c, api } = await cluster();
    await write([a], 3);
    await a.store.add(Array.from({ length: 300 }, (_, n) => record(c, 3, [[`${n}`, 1, 0]])));
    expect(a.store.count).toBe(3 + 64);
    expect(await api(a).compact(1)).toMatchObject({ first: 3 });
    await a.compactor.flush();
    expect(await numbersOn(a)).toEqual([3]);
  });

  it('cannot drop versions that are written later', async () => {
    const { a, c } = await cluster();
    await write([a], 1);
    await a.store.add([record(c, 1e15, [['', 1e15 - 1, 9e15]])]);
    await write([a], 2);
    await a.compactor.flush();
    expect(await numbersOn(a)).toEqual([1, 2, 3]);
  });
});

describe('a host that returns', () => {
  async function returned(offline?: string) {
    const all = await cluster();
    const { a, b, c, isolate, settle } = all;
    await write([a, b, c], 3, { keep: 2 });
    isolate(c);
    if (offline !== undefined) await putText(c, offline);
    await write([a, b], 97);
    await settle();
    return all;
  }

  it('serves a quorum write at once, fetches only what is kept, and revives nothing', async () => {
    const { lan, a, b, c, isolate, settle } = await returned();
    isolate(b);
    const put = putText(c, 'next', { ...QUORUM, ifVersion: 100 });
    expect((await lan.runUntilSettled(put)).version.seq).toBe(101);
    expect([await headsOn(c), c.store.end]).toEqual([[101], 6]);
    isolate();
    await settle();
    for (const host of lan.hosts)
      expect([await numbersOn(host), host.store.hash]).toEqual([[100, 101], a.store.hash]);
  });

  it('passes on a version after a gap, although it never got the one with the floor', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    await write([a], 5, { keep: 2 });
    await a.compactor.flush();
    const kept = (await Array.fromAsync(a.store.feed(0))).slice(0, 1);
    const [b, c] = [await lan.add('b'), await lan.add('c')];
    for (const [from, to] of [
      [a, b],
      [b, c],
    ] as const) {
      to.store.noteGaps(await from.store.gapsOf(kept));
      expect(await to.store.add(kept)).toMatchObject([{ state: 'added' }]);
    }
  });

  it('passes on the floor of a branch, although its own branch has a higher one', async () => {
    const { lan, a, b, c } = await cluster();
    lan.cut = () => true;
    for (const text of ['1', '2'])
      await c.store.add([(await putText(a, text, { keep: 3 })).version]);
    for (const text of ['3', '4', '5', '6']) await putText(a, text);
    for (let n = 0; n < 9; n++) await putText(b, `other ${n}`, { keep: 1 });
    await a.compactor.flush();
    const kept = (await Array.fromAsync(a.store.feed(0))).slice(0, 1);
    for (const [from, to] of [
      [a, b],
      [b, c],
    ] as const) {
      to.store.noteGaps(await from.store.gapsOf(kept));
      await to.store.add(kept);
    }
    expect(await headsOn(c)).toEqual([4]);
  });

  it('gets a branch whose floor no head states, because it ends in a duplicate', async () => {
    const { lan, a, b, isolate } = await cluster();
    lan.cut = () => true;
    for (const text of ['1', '2', '3']) await putText(a, text, { keep: 2 });
    for (const text of ['one', 'two', 'three', 'four']) await putText(b, text);
    for (const host of [a, b]) await putText(host, 'retried', { request: requestOf(1) });
    await a.store.add(await Array.fromAsync(b.store.feed(0)));
    await a.compactor.flush();
    isolate();
    await lan.syncAll();
    expect(b.store.hash).toEqual(a.store.hash);
  });

  it('keeps its offline write as a conflict, on every host, until a write merges it', async () => {
    const { lan, a, isolate, settle } = await returned('offline');
    isolate();
    await settle();
    await lan.add('d');
    await settle();
    for (const host of lan.hosts) {
      expect([await headsOn(host), await numbersOn(host)]).toEqual([
        [100, 4],
        [4, 99, 100],
      ]);
      expect(await host.contents.has(pinOf('offline'))).toBe(true);
    }
    await write([a], 1);
    await settle();
    for (const host of lan.hosts) expect(await numbersOn(host)).toEqual([100, 101]);
  });

  it('drops no write of the others with the floor of its own offline writes', async () => {
    const { lan, a, c, isolate, settle } = await cluster();
    await write([a], 1, { keep: 1 });
    isolate(c);
    for (let n = 0; n < 20; n++) await putText(c, `offline ${n}`);
    await write([a], 1);
    await settle();
    isolate();
    await settle();
    for (const host of lan.hosts) expect(await headsOn(host)).toEqual([21, 2]);
  });
});

describe('a value that expires', () => {
  async function expiring() {
    const all = await cluster();
    const { lan } = all;
    for (const [turn, host] of lan.hosts.entries()) {
      const versions = versionsOf(lan, host);
      const expire = versions.expire.bind(versions);
      const acceptedAt = host.exchange.voter.acceptedAt.bind(host.exchange.voter);
      new Expiry({ ...host, clock: lan.clock, log, acceptedAt, expire, turn: () => turn }).start();
    }
    const run = async (ms: number): Promise<void> => {
      for (let n = 0; n < ms; n += 5) {
        await new Promise(setImmediate);
        lan.clock.advance(5);
      }
    };
    const isThere = async ({ store }: TestHost) =>
      (await store.latest(parseSeries(PAGE)))?.pin !== null;
    return { ...all, run, isThere };
  }

  it('stays while it is renewed, and then vanishes although its host is gone', async () => {
    const { a, b, api, run, isThere, isolate, settle } = await expiring();
    for (let n = 0; n < 3; n++) {
      await api(a).put('alive', { ttlMs: 2_000 });
      await run(1_990);
      expect(await isThere(b)).toBe(true);
    }
    isolate(a);
    await run(1_000);
    expect(await isThere(b)).toBe(false);
    isolate();
    await settle();
    expect([await isThere(a), await numbersOn(a), a.contents.usage.bytes]).toEqual([false, [4], 0]);
    expect((await api(a).put('again', { ttlMs: 2_000 })).version).toBe(5);
  });

  it('becomes permanent with a write that has no time to live', async () => {
    const { a, b, api, run, isThere } = await expiring();
    await api(a).put('alive', { ttlMs: 1_000 });
    await api(b).put('forever');
    await run(3_000);
    expect(await isThere(a)).toBe(true);
  });

  it.each([{ ttlMs: 0 }, { ttlMs: 30 }, { ttlMs: 31 * 86_400_000 }, { ttlMs: 5_000, keep: 5 }])(
    'is refused with %o',
    async (options) => {
      const { a, api } = await cluster();
      expect((await errorOf(() => api(a).put('x', options))).code).toBe('BAD_REQUEST');
    },
  );

  it('does not drop an ordinary history unasked, and needs a quorum', async () => {
    const { a, api } = await cluster();
    await api(a).put('history');
    for (const options of [{}, { keep: 1, mayDrop: true, require: 'local' as const }])
      expect((await errorOf(() => api(a).put('x', { ttlMs: 1_000, ...options }))).code).toBe(
        'BAD_REQUEST',
      );
    expect((await api(a).put('x', { ttlMs: 1_000, keep: 1, mayDrop: true })).version).toBe(2);
  });
});

it.each(['greedy', 'token ci'])('leaves room for large content beside %s', async (by) => {
  const { lan, a } = await cluster();
  const size = 1_000_000;
  await a.writer.write(parseSeries(PAGE), { pin: pinOf('large'), size, type: 'text/plain', by });
  const versions = versionsOf(lan, a, {
    largeSpace: () => ({ used: size, quota: size / 13, capacity: size }),
  });
  const deps = { store: new MemoryStore(), self: a.signer.peerId, clock: lan.clock };
  const resolver = new Resolver({}, { ...deps, versions, rules, log });
  const put = () => versions.put(resolver, OTHER, new Uint8Array(size), { by, size });
  const { message, why } = await errorOf(put);
  expect(message).toMatch(new RegExp(`${by} .*has reached its part`));
  expect(why).toMatch(/page\S* \(1 version, 97\d(?:\.\d)? KiB\)/);
});

describe.each([{ maxBytes: 100_000 }, { maxContentBytes: 30_000 }])(
  'a full store (%o)',
  (quota) => {
    const fill = async (put: (n: number) => Promise<unknown>) =>
      errorOf(async () => {
        for (let n = 0; n < 1_000; n++) await put(n);
      });

    it('leaves room beside one address and one user', async () => {
      const { a, api } = await cluster(quota);
      const { put } = api(a);
      const error = await fill((n) => put(`text ${n}`, { by: 'greedy' }));
      expect([error.code, error.hint]).toEqual([
        'TOO_LARGE',
        expect.stringContaining('bzzz compact'),
      ]);
      expect(error.why).toContain(`the largest addresses are ${PAGE} (`);
      const { message } = await fill((n) => put(`more ${n}`, { by: 'greedy' }, `${OTHER}${n}`));
      expect(message).toContain('user greedy');
      await put('still possible', { by: 'modest' }, OTHER);
      const hidden = await errorOf(() =>
        put('x', { by: 'greedy', isVisible: () => false }, `${OTHER}x`),
      );
      expect(hidden.why).not.toContain(PAGE);
    });

    it('counts each host token as a user of its own', async () => {
      const { a, b, api } = await cluster(quota);
      const { put } = api(a);
      const { message } = await fill((n) => put(`text ${n}`, { by: 'token ci' }, `${OTHER}${n}`));
      expect(message).toContain(`token ci of ${a.signer.peerId} has reached its part`);
      await put('another token', { by: 'token cron' });
      await api(b).put('the same name on another host', { by: 'token ci' });
      expect((await b.store.topHeads(PAGE, 1))[0]).not.toHaveProperty('by');
    });

    it('still renews, deletes, purges and compacts, and then has room again', async () => {
      const { a, api, settle } = await cluster(quota);
      const { put, remove, compact, versions } = api(a);
      const lock = `${OTHER}.lock`;
      await put('owner', { ttlMs: 5_000 }, lock);
      await fill((n) => put(`text ${n}`));
      await fill((n) => put(`more ${n}`, {}, `${OTHER}${n}`));
      await put('the same owner', { ttlMs: 5_000 }, lock);
      const larger = () => put('x'.repeat(2_000), { ttlMs: 5_000 }, lock);
      expect((await errorOf(larger)).code).toBe('TOO_LARGE');
      for (const at of [lock, `${OTHER}0`]) await remove(at);
      await versions.purge(parseConcrete(`${OTHER}1`), QUORUM);
      await compact(1);
      await settle();
      await put('room again');
    });
  },
);
