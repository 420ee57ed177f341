/** Tests that a write that several hosts accepted appears once in every view. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentCid } from '../../../src/base/codec.ts';
import { VersionDeduplicator } from '../../../src/client/seen-versions.ts';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import type { WatchedVersion } from '../../../src/ucxl/versions/queries/watch.ts';
import { Mainline } from '../../../src/ucxl/versions/store/mainline.ts';
import { byRank, signVersion, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { checkAppearsOnce, checkEvents } from '../../sim/versions/once.ts';
import { memoryKeyValue, testRandom } from '../../support/world.ts';
import { CLUSTER, PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const fail = (message: string): never => expect.fail(message);
const requestOf = (write: number): string => write.toString(16).padStart(32, '0');

async function feedOf({ store }: TestHost): Promise<Version[]> {
  const feed: Version[] = [];
  for await (const version of store.feed(0)) feed.push(version);
  return feed;
}

/** Signs a version on top of the host's heads. Every fifth write is a deletion. */
async function accept({ store, signer }: TestHost, write: number): Promise<Version> {
  const heads = await store.topHeads(PAGE, 16);
  const version = signVersion(signer, CLUSTER, {
    at: PAGE,
    seq: 1 + (heads[0]?.seq ?? 0),
    parents: heads.map(({ id }) => id),
    timeMs: 0,
    pin: write % 5 === 0 ? null : contentCid(utf8Bytes(`${write}`)).toString(),
    size: 0,
    type: 'text/plain',
    request: requestOf(write),
  });
  await store.add([version]);
  return version;
}

/** Starts a watch. The returned function waits until it has caught up, and returns its events. */
function follow(lan: TestLan, host: TestHost, from?: string): () => Promise<WatchedVersion[]> {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const watch = versionsOf(lan, host).watch(parseSeries(PAGE), abort.signal, { from });
  const events: WatchedVersion[] = [];
  const running = (async () => {
    for await (const event of watch) events.push(event);
  })();
  return async () => {
    while (watch.cursor !== `${host.store.incarnation}.${host.store.end}`)
      await Promise.race([running, new Promise(setImmediate)]);
    return events;
  };
}

async function twoHosts(): Promise<readonly [TestLan, TestHost, TestHost]> {
  const lan = new TestLan();
  return [lan, await lan.add('a'), await lan.add('b')];
}

describe('a write that several hosts accepted', () => {
  const seeds = Array.from({ length: 25 }, (_, seed) => seed);

  it.each(seeds)('appears once with random partitions and retries (seed %i)', async (seed) => {
    const random = testRandom(`duplicates ${seed}`);
    const below = (n: number): number => random.bytes(1)[0]! % n;
    const [lan, a, b] = await twoHosts();
    const hosts = [a, b, await lan.add('c')];
    const watches = hosts.map((host) => follow(lan, host));
    let writes = 1;
    for (let step = 0; step < 30; step++) {
      const host = hosts[below(3)]!;
      if (below(4) === 0) {
        const feed = await feedOf(hosts[below(3)]!);
        await host.store.add(feed.slice(0, feed.length - below(2)));
        await checkAppearsOnce([host], fail);
        continue;
      }
      const write = below(3) === 0 ? ++writes : Math.max(1, writes - below(3));
      const earlier = await host.store.ofRequest(requestOf(write), PAGE);
      const [, ...losers] = await host.store.topHeads(PAGE, 16);
      if (earlier === undefined || losers.some(({ id }) => id === earlier.id))
        await accept(host, write);
    }
    for (const host of hosts) for (const from of hosts) await host.store.add(await feedOf(from));
    expect(a.store.end).toBeGreaterThan(writes);
    await checkAppearsOnce(hosts, fail);
    for (const [i, host] of hosts.entries()) {
      const events = await watches[i]!();
      checkEvents(await feedOf(host), events, fail);
      // A client must not drop an event that changes the latest value.
      const client = new VersionDeduplicator();
      const last = events.filter((event) => client.isNew(event)).at(-1);
      if (last?.kind !== 'conflict')
        expect(last?.pin).toBe((await host.store.latest(parseSeries(PAGE)))?.pin);
      await checkAppearsOnce([await lan.restart(host)], fail);
    }
  });

  it('does not merge itself, and counts once in a purge', async () => {
    const [lan, a, b] = await twoHosts();
    await accept(a, 1);
    await a.store.add([await accept(b, 2), await accept(b, 3)]);
    const second = await accept(a, 1);
    expect(second.parents).toHaveLength(2);
    expect(await a.store.duplicates.mergedBy(second)).toEqual([]);
    const purge = versionsOf(lan, a).purge(parseConcrete(PAGE), {});
    expect(await lan.runUntilSettled(purge)).toMatchObject({ purged: 3 });
  });

  it('is listed once while the commit of a copy is finishing', async () => {
    const disk = memoryKeyValue();
    let afterWrite = async (): Promise<void> => {};
    const batch: typeof disk.batch = (...args) => disk.batch(...args).then(() => afterWrite());
    const lan = new TestLan();
    const [a, b] = [await lan.add('a', { kv: { ...disk, batch } }), await lan.add('b')];
    for (let write = 1; write <= 8; write++) {
      await accept(a, write);
      const read = Promise.withResolvers<readonly { siblings: readonly Version[] }[]>();
      afterWrite = async () => {
        read.resolve(versionsOf(lan, a).history(parseConcrete(PAGE), 10));
        await new Promise(setImmediate);
      };
      await a.store.add([await accept(b, write)]);
      expect((await read.promise).flatMap(({ siblings }) => siblings)).toEqual([]);
    }
  });

  it('is not repeated after a failover to a host that gave it another number', async () => {
    const [lan, a, b] = await twoHosts();
    const onA = follow(lan, a);
    await accept(a, 1);
    await accept(b, 2);
    await accept(b, 1);
    const [first] = await onA();
    const [second] = await follow(lan, b, first?.cursor)();
    expect([first?.version, second?.version]).toEqual([1, 2]);
    const client = new VersionDeduplicator();
    expect([client.isNew(first!), client.isNew(second!)]).toEqual([true, false]);
  });

  it('does not reveal its idempotency key to watchers', async () => {
    const [lan, a] = await twoHosts();
    const live = follow(lan, a);
    await accept(a, 1);
    const events = [...(await live()), ...(await follow(lan, a, '0.0')())];
    expect(events).toHaveLength(2);
    expect(JSON.stringify(events)).not.toContain(requestOf(1));
  });

  it('reaches a client again if it displaces another write with the same number', () => {
    const client = new VersionDeduplicator();
    const event = { address: PAGE, version: 1, pin: 'w', writeId: 'r', kind: 'conflict' } as const;
    client.isNew({ ...event, kind: 'put' });
    client.isNew({ ...event, pin: 'x', writeId: 's' });
    expect(client.isNew(event)).toBe(false);
    expect(client.isNew({ ...event, repeated: true })).toBe(true);
  });
});

