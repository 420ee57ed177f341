/** Consistent reads and listings, stale reads, conflicts and observers, on three hosts in memory. */
import { describe, expect, it } from 'vitest';
import type { Millis } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { stallCount, watchStalls } from '../../../src/base/stall-detector.ts';
import type { Backend } from '../../../src/base/switch.ts';
import { type OpenOptions, ResolverBackends } from '../../../src/node/records/resolver-backends.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { Resolver } from '../../../src/ucxl/resolver.ts';
import { parseSearchPattern } from '../../../src/ucxl/versions/queries/search.ts';
import { byRank, signVersion, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import type { WriteOptions } from '../../../src/ucxl/versions/writer.ts';
import { quietLogger as log, testClock } from '../../support/world.ts';
import { MemoryStore, proposalKind, rules } from '../../ucxl/support.ts';
import { CLUSTER, PAGE, putText, TestLan, versionsOf } from '../../ucxl/versions/support.ts';

const CONSISTENT = { consistent: true };
const STALE = { consistent: false };
const QUORUM = { require: 'quorum' } as const;
const BUILT_IN = 'ucxl://shared:notes@lab:handbook/built-in';
const never = () => new Promise<never>(() => {});

/** Host `a` reads. It has version 1, and has missed version 2 without noticing. */
async function setup(
  backend: Backend = 'hybrid',
  mayFallBack = false,
  limits: Parameters<TestLan['add']>[1] = {},
) {
  const lan = new TestLan();
  const { clock } = lan;
  const [a, b, c] = [await lan.add('a', limits), await lan.add('b'), await lan.add('c')];
  const self = a.signer.peerId;
  await putText(b, 'old');
  await lan.syncAll();
  const apart = async (work: () => Promise<unknown>): Promise<void> => {
    lan.cut = (from, to) => from === self || to === self;
    await lan.runUntilSettled(work());
    lan.cut = () => false;
  };
  await apart(() => putText(b, 'new', { require: 'quorum' }));
  const store = new MemoryStore();
  const versions = versionsOf(lan, a);
  const kinds = [{ ...proposalKind, matches: ({ path }: { path: string }) => path === 'built-in' }];
  const resolver = new Resolver(
    {},
    { store, rules: { ...rules, kinds }, clock, log, self, versions },
  );
  const reads = new ResolverBackends({
    backend,
    clock,
    versions,
    exchange: a.exchange,
    resolver,
    emit: () => {},
    mayFallBack: () => mayFallBack,
    announcements: { has: () => false } as never,
    direct: { connected: () => a.exchange.syncPeers(), onPeer: () => () => {} },
    roster: { status: 'member', view: { members: { size: 3 } } } as never,
  });
  const read = (options: OpenOptions = STALE, at = PAGE) =>
    lan.runUntilSettled(reads.open(at, options));
  const pattern = parseSearchPattern('ucxl://any:any@any:any/**');
  const list = (options = {}) =>
    lan.runUntilSettled(
      reads.list(options, async (writeBack) => {
        const { entries } = await versions.discover(pattern);
        await writeBack?.(entries, { pattern, next: undefined });
        return entries;
      }),
    );
  const stall = (): void => {
    watchStalls(clock);
    clock.skew(500);
  };
  return { lan, a, b, c, store, versions, resolver, reads, read, list, apart, stall };
}

describe('a consistent read', () => {
  it.each([
    ['version', { pin: contentPin(utf8Bytes('own')), size: 3, content: utf8Bytes('own') }],
    ['deletion', { pin: null, size: 0 }],
  ])('A12: returns a %s only once a quorum has it', async (_, input) => {
    const { lan, a, b, read, apart } = await setup();
    await lan.syncAll();
    await apart(() => a.writer.write(parseSeries(PAGE), { ...input, type: 'text/plain' }));
    lan.cut = (_from, _to, topic) => topic === TOPICS.push;
    await expect(read(CONSISTENT)).rejects.toMatchObject({ code: 'NO_QUORUM' });
    lan.cut = () => false;
    const outcome = await read(CONSISTENT).catch(({ details }) => details);
    expect(outcome).toMatchObject({ version: 3 });
    expect(await b.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 3 });
  });

  it.each(['mock', 'hybrid'] as const)('overrides the backend %s', async (backend) => {
    const { read } = await setup(backend);
    expect(await read()).toMatchObject({ version: 1 });
    expect(await read(CONSISTENT)).toMatchObject({ version: 2, stale: false });
  });

  it('lists the whole history', async () => {
    const { lan, reads } = await setup();
    expect(await lan.runUntilSettled(reads.history(PAGE, 9, undefined, true))).toHaveLength(2);
  });

  it('lists a write whose only child is the lower copy of a retried write', async () => {
    const { lan, a, b, c, reads, apart } = await setup();
    const request = 'ab'.repeat(16);
    await apart(async () => {
      await putText(b, 'retried', { request });
      for (const text of ['x', 'y']) await putText(a, text);
      await putText(a, 'retried', { request });
    });
    for (const host of [b, c]) await host.exchange.antiEntropy.sync(a.signer.peerId);
    const history = await lan.runUntilSettled(reads.history(PAGE, 9, undefined, true));
    expect(history.flatMap(({ siblings }) => siblings)).toMatchObject([{ seq: 2 }]);
  });

  it('waits for neither a paused host nor the DHT', async () => {
    const { lan, c, store, read } = await setup();
    lan.latency = async (to) => (to === c.signer.peerId ? never() : undefined);
    store.delay = never();
    const since = lan.clock.now();
    expect(await read(CONSISTENT)).toMatchObject({ version: 2 });
    expect(lan.clock.now() - since).toBeLessThan(500);
  });

  it('fails without a majority, even for an address that does not exist', async () => {
    const { lan, read } = await setup();
    await expect(read(CONSISTENT, `${PAGE}x`)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    lan.cut = () => true;
    for (const at of [PAGE, `${PAGE}x`])
      await expect(read(CONSISTENT, at)).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('does not report unreachable content as missing or pruned', async () => {
    const { lan, a, read } = await setup();
    await lan.runUntilSettled(a.exchange.catchUp.forRead(PAGE));
    lan.cut = (_from, _to, topic) => topic === TOPICS.get;
    await expect(read(CONSISTENT)).rejects.toMatchObject({ code: 'NO_QUORUM' });
    await expect(read()).rejects.toMatchObject({
      code: 'NOT_FOUND',
      details: { certain: false, version: 2 },
    });
  });

  it('reports content as lost only once every member has responded without it', async () => {
    const { lan, a, b, c, read } = await setup();
    await lan.syncAll();
    const [old, latest] = [contentPin(utf8Bytes('old')), contentPin(utf8Bytes('new'))];
    for (const host of [a, b, c]) await host.contents.drop([old, latest]);
    const first = PAGE.replace('handbook/', 'handbook/*~1/');
    const pinned = PAGE.replace('handbook/', `handbook/*=${latest}/`);
    const lost = { message: expect.stringContaining('is lost'), details: { lost: true } };
    for (const options of [STALE, CONSISTENT]) {
      for (const at of [PAGE, first])
        await expect(read(options, at)).rejects.toMatchObject({ code: 'GONE', ...lost });
      await expect(read(options, pinned)).rejects.toMatchObject({ code: 'NOT_FOUND', ...lost });
    }
    // A tombstone is evidence of pruning, except for the latest version.
    await a.contents.drop(
      [old, latest],
      new Map([
        [old, 0],
        [latest, 1],
      ]),
    );
    await expect(read(STALE, first)).rejects.toThrow('has been pruned');
    await expect(read()).rejects.toMatchObject(lost);
    lan.cut = (_from, to) => to === c.signer.peerId;
    await expect(read()).rejects.toMatchObject({ code: 'NOT_FOUND', details: { certain: false } });
    await expect(read(CONSISTENT)).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('refuses a built-in record', async () => {
    const { read } = await setup();
    await expect(read(CONSISTENT, BUILT_IN)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });
});

describe('by default', () => {
  it('a read and a listing are current, or fail', async () => {
    for (const how of ['read', 'list'] as const) {
      const hosts = await setup();
      const seq = async (options = {}) =>
        how === 'read' ? (await hosts.read(options)).version : (await hosts.list(options))[0]?.seq;
      hosts.lan.cut = () => true;
      await expect(seq()).rejects.toMatchObject({
        code: 'NO_QUORUM',
        hint: expect.stringContaining('stale: true'),
      });
      expect(await seq(STALE)).toBe(1);
      hosts.lan.cut = () => false;
      expect(await seq()).toBe(2);
    }
  });

  it.each([
    ['mock', false],
    ['hybrid', true],
  ] as const)(
    'a host that is set to work offline reads its copy (%s)',
    async (backend, mayFallBack) => {
      const { lan, read, list } = await setup(backend, mayFallBack);
      lan.cut = () => true;
      expect(await read({})).toMatchObject({ version: 1, stale: true });
      expect(await list()).toMatchObject([{ seq: 1 }]);
      await expect(list(CONSISTENT)).rejects.toMatchObject({ code: 'NO_QUORUM' });
    },
  );

  it('a listing shows a version only once a quorum has it', async () => {
    const { lan, a, b, list, apart } = await setup();
    await lan.syncAll();
    await apart(() => putText(a, 'own'));
    lan.cut = (_from, _to, topic) => topic === TOPICS.push;
    await expect(list()).rejects.toMatchObject({ code: 'NO_QUORUM' });
    lan.cut = () => false;
    expect(await list()).toMatchObject([{ seq: 3 }]);
    expect(await b.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 3 });
  });

  it('a listing reads only the new part of a feed, and none if the hosts agree', async () => {
    const { lan, b, c, list, apart } = await setup();
    await apart(async () => {
      for (let i = 0; i < 100; i++) await putText(b, 'x', { at: `${PAGE}${i}` });
    });
    expect(await list()).toHaveLength(101);
    lan.bytes.clear();
    await list();
    expect([...lan.bytes.keys()]).toEqual([TOPICS.ids]);
    await apart(() => putText(b, 'x', { at: `${PAGE}x` }));
    lan.latency = async (to) => (to === c.signer.peerId ? never() : undefined);
    expect(await list()).toHaveLength(102);
    expect(lan.bytes.get(TOPICS.feed)).toBeLessThan(500);
  });

  it('the content of a file with conflicts is read only by naming a version', async () => {
    const { lan, a, b, read, list, apart } = await setup();
    const content = { isForContent: true };
    const refusal = { code: 'CONFLICT', details: { conflicts: 1 } };
    await apart(() => putText(a, 'rival'));
    await expect(read(content)).rejects.toMatchObject(refusal);
    expect(await list()).toMatchObject([{ conflicts: 1 }]);
    for (const at of [PAGE.replace('/page', '/*~2/page'), `${PAGE}?siblings`])
      expect(await read(content, at)).toMatchObject({ version: 2 });
    expect(await read({ ...content, ...STALE })).toMatchObject({ conflicts: 1 });
    await apart(async () => {
      await putText(a, 'again');
      for (const _ of [1, 2])
        await b.writer.write(parseSeries(PAGE), { pin: null, size: 0, type: 'text/plain' });
    });
    await lan.syncAll();
    await expect(read(content)).rejects.toMatchObject(refusal);
  });

  it('concurrent quorum writes do not conflict, and the last one wins', async () => {
    const { lan, a, b, read } = await setup();
    await lan.syncAll();
    await lan.runUntilSettled(Promise.all([putText(a, 'x', QUORUM), putText(b, 'y', QUORUM)]));
    expect(await a.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 3, open: 2 });
    expect(await read({ isForContent: true })).not.toHaveProperty('conflicts');
    expect(await read({}, `${PAGE}?siblings`)).toMatchObject({ siblings: [] });
  });
});

describe('after two quorum writes got the same number', () => {
  /** Hosts b and c have both writes. Host a has only the winner, so its own heads show no tie. */
  async function tie() {
    const world = await setup();
    const { lan, a, b, c, versions, resolver } = world;
    await lan.syncAll();
    const { id: parent } = (await a.store.latest(parseSeries(PAGE)))!;
    const contents = new Map(['x', 'y'].map(utf8Bytes).map((bytes) => [contentPin(bytes), bytes]));
    const [winner, loser] = [...contents.keys()]
      .map((pin, i) =>
        signVersion([b, c][i]!.signer, CLUSTER, {
          ...{ at: PAGE, seq: 3, parents: [parent], timeMs: lan.clock.wallMs() },
          ...{ pin, size: 1, type: 'text/plain', isOrdered: true },
        }),
      )
      .sort(byRank) as [Version, Version];
    await a.store.add([winner], () => 'others');
    for (const { store } of [b, c]) await store.add([loser, winner], () => 'others', contents);
    const put = (options: WriteOptions) =>
      lan.runUntilSettled(versions.put(resolver, PAGE, utf8Bytes('z'), { ...QUORUM, ...options }));
    return { ...world, winner, loser, put };
  }
  const CONFLICT = { code: 'CONFLICT' };

  it('a conditional write on that number is refused, and succeeds after another read', async () => {
    const { b, read, put, winner } = await tie();
    await expect(put({ ifVersion: 3 })).rejects.toMatchObject(CONFLICT);
    expect(await read({ isForContent: true })).toMatchObject({ version: 4, pin: winner.pin });
    await expect(put({ ifVersion: 3 })).rejects.toMatchObject(CONFLICT);
    expect(await put({ ifVersion: 4 })).toMatchObject({ version: 5 });
    expect(await b.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 5, open: 1 });
  });

  it('so is a conditional deletion', async () => {
    const { lan, versions, resolver, read, winner } = await tie();
    const removed = versions.remove(resolver, PAGE, { ...QUORUM, ifVersion: 3 });
    await expect(lan.runUntilSettled(removed)).rejects.toMatchObject(CONFLICT);
    expect(await read({})).toMatchObject({ version: 4, pin: winner.pin });
  });

  it('a write that also names a content succeeds only for the winner', async () => {
    const { put, winner, loser } = await tie();
    await expect(put({ ifVersion: 3, replaces: [loser] })).rejects.toMatchObject(CONFLICT);
    expect(await put({ ifVersion: 3, replaces: [winner] })).toMatchObject({ version: 4 });
  });
});

describe('a write that finds no quorum', () => {
  it.each([PAGE, PAGE.replace('shared', 'self')])('stores nothing at %s', async (at) => {
    const { lan, a, versions, resolver } = await setup();
    await lan.runUntilSettled(versions.put(resolver, at, utf8Bytes('first'), QUORUM));
    const { end } = a.store;
    lan.cut = () => true;
    for (const write of [
      () => versions.put(resolver, at, utf8Bytes('lone'), QUORUM),
      () => versions.put(resolver, at, utf8Bytes('lone'), { ...QUORUM, ifVersion: 1 }),
      () => versions.remove(resolver, at, QUORUM),
      () => versions.purge(resolver.writable(at), QUORUM),
    ]) {
      await expect(lan.runUntilSettled<unknown>(write())).rejects.toMatchObject({
        code: 'NO_QUORUM',
        details: { stored: false },
      });
    }
    expect(a.store.end).toBe(end);
  });

  it("does not report a deletion at the host's own address that only this host has", async () => {
    const { lan, versions, resolver } = await setup();
    const own = PAGE.replace('shared', 'self');
    await lan.runUntilSettled(versions.put(resolver, own, utf8Bytes('first'), QUORUM));
    // The connections still look alive.
    lan.latency = () => Promise.reject(new Error('lost'));
    for (const _ of [1, 2]) {
      const removed = lan.runUntilSettled(versions.remove(resolver, own, QUORUM));
      await expect(removed).rejects.toMatchObject({ code: 'NO_QUORUM' });
    }
  });

  it('stores nothing if the quorum is lost during the upload', async () => {
    const { lan, a, versions, resolver } = await setup();
    await lan.syncAll();
    async function* upload() {
      lan.cut = () => true;
      await new Promise<void>((done) => lan.clock.after(2_000, done));
      yield utf8Bytes('late');
    }
    const put = lan.runUntilSettled(versions.put(resolver, PAGE, upload(), QUORUM));
    await expect(put).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(a.store.end).toBe(2);
  });
});

describe('an observer', () => {
  it('can write only its own files', async () => {
    const { lan, a, versions, resolver } = await setup();
    lan.observers.add(a.signer.peerId);
    const refusal = { code: 'REFUSED_BY_POLICY' };
    await expect(versions.put(resolver, PAGE, utf8Bytes('x'), {})).rejects.toMatchObject(refusal);
    await expect(versions.remove(resolver, PAGE, {})).rejects.toMatchObject(refusal);
    await expect(versions.purge(resolver.writable(PAGE), {})).rejects.toMatchObject(refusal);
    const own = versions.put(resolver, PAGE.replace('shared', 'self'), utf8Bytes('x'), QUORUM);
    expect(await lan.runUntilSettled(own)).toMatchObject({ ack: 'quorum' });
  });

  it('is refused by the other hosts if it skips its own check', async () => {
    const { lan, a, b, c } = await setup();
    await lan.syncAll();
    lan.observers.add(a.signer.peerId);
    const conditional = lan.runUntilSettled(putText(a, 'voted', { ifVersion: 2 }));
    await expect(conditional).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(await lan.runUntilSettled(putText(a, 'pushed'))).toMatchObject({ ack: 'local' });
    await lan.syncAll();
    expect([b.store.end, c.store.end]).toEqual([2, 2]);
  });

  it('keeps the versions that a member has already stored, which still replicate', async () => {
    const { lan, a, b, c } = await setup();
    await lan.syncAll();
    lan.cut = (from, to) => [from, to].includes(c.signer.peerId);
    await lan.runUntilSettled(putText(a, 'before the upgrade'));
    await lan.runUntilSettled(putText(b, 'its child'));
    lan.observers.add(a.signer.peerId);
    lan.cut = () => false;
    const { signal } = new AbortController();
    expect(await c.exchange.antiEntropy.pullAll(a.signer.peerId, signal)).toBe(false);
    await lan.syncAll();
    expect(await c.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 4 });
  });

  it('does not count for a listing while a sync has skipped its versions', async () => {
    const { lan, a, b, c, list, apart } = await setup();
    await apart(() => putText(b, 'before the upgrade', QUORUM));
    lan.observers.add(b.signer.peerId);
    lan.cut = (from, to) => [from, to].includes(c.signer.peerId);
    await lan.runUntilSettled(a.exchange.antiEntropy.sync(b.signer.peerId));
    await expect(list()).rejects.toMatchObject({ code: 'NO_QUORUM' });
    lan.cut = () => false;
    expect(await list()).toMatchObject([{ seq: 3 }]);
  });
});

it("a host without space for a file's latest version says so to readers and writers", async () => {
  let maxBytes = 1_000_000;
  const { lan, a, read } = await setup('hybrid', false, { maxBytes: () => maxBytes });
  maxBytes = 1;
  const full = { code: 'TOO_LARGE' };
  await expect(read({})).rejects.toMatchObject(full);
  await expect(lan.runUntilSettled(putText(a, 'x', QUORUM))).rejects.toMatchObject(full);
});

describe('a stale read', () => {
  it('is current after a stall, and local again after the syncs that it starts', async () => {
    const { lan, read, stall } = await setup();
    stall();
    expect(await read()).toMatchObject({ version: 2, stale: false });
    await lan.runUntilSettled(new Promise<void>((done) => lan.clock.after(500, done)));
    lan.latency = never;
    expect(await read()).toMatchObject({ version: 2, stale: false });
  });

  it('is stale after a stall if no peer responds', async () => {
    const { lan, read, stall } = await setup();
    stall();
    lan.latency = never;
    expect(await read()).toMatchObject({ version: 1, stale: true });
    await expect(read(STALE, `${PAGE}x`)).rejects.toMatchObject({ details: { certain: false } });
  });

  it('does not rely on a sync that began before the stall', async () => {
    const { lan, a, b, read, stall } = await setup();
    lan.latency = async () => {
      lan.latency = async () => {};
      stall();
    };
    await a.exchange.antiEntropy.sync(b.signer.peerId);
    lan.latency = never;
    expect(await read()).toMatchObject({ stale: true });
  });

  it('is current after a push whose parent is missing', async () => {
    const { b, read } = await setup();
    await putText(b, 'newer', { require: 'quorum' });
    await new Promise(setImmediate);
    expect(await read()).toMatchObject({ version: 3, stale: false });
  });

  it("does not turn one member's sync requests into as many syncs with the others", async () => {
    const { lan, a, b, c, read } = await setup();
    let syncs = 0;
    await lan.syncAll();
    lan.override(c, TOPICS.feed, (honest) => (...args) => {
      syncs++;
      return honest(...args);
    });
    for (let i = 0; i < 30; i++) {
      a.exchange.antiEntropy.requestSync(b.signer.peerId);
      expect(await read()).toMatchObject({ version: 2, stale: false });
      await lan.runUntilSettled(new Promise<void>((done) => lan.clock.after(10, done)));
    }
    expect(syncs).toBe(1);
  });

  it('is current after a peer has reconnected', async () => {
    const { lan, a, b, read } = await setup();
    a.exchange.antiEntropy.start();
    lan.notifyPeer(a, b.signer.peerId);
    expect(await read()).toMatchObject({ version: 2, stale: false });
  });

  it('counts the conflicts of the latest version only', async () => {
    const { lan, a, read, apart } = await setup();
    expect(await read()).not.toHaveProperty('conflicts');
    await apart(() => putText(a, 'rival'));
    await lan.syncAll();
    expect(await read()).toMatchObject({ version: 2, conflicts: 1 });
    expect(await read(STALE, PAGE.replace('/page', '/*~1/page'))).not.toHaveProperty('conflicts');
  });

  it('counts the conflicts of a deletion', async () => {
    const { lan, a, b, read, apart } = await setup();
    await apart(() => putText(a, 'rival'));
    await apart(() =>
      b.writer.write(parseSeries(PAGE), { pin: null, size: 0, type: 'text/plain' }, {}),
    );
    await lan.syncAll();
    await expect(read()).rejects.toMatchObject({
      code: 'GONE',
      why: expect.stringContaining('conflicts with 1 other version'),
      details: { conflicts: 1 },
    });
  });
});

it('a stall is counted before the overdue timer runs, and idle time is not', () => {
  const time = testClock();
  let lateMs = 0;
  const clock = { ...time, now: () => (time.now() + lateMs) as Millis };
  watchStalls(clock);
  time.advance(10_000);
  expect(stallCount(clock)).toBe(0);
  lateMs = 500;
  expect([stallCount(clock), stallCount(clock)]).toEqual([1, 1]);
});

it('A11: a write gets CONFLICT only once a quorum has the version that refuses it', async () => {
  const { lan, a, b, versions, resolver, apart } = await setup();
  await lan.syncAll();
  await apart(() => putText(a, 'winner'));
  const put = () =>
    lan.runUntilSettled(versions.put(resolver, PAGE, utf8Bytes('loser'), { ifVersion: 2 }));
  lan.cut = (_from, _to, topic) => topic === TOPICS.push;
  await expect(put()).rejects.toMatchObject({ code: 'NO_QUORUM' });
  lan.cut = () => false;
  await expect(put()).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await b.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 3 });
});

it('a removed host refuses writes, which no member would receive', async () => {
  const { lan, a, resolver } = await setup();
  const versions = versionsOf(lan, a, { isRemoved: () => true });
  const refusal = { code: 'REMOVED_FROM_ROSTER' };
  await expect(versions.put(resolver, PAGE, utf8Bytes('late'), {})).rejects.toMatchObject(refusal);
  await expect(versions.remove(resolver, PAGE, {})).rejects.toMatchObject(refusal);
});
