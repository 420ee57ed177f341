/** Purges and loses files on three real nodes, and searches their data directories. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { FileEntry } from '../../../src/backup/snapshot/files.ts';
import { FilesChecker } from '../../../src/backup/snapshot/files-check.ts';
import { exportFiles, type FileSources } from '../../../src/backup/snapshot/files-export.ts';
import { importFiles } from '../../../src/backup/snapshot/files-import.ts';
import type { PeerId } from '../../../src/base/brands.ts';
import { contentPin } from '../../../src/base/codec.ts';
import type { VersionStorage } from '../../../src/node/records/versions.ts';
import type { PurgeResponse } from '../../../src/schemas/purge-schemas.ts';
import type { DiagnosisResponse } from '../../../src/schemas/schemas.ts';
import { dataDirPaths } from '../../../src/storage/datadir.ts';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { openStore } from '../../../src/storage/store.ts';
import { systemRandom as random } from '../../../src/system/system.ts';
import { readAll } from '../../../src/ucxl/content.ts';
import { contentLocation } from '../../../src/ucxl/locations.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { approve, type Host, startHost } from '../../budget/world.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import { quietLogger as log } from '../../support/world.ts';

vi.setConfig({ testTimeout: 120_000 });
const WAIT = { timeout: 60_000 };
const PURGED = { code: 'GONE', details: { purged: true } };
const running = new Set<Host>();
let dir: string;
let a: Host;
let b: Host;
let c: Host;

const at = (path: string): string => `ucxl://shared:files@bzzz:root/${path}`;
const put = ({ node: { records } }: Host, path: string, bytes: Uint8Array, request?: string) =>
  records.versions.put(records.resolver, at(path), bytes, request ? { request } : {});
const read = async ({ node }: Host, address: string): Promise<string> =>
  contentPin((await node.records.resolver.resolve(address)).bytes);

/** Repeats the purge until no running host is pending, which a slow machine may need. */
const purge = (host: Host, path: string): Promise<PurgeResponse> =>
  vi.waitFor(async () => {
    const done = await host.node.records.purger.purge(parseConcrete(at(path)));
    expect(done.erased).toHaveLength(running.size);
    return done;
  }, WAIT);

const synced = (): Promise<void> =>
  vi.waitFor(() => {
    const all = [...running].map(({ node }) => node.records.versions);
    for (const { isStale, unreachable, stats } of all) {
      const expected = [false, 3 - all.length, all[0]!.stats.versions];
      expect([isStale, unreachable.length, stats.versions]).toEqual(expected);
    }
  }, WAIT);

/** Counts the secrets of which the host's files have a part. Random bytes are not compressed. */
async function onDisk(host: Host, secrets: readonly Buffer[]): Promise<number> {
  const found = new Set<Buffer>();
  for (const entry of await readdir(host.dir, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    // A compaction may delete the file in the meantime.
    const bytes = await readFile(join(entry.parentPath, entry.name)).catch(() => Buffer.alloc(0));
    for (const secret of secrets) {
      const parts = [secret.subarray(0, 16), secret.subarray(-16)];
      if (parts.some((part) => bytes.includes(part))) found.add(secret);
    }
  }
  return found.size;
}

async function start(name: string): Promise<Host> {
  const peers = [...running].flatMap(({ node }) => node.network.addresses());
  const settings = peers.length === 0 ? {} : { BZZZ_DHT_BOOTSTRAP_NODES: peers.join() };
  const host = await startHost(join(dir, name), name, steadyClock, settings);
  running.add(host);
  return host;
}

async function stop(host: Host): Promise<void> {
  if (running.delete(host)) await host.stop();
}

async function save({ node }: Host): Promise<readonly FileEntry[]> {
  const stream = exportFiles(node.records);
  using checker = new FilesChecker(node.roster.view);
  const entries: FileEntry[] = [];
  let next = await stream.next();
  for (; !next.done; next = await stream.next())
    entries.push({ ...next.value, bytes: new Uint8Array(next.value.bytes) });
  for (const entry of entries) checker.add(entry);
  checker.finish(next.value);
  expect(next.value.missing).toBe(0);
  return entries;
}

/** Stops a host, and replaces all its files with the saved ones. */
async function restore(host: Host, entries: readonly FileEntry[]): Promise<void> {
  await stop(host);
  const store = await openStore(dataDirPaths(host.dir).db, 'existing');
  for (const prefix of ['versions!', 'blocks!', 'records!', 'links!', '/dht/']) {
    for await (const [key] of store.root.entries(prefix)) await store.root.del(key);
  }
  const { view } = host.node.roster;
  const deps = { view, self: host.peerId, random, log, files: store.blockFiles };
  await importFiles(store.root, Readable.from(entries), deps);
  await store.close();
}

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-purge-'));
  await initNode(join(dir, 'a'), 'lab', 'a');
  a = await start('a');
  await vi.waitUntil(() => a.node.leadership.election.isLeader, WAIT);
  const admit = async (name: string, second?: Host): Promise<Host> => {
    const body = { noVoter: true };
    const { invitation } = await a.call<{ invitation: string }>('POST', '/v1/invitations', body);
    const { peerId } = await joinNode(join(dir, name), invitation);
    if (second) await approve(second, 'admit', peerId);
    const host = await start(name);
    await vi.waitUntil(() => host.node.roster.status === 'member', WAIT);
    return host;
  };
  b = await admit('b');
  c = await admit('c', b);
  await synced();
}, 120_000);

