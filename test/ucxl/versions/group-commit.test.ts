/** Tests that concurrent writes share commits and messages, and what a failed write leaves behind. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { openStore } from '../../../src/storage/store.ts';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import { ContentStore } from '../../../src/ucxl/versions/store/content-store.ts';
import { MAX_PUSH_VERSIONS } from '../../../src/ucxl/versions/sync/pusher.ts';
import {
  decodePush,
  decodePushResponse,
  encodePush,
  TOPICS,
} from '../../../src/ucxl/versions/sync/wire.ts';
import { reserveWith } from '../../support/small-disk.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const pinOf = (text: string): string => contentPin(utf8Bytes(text));
const nextTurn = (): Promise<void> => new Promise((done) => setImmediate(done));
const times = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

/** Writes each text at its own address, all at once. */
const putAll = (host: TestHost, texts: readonly string[]) =>
  Promise.allSettled(texts.map((text, i) => putText(host, text, { at: `${PAGE}/${i}` })));

/** Records the number of versions in each push that a host receives. */
function pushSizes(lan: TestLan, host: TestHost): number[] {
  const sizes: number[] = [];
  lan.override(host, TOPICS.push, (honest) => (from, body) => {
    sizes.push(decodePush(body).versions.length);
    return honest(from, body);
  });
  return sizes;
}

/** The usage in memory must match the disk. */
async function expectUsage({ kv, contents }: TestHost, bytes: number): Promise<void> {
  const reopened = await ContentStore.open(kv);
  expect([contents.usage.bytes, reopened.usage.bytes]).toEqual([bytes, bytes]);
}

// Each scan or system call holds up all writes on the host for a turn of the event loop.
describe('a commit does not wait', () => {
  async function withScans() {
    const lan = new TestLan();
    const disk = memoryKeyValue();
    const entries = vi.fn(disk.entries);
    return { lan, entries, host: await lan.add('a', { kv: { ...disk, entries } }) };
  }

  it('for a scan if several hosts have written concurrently', async () => {
    const { lan, host, entries } = await withScans();
    const authors = [await lan.add('b'), await lan.add('c'), await lan.add('d')];
    lan.cut = () => true;
    const versions = [];
    for (const author of authors)
      for (const n of times(3)) versions.push((await putText(author, `${n}`)).version);
    entries.mockClear();
    expect(await host.store.add(versions)).toEqual(versions.map(() => ({ state: 'added' })));
    expect(entries).not.toHaveBeenCalled();
  });

  it('for a scan if a version with a shared content arrives again', async () => {
    const { host, entries } = await withScans();
    await putText(host, 'shared', { at: `${PAGE}/kept`, keep: 1 });
    const { version } = await putText(host, 'shared');
    expect(host.store.hasFloors).toBe(true);
    entries.mockClear();
    expect(await host.store.add([version])).toEqual([{ state: 'known' }]);
    await host.contents.put([utf8Bytes('shared')], new Map([[pinOf('shared'), version.author]]));
    expect(entries).not.toHaveBeenCalled();
  });

  it('while the host makes room for a purge', async () => {
    const lan = new TestLan();
    const reserve = reserveWith(async () => 2 ** 40);
    await reserve.maintain();
    const [host, purger] = [await lan.add('a', { reserve }), await lan.add('b')];
    await putText(purger, 'secret');
    await lan.syncAll();
    const room = Promise.withResolvers<void>();
    const prepare = vi.spyOn(reserve, 'prepareDeletion').mockReturnValue(room.promise);
    const purging = versionsOf(lan, purger).purge(parseConcrete(PAGE), {});
    await vi.waitUntil(() => prepare.mock.calls.length > 0);
    await putText(host, 'other', { at: `${PAGE}/other` });
    expect(await host.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 1 });
    room.resolve();
    expect(await lan.runUntilSettled(purging)).toMatchObject({ purged: 1 });
  });
});

