/** Consistent reads, reads after a stall, and conflicts, on three hosts in memory. */
import { describe, expect, it } from 'vitest';
import type { Millis } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { stallCount, watchStalls } from '../../../src/base/stall-detector.ts';
import type { Backend } from '../../../src/base/switch.ts';
import { ResolverBackends } from '../../../src/node/records/resolver-backends.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { Resolver } from '../../../src/ucxl/resolver.ts';
import { TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import { quietLogger as log, testClock } from '../../support/world.ts';
import { MemoryStore, proposalKind, rules } from '../../ucxl/support.ts';
import { PAGE, putText, TestLan, versionsOf } from '../../ucxl/versions/support.ts';

const CONSISTENT = { consistent: true };
const BUILT_IN = 'ucxl://shared:notes@lab:handbook/built-in';
const never = () => new Promise<never>(() => {});

/** Host `a` reads. It has version 1, and has missed version 2 without noticing. */
async function setup(backend: Backend = 'hybrid') {
  const lan = new TestLan();
  const { clock } = lan;
  const [a, b, c] = [await lan.add('a'), await lan.add('b'), await lan.add('c')];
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
    announcements: { has: () => false } as never,
    direct: { connected: () => a.exchange.syncPeers(), onPeer: () => () => {} },
    roster: { status: 'member', view: { members: { size: 3 } } } as never,
  });
  const read = (options = {}, at = PAGE) => lan.runUntilSettled(reads.open(at, options));
  const stall = (): void => {
    watchStalls(clock);
    clock.skew(500);
  };
  return { lan, a, b, c, store, versions, resolver, reads, read, apart, stall };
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
    for (const options of [{}, CONSISTENT]) {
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
    await expect(read({}, first)).rejects.toThrow('has been pruned');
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

describe('an ordinary read', () => {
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
    await expect(read({}, `${PAGE}x`)).rejects.toMatchObject({ details: { certain: false } });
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
    expect(await read({}, PAGE.replace('/page', '/*~1/page'))).not.toHaveProperty('conflicts');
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