afterAll(async () => {
  for (const host of running) await stop(host);
  await rm(dir, { recursive: true, force: true });
});

it('erases every kind of content from all disks, and accepts the same bytes later', async () => {
  const secrets = [40, 32_768, 50_000, 1_500_000].map((size) => randomBytes(size));
  const addresses = [at('secret'), at('*~1/secret')];
  for (const [i, bytes] of secrets.entries()) {
    addresses.push((await put(i % 2 ? a : b, 'secret', bytes, `${i}`.repeat(32))).address);
    await synced();
  }
  // `announce` also stores small content in the journal and in the DHT.
  await b.node.records.resolver.putContent(at('secret'), secrets[0]!);
  for (const host of running)
    await vi.waitFor(async () => expect(await onDisk(host, secrets)).toBe(4), WAIT);
  for (const address of addresses) await read(c, address);
  await a.node.records.versions.remove(a.node.records.resolver, at('secret'), {});
  await synced();

  expect(await purge(c, 'secret')).toMatchObject({ version: 6, versions: 4, contents: 4 });
  for (const host of running) {
    expect(await onDisk(host, secrets)).toBe(0);
    for (const address of addresses)
      await expect(read(host, address)).rejects.toMatchObject(PURGED);
    await expect(put(host, 'secret', secrets[2]!, '2'.repeat(32))).rejects.toMatchObject(PURGED);
  }
  expect((await purge(a, 'secret')).version).toBe(6);

  for (const bytes of secrets) {
    expect((await put(b, 'secret', bytes)).ack).toBe('quorum');
    await synced();
    for (const host of running) expect(await read(host, at('secret'))).toBe(contentPin(bytes));
  }
  await expect(read(a, at('*~1/secret'))).rejects.toMatchObject(PURGED);
});

it('keeps content that another file has, until that file is purged too', async () => {
  const secrets = [randomBytes(100), randomBytes(60_000)];
  for (const bytes of secrets) for (const path of ['one', 'two']) await put(a, path, bytes);
  await synced();
  const { contents, kept } = await purge(a, 'one');
  expect([contents, kept.map(({ addresses }) => addresses)]).toEqual([
    0,
    [[at('two')], [at('two')]],
  ]);
  await expect(read(b, at('*~1/one'))).rejects.toMatchObject(PURGED);
  for (const [i, bytes] of secrets.entries())
    expect(await read(b, at(`*~${i + 1}/two`))).toBe(contentPin(bytes));
  expect(await purge(b, 'two')).toMatchObject({ contents: 2, kept: [] });
  for (const host of running) expect(await onDisk(host, secrets)).toBe(0);
});