describe('a copy whose duplicate is dropped', () => {
  const headsOn = async ({ store }: TestHost) =>
    (await store.topHeads(PAGE, 9)).map(({ id }) => id);

  it.each(['stored', 'dropped', 'deleted'])(
    'is a head on every host, also if it arrives when that one is %s',
    async (state) => {
      const [lan, a, b] = await twoHosts();
      await putText(a, 'first', { keep: 1 });
      lan.cut = () => true;
      const late = await accept(b, 1);
      await accept(a, 1);
      const { version: next } = await putText(a, 'next');
      if (state === 'dropped') await (await a.store.drops.nextBatch(9)).commit();
      if (state === 'deleted') await a.compactor.flush();
      await a.store.add([late]);
      await a.compactor.flush();
      lan.cut = () => false;
      await lan.syncAll();
      for (const host of [a, b])
        expect([await headsOn(host), host.store.total.conflicts]).toEqual([[next.id, late.id], 1]);
      await putText(a, 'merged');
      const { version } = await putText(b, 'counted', { require: 'quorum', ifVersion: 4 });
      expect([await headsOn(a), a.store.total.conflicts]).toEqual([[version.id], 0]);
    },
  );

  it('is no head if the floor covers it too', async () => {
    const [lan, a, b] = await twoHosts();
    lan.cut = () => true;
    for (const write of [1, 2, 4]) await accept(a, write);
    await a.store.add([await accept(b, 3), await accept(b, 1)]);
    const { version } = await putText(a, 'next', { keep: 1 });
    await (await a.store.drops.nextBatch(2)).commit();
    expect([a.store.count, await headsOn(a)]).toEqual([4, [version.id]]);
  });
});

describe('copies that a faulty member signs', () => {
  const COPIES = 200;

  /** Stores copies of one write with the same number, highest first, and counts scanned rows. */
  async function flood() {
    const disk = memoryKeyValue();
    const scanned = { rows: 0 };
    const entries: typeof disk.entries = async function* (...args) {
      for await (const row of disk.entries(...args)) {
        scanned.rows++;
        yield row;
      }
    };
    const lan = new TestLan();
    const [a, b] = [await lan.add('a', { kv: { ...disk, entries } }), await lan.add('b')];
    const first = await accept(b, 1);
    const copies = Array.from({ length: COPIES }, (_, timeMs) =>
      signVersion(b.signer, CLUSTER, { ...first, timeMs }),
    );
    await a.store.add(copies.sort(byRank));
    scanned.rows = 0;
    return { lan, a, scanned };
  }

  it('are compared once for a whole history', async () => {
    const { lan, a } = await flood();
    const includes = vi.spyOn(Mainline.prototype, 'includes');
    onTestFinished(() => includes.mockRestore());
    const history = await versionsOf(lan, a).history(parseConcrete(PAGE), 1);
    expect(history).toMatchObject([{ siblings: [] }]);
    expect(includes).toHaveBeenCalledTimes(1);
  });

  it('cost a watch linear time', async () => {
    const { lan, a, scanned } = await flood();
    await follow(lan, a, `${a.store.incarnation}.0`)();
    // Each of the first 64 copies takes one scan, and the others take none.
    expect(scanned.rows).toBeLessThan(65 * COPIES);
  });

  it('cannot hide a purge behind a deletion', async () => {
    const [lan, a, b] = await twoHosts();
    const events = follow(lan, a);
    await accept(a, 1);
    const deletion = await accept(a, 5);
    await accept(a, 2);
    await a.store.add([signVersion(b.signer, CLUSTER, { ...deletion, isPurge: true })]);
    const history = await versionsOf(lan, a).history(parseConcrete(PAGE), 9);
    expect(history[1]?.siblings).toMatchObject([{ isPurge: true }]);
    expect(await events()).toHaveLength(4);
  });
});