it('with 16 writes in flight, each host makes at most 0.25 fsyncs per write', async () => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-commits-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const lan = new TestLan();
  lan.latency = nextTurn;
  const commits = { a: [] as boolean[], b: [] as boolean[], c: [] as boolean[] };
  for (const [name, synced] of Object.entries(commits)) {
    const store = await openStore(join(home, name), 'create');
    onTestFinished(() => store.close());
    const batch: KeyValue['batch'] = (ops, options) => {
      synced.push(options?.sync === true);
      return store.root.batch(ops, options);
    };
    await lan.add(name, { kv: { ...store.root, batch } });
  }
  const sizes = pushSizes(lan, lan.hosts[1]!);
  await Promise.all(
    times(16).map(async (client) => {
      for (const n of times(10)) {
        // The clients are out of step, as requests from a network are.
        for (const _ of times((client + n) % 4)) await nextTurn();
        const at = `${PAGE}/${client}/${n}`;
        expect((await putText(lan.hosts[0]!, at, { at })).holders).toHaveLength(3);
      }
    }),
  );
  for (const synced of Object.values(commits)) {
    expect(synced, 'a content has no commit of its own').not.toContain(false);
    expect(synced.length / 160).toBeLessThanOrEqual(0.25);
  }
  expect(sizes.length / 160).toBeLessThanOrEqual(0.25);
});

it('a small write takes one message and one commit of 13 rows per host, and no later scan', async () => {
  const lan = new TestLan();
  const logs = { a: [] as string[], b: [] as string[] };
  const tableOf = (key: string): string => key.replace(/\/.*/, '');
  for (const [name, log] of Object.entries(logs)) {
    const disk = memoryKeyValue();
    const get: KeyValue['get'] = (key) => {
      log.push(`read ${tableOf(key)}`);
      return disk.get(key);
    };
    const batch: KeyValue['batch'] = (ops, options) => {
      const tables = ops.map(({ key }) => tableOf(key));
      log.push(`commit ${tables.sort().join(' ')}`);
      return disk.batch(ops, options);
    };
    await lan.add(name, { kv: { ...disk, get, batch } });
    log.length = 0;
  }
  const sizes = pushSizes(lan, lan.hosts[1]!);
  await putText(lan.hosts[0]!, 'text');
  for (const { wantList } of lan.hosts) await wantList.scan();
  const latest = ['read a', 'read A'];
  const stored = [...latest, 'read R', 'read k', 'commit R a b c f h i k m o s total u'];
  expect(logs).toEqual({
    a: ['read m', ...latest, 'read m', ...stored],
    b: stored,
  });
  expect(sizes).toEqual([1]);
});

it.each(['the same run', 'a later run'])(
  'a content that is stored again in %s loses its tombstone',
  async (run) => {
    const lan = new TestLan();
    const first = await lan.add('a');
    await putText(first, 'text');
    await first.contents.drop([pinOf('text')], new Map([[pinOf('text'), 0]]));
    const host = run === 'the same run' ? first : await new TestLan().add('a', { kv: first.kv });
    expect(await host.contents.tombstone(pinOf('text'))).toBe(0);
    await putText(host, 'text');
    expect(await host.contents.tombstone(pinOf('text'))).toBeUndefined();
  },
);

describe('a push', () => {
  it('is limited in versions and in bytes', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    const sizes = pushSizes(lan, b);
    await putAll(a, times(MAX_PUSH_VERSIONS + 1).map(String));
    await putAll(
      a,
      times(6).map((i) => `${i}`.repeat(32_768)),
    );
    expect(sizes).toEqual([MAX_PUSH_VERSIONS, 1, 4, 2]);
  });

  it('acknowledges each of its versions separately', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    await lan.add('b', { maxContentBytes: 2_000 });
    const results = await putAll(a, ['short', 'long'.repeat(1_000), 'brief']);
    const acks = results.map((result) => result.status === 'fulfilled' && result.value.ack);
    expect(acks).toEqual(['quorum', 'local', 'quorum']);
  });

  it('is repeated if it overtook the push of its parent', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    const overtaken = Promise.withResolvers<void>();
    let pushes = 0;
    lan.override(b, TOPICS.push, (honest) => async (from, body) => {
      if (++pushes === 1) await overtaken.promise;
      const response = await honest(from, body);
      overtaken.resolve();
      return response;
    });
    const written = await Promise.all([putText(a, 'parent'), putText(a, 'child')]);
    expect([written.map(({ ack }) => ack), pushes]).toEqual([['quorum', 'quorum'], 3]);
  });
});