it('reports an offline host as pending, and erases its copies when it returns', async () => {
  const secrets = [randomBytes(100), randomBytes(60_000)];
  for (const bytes of secrets) await put(c, 'away', bytes);
  await synced();
  await stop(c);
  await synced();
  expect((await purge(a, 'away')).pending).toEqual([c.peerId]);
  c = await start('c');
  await vi.waitFor(async () => expect(await onDisk(c, secrets)).toBe(0), WAIT);
  await synced();
  for (const host of running) expect(await onDisk(host, secrets)).toBe(0);
});

it('refuses the copies of a host that has not erased them yet', async () => {
  const [small, large] = [randomBytes(100), randomBytes(60_000)];
  await put(c, 'old', small);
  const { pin } = await put(c, 'old', large);
  await synced();
  const { backends, content, files } = c.node.records;
  const paused = vi.spyOn(files.purges, 'settle').mockResolvedValue();
  const done = await a.node.records.purger.purge(parseConcrete(at('old')));
  expect(done.pending).toEqual([c.peerId]);
  for (const { node } of [a, b])
    await vi.waitUntil(() => node.records.files.purges.isErased(pin), WAIT);
  const { namespace, suffix } = contentLocation(contentPin(small));
  expect((await backends.store.put(namespace, suffix, small)).holders).toEqual([c.peerId]);
  expect((await content.blocks.ensure(pin)).holders).toEqual([c.peerId]);
  for (const host of [a, b]) expect(await onDisk(host, [small, large])).toBe(0);
  paused.mockRestore();
  await stop(c);
  c = await start('c');
  await vi.waitFor(async () => expect(await onDisk(c, [small, large])).toBe(0), WAIT);
  await synced();
});

it('leaves no block and no list of a write that is refused, or that a crash ends', async () => {
  const secrets = [60_000, 1_500_000, 60_000].map((size) => randomBytes(size));
  const { records } = c.node;
  const ensure = records.content.blocks.ensure.bind(records.content.blocks);
  const pins: string[] = [];
  /** Runs `work` between the upload and the vote of a conditional write. */
  const race = (bytes: Uint8Array, ifVersion: number, work: () => Promise<unknown>) => {
    vi.spyOn(records.content.blocks, 'ensure').mockImplementationOnce(async (...args) => {
      pins.push(args[0]);
      const outcome = await ensure(...args);
      await work();
      return outcome;
    });
    return records.versions.put(records.resolver, at('race'), bytes, { ifVersion });
  };
  for (const [i, bytes] of secrets.slice(0, 2).entries()) {
    const refused = race(bytes, i, () => put(a, 'race', randomBytes(40)).then(synced));
    await expect(refused).rejects.toMatchObject({ code: 'CONFLICT' });
    for (const { node } of running)
      await vi.waitUntil(() => !node.records.content.blocks.has(pins[i]!), WAIT);
  }
  await new Promise((uploaded) => {
    void race(secrets[2]!, 2, () => new Promise(() => uploaded(undefined)));
  });
  expect(await onDisk(a, secrets.slice(2))).toBe(1);
  await stop(c);
  await synced();
  expect((await purge(a, 'race')).pending).toEqual([c.peerId]);
  c = await start('c');
  await purge(a, 'race');
  for (const host of running) {
    expect(await onDisk(host, secrets)).toBe(0);
    for await (const record of host.node.records.files.contentRecords())
      expect(pins).not.toContain(contentPin(record));
  }
  await synced();
});

it('reads large content whose block list only the holders have', async () => {
  const bytes = randomBytes(60_000);
  const { blocks } = a.node.records.content;
  const { root } = await blocks.add([bytes]);
  expect(await read(b, at(`*=${root}/unlisted`))).toBe(contentPin(bytes));
  await blocks.unpin(root);
});

it('tells lost content from unreachable, deleted and uncopied content', async () => {
  const sizes = { small: 100, large: 60_000, deleted: 60_000, single: 100 };
  const pins = new Map<string, string>();
  for (const [path, size] of Object.entries(sizes))
    pins.set(path, (await put(c, path, randomBytes(size))).pin);
  await synced();
  const drop = async ({ node: { records } }: Host, path: string): Promise<void> => {
    // A later scan would notice the gap, and fetch the content again.
    await (records.files as FileSources & VersionStorage).wantList.scan();
    await records.files.contents.drop([pins.get(path)!]);
    await records.content.blocks.drop(pins.get(path)!);
  };
  const find = async (without: readonly PeerId[] = []) => {
    const { lost, unreachable } = await a.node.records.lostContent.find({ without });
    return [lost, unreachable].map(({ files }) => files.map(({ address }) => address).sort());
  };
  expect(await find()).toEqual([[], []]);
  await c.node.records.content.blocks.unpin(pins.get('deleted')!);
  await expect(read(a, at('deleted'))).rejects.toThrow('was deleted');
  await Promise.all([a, b, c].flatMap((host) => [drop(host, 'small'), drop(host, 'large')]));
  for (const host of [a, b]) await drop(host, 'single');
  const lost = [at('large'), at('small')];
  expect(await find()).toEqual([lost, []]);
  expect(await find([c.peerId])).toEqual([[at('large'), at('single'), at('small')], []]);
  expect(await find([a.peerId])).toEqual([lost, []]);
  for (const address of lost)
    await expect(read(a, address)).rejects.toMatchObject({ details: { lost: true, version: 1 } });
  const { read: stream } = await a.node.records.reads.open(at('large'), { consistent: true });
  await expect(readAll(stream(), sizes.large)).rejects.toMatchObject({
    code: 'NOT_FOUND',
    details: { lost: true, asked: 2, lacking: 2 },
  });
  const { findings } = await a.call<DiagnosisResponse>('GET', '/v1/doctor');
  expect(findings.find(({ id }) => id === 'files-lost')?.text).toMatch(/2 files .*: large, small$/);

  await stop(c);
  await synced();
  expect(await find()).toEqual([[], [at('large'), at('single'), at('small')]]);
  for (const address of lost)
    await expect(read(a, address)).rejects.toMatchObject({ details: { certain: false } });
  c = await start('c');
  for (const path of pins.keys())
    await a.node.records.versions.remove(a.node.records.resolver, at(path), {});
  await synced();
  expect(await find()).toEqual([[], []]);
});

it('erases the content of versions that were dropped before the purge', async () => {
  const secrets = [100, 100, 50_000, 100].map((size) => randomBytes(size));
  for (const bytes of secrets) await put(a, 'rotated', bytes);
  await synced();
  await a.node.records.versions.compact(parseConcrete(at('rotated')), 1, { mayDrop: true });
  const { store } = a.node.records.files;
  await vi.waitUntil(async () => (await store.history(at('rotated'))).versions === 1, WAIT);
  expect(await onDisk(a, secrets)).toBe(4);
  await purge(b, 'rotated');
  for (const host of running) expect(await onDisk(host, secrets)).toBe(0);
});

it('keeps the purge in new snapshots, and applies it to a host restored from an old one', async () => {
  const secrets = [randomBytes(100), randomBytes(60_000)];
  const addresses = [at('saved'), at('*~1/saved')];
  for (const bytes of secrets) addresses.push((await put(c, 'saved', bytes)).address);
  await synced();
  const before = await save(c);
  await purge(a, 'saved');
  const after = await save(b);
  const has = (entries: readonly FileEntry[]) =>
    secrets.map((secret) => entries.some(({ bytes }) => Buffer.from(bytes).includes(secret)));
  expect([has(before), has(after)]).toEqual([
    [true, true],
    [false, false],
  ]);
  await restore(c, before);
  await restore(b, after);
  await stop(a);
  b = await start('b');
  for (const address of addresses) await expect(read(b, address)).rejects.toMatchObject(PURGED);
  c = await start('c');
  await vi.waitFor(async () => expect(await onDisk(c, secrets)).toBe(0), WAIT);
  expect(await onDisk(b, secrets)).toBe(0);
  for (const address of addresses) await expect(read(c, address)).rejects.toMatchObject(PURGED);
});