describe('within one commit', () => {
  it('a content that several versions share is charged once', async () => {
    const host = await new TestLan().add('a');
    await putAll(host, ['same', 'same', 'same']);
    expect(host.store.end).toBe(3);
    await expectUsage(host, 4 + 256);
  });

  it('the quota holds, and a refused write leaves neither a version nor a content', async () => {
    const host = await new TestLan().add('a', { maxContentBytes: 2 * 2 * (1 + 256) });
    const results = await putAll(host, ['1', '2', '3', '1']);
    const codes = results.map((result) =>
      result.status === 'rejected' ? result.reason.code : 'ok',
    );
    expect(codes).toEqual(['ok', 'ok', 'TOO_LARGE', 'ok']);
    expect([host.store.end, await host.contents.get(pinOf('3'))]).toEqual([3, undefined]);
    await expectUsage(host, 2 * (1 + 256));
  });

  it('a content is stored only if a version that references it is', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    lan.cut = () => true;
    await putText(a, 'parent');
    const orphans = [await putText(a, 'shared'), await putText(a, 'unreferenced')];
    const other = await putText(a, 'shared', { at: `${PAGE}/other` });
    const versions = [...orphans, other].map(({ version }) => version.envelope);
    const push = encodePush({ versions, contents: ['shared', 'unreferenced'].map(utf8Bytes) });
    const response = await lan.ask(a.signer.peerId, b, TOPICS.push, push);
    expect(decodePushResponse(response).taken).toEqual(['early', 'early', 'added']);
    expect(await b.contents.has(pinOf('shared'))).toBe(true);
    await expectUsage(b, 6 + 256);
  });
});

it.each([false, true])('usage is right after a failed commit (on disk: %s)', async (isOnDisk) => {
  const disk = memoryKeyValue();
  let fails = true;
  const batch: KeyValue['batch'] = async (ops) => {
    if (!fails || isOnDisk) await disk.batch(ops);
    if (fails) throw new BzzzError('DISK_FAILED', 'the disk is full');
  };
  const host = await new TestLan().add('a', { kv: { ...disk, batch } });
  const results = await putAll(host, ['1', '2']);
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
  fails = false;
  await putText(host, '3');
  const stored = isOnDisk ? 3 : 1;
  expect([host.store.end, await host.contents.has(pinOf('1'))]).toEqual([stored, isOnDisk]);
  await expectUsage(host, stored * (1 + 256));
});

it.each([false, true])('A12: reads see a commit once the disk does (fails: %s)', async (fails) => {
  const disk = memoryKeyValue();
  let commit: KeyValue['batch'] = (ops) => disk.batch(ops);
  const host = await new TestLan().add('a', { kv: { ...disk, batch: (ops) => commit(ops) } });
  const seen: (number | undefined)[] = [];
  const read = async (): Promise<void> => {
    seen.push((await host.store.latest(parseSeries(PAGE)))?.seq);
  };
  await putText(host, 'one');
  await read();
  commit = async (ops) => {
    await read();
    await disk.batch(ops);
    await read();
    if (fails) throw new BzzzError('DISK_FAILED', 'the disk is full');
  };
  await Promise.allSettled([putText(host, 'two')]);
  await read();
  expect(seen).toEqual([1, 1, 2, 2]);
});

it.each(times(3))('pruning never takes the content of a concurrent write (%i)', async (turns) => {
  const disk = memoryKeyValue();
  const batch: KeyValue['batch'] = (ops) => nextTurn().then(() => disk.batch(ops));
  const host = await new TestLan().add('a', { kv: { ...disk, batch } });
  const pin = pinOf('text');
  await putText(host, 'text');
  let isReferenced = false;
  host.store.onAdded(() => {
    isReferenced = true;
  });
  const written = putText(host, 'text', { at: `${PAGE}/again` });
  for (const _ of times(turns)) await nextTurn();
  await host.contents.drop([pin], new Map([[pin, 0]]), () => isReferenced);
  await written;
  expect([await host.contents.has(pin), await host.contents.tombstone(pin)]).toEqual([
    true,
    undefined,
  ]);
  await expectUsage(host, 4 + 256);
});
