/** Exports and imports stored files with three real nodes. The tests build on each other. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { type FileEntry, type FileItem, itemsOf } from '../../../src/backup/snapshot/files.ts';
import { FilesChecker } from '../../../src/backup/snapshot/files-check.ts';
import { exportFiles } from '../../../src/backup/snapshot/files-export.ts';
import { importFiles } from '../../../src/backup/snapshot/files-import.ts';
import { contentPin, encode } from '../../../src/base/codec.ts';
import { createSigner } from '../../../src/base/envelope.ts';
import { dataDirPaths } from '../../../src/storage/datadir.ts';
import { loadIdentity } from '../../../src/storage/identity.ts';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { openStore } from '../../../src/storage/store.ts';
import { systemRandom } from '../../../src/system/system.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { rowKeys } from '../../../src/ucxl/versions/store/rows.ts';
import { signVersion } from '../../../src/ucxl/versions/store/version.ts';
import { approve, type Host, startHost } from '../../budget/world.ts';
import { digest, randomContent } from '../../dht/blocks-support.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import { quietLogger } from '../../support/world.ts';

const WAIT = { timeout: 60_000 };
const running = new Set<Host>();
let dir: string;
let a: Host;
let b: Host;
let c: Host;
let saved: Awaited<ReturnType<typeof save>>;

const at = (path: string): string => `ucxl://shared:files@bzzz:root/${path}`;
const put = ({ node: { records } }: Host, path: string, bytes: Uint8Array) =>
  records.versions.put(records.resolver, at(path), bytes, {});
const remove = ({ node: { records } }: Host, path: string) =>
  records.versions.remove(records.resolver, at(path), {});
const read = async ({ node }: Host, address: string): Promise<string> =>
  digest((await node.records.resolver.resolve(address)).bytes);
const blocksOf = ({ node }: Host) => node.records.content.blocks;
const history = async ({ node }: Host, path: string) =>
  (await node.records.versions.history(parseConcrete(at(path)), 100)).map(
    ({ version }) => version.id,
  );

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 50));
}

const synced = (): Promise<void> =>
  until(() => {
    const all = [...running].map(({ node }) => node.records.versions);
    return all.every(
      ({ isStale, unreachable, stats }) =>
        !isStale &&
        unreachable.length === 3 - all.length &&
        stats.versions === all[0]!.stats.versions,
    );
  });

async function start(name: string): Promise<Host> {
  const peers = [...running].flatMap(({ node }) => node.network.addresses());
  const settings = peers.length === 0 ? {} : { BZZZ_DHT_BOOTSTRAP_NODES: peers.join() };
  // Only the writer has a replica of large content, unless a test says otherwise.
  const host = await startHost(join(dir, name), name, steadyClock, {
    ...settings,
    BZZZ_REPLICATION: replicas,
  });
  running.add(host);
  return host;
}
let replicas = '1';

async function stop(host: Host): Promise<void> {
  if (running.delete(host)) await host.stop();
}

async function save(host: Host, meanwhile?: () => Promise<unknown>) {
  const stream = exportFiles(host.node.records);
  await meanwhile?.();
  using checker = new FilesChecker(host.node.roster.view);
  const entries: FileEntry[] = [];
  let next = await stream.next();
  for (; !next.done; next = await stream.next())
    entries.push({ ...next.value, bytes: new Uint8Array(next.value.bytes) });
  for (const entry of entries) checker.add(entry);
  checker.finish(next.value);
  return { entries, summary: next.value };
}

/** Replaces all files of a host with the saved ones. */
async function restore(host: Host, name: string): Promise<Host> {
  await stop(host);
  const store = await openStore(dataDirPaths(host.dir).db, 'existing');
  for (const prefix of ['versions!', 'blocks!', 'records!', 'links!', '/dht/']) {
    for await (const [key] of store.root.entries(prefix)) await store.root.del(key);
  }
  const deps = {
    view: host.node.roster.view,
    self: host.peerId,
    random: systemRandom,
    log: quietLogger,
    files: store.blockFiles,
  };
  await importFiles(store.root, Readable.from(saved.entries), deps);
  await importFiles(store.root, Readable.from(saved.entries), deps);
  await store.close();
  return start(name);
}

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-files-'));
  await initNode(join(dir, 'a'), 'lab', 'a');
  a = await start('a');
  await until(() => a.node.leadership.election.isLeader);
  const admit = async (name: string, second?: Host): Promise<Host> => {
    const { invitation } = await a.call<{ invitation: string }>('POST', '/v1/invitations', {
      noVoter: true,
    });
    const { peerId } = await joinNode(join(dir, name), invitation);
    if (second) await approve(second, 'admit', peerId);
    const host = await start(name);
    await until(() => host.node.roster.status === 'member');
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

/** The digest of each content, by its address. */
const written = new Map<string, string>();
const pins = new Map<string, string>();

it('exports content that only other hosts have, and ignores later writes', async () => {
  for (const [host, path, size] of [
    [a, 'note', 0],
    [b, 'note', 32_768],
    [c, 'note', 9],
    [c, 'log', 600_000],
    [c, 'log', 700_000],
    [a, 'of-a', 40_000],
    [b, 'of-b', 40_000],
    [b, 'deleted', 5],
  ] as const) {
    const bytes = randomContent(path, size);
    const { address, pin } = await put(host, path, bytes);
    if (path !== 'deleted') written.set(address, digest(bytes));
    pins.set(path, pin);
    await synced();
  }
  await remove(b, 'deleted');
  await blocksOf(c).unpin((await put(c, 'released', randomContent('released', 50_000))).pin);
  for (const bytes of [randomContent('bare', 7), randomContent('bare', 70_000)]) {
    written.set(
      (await a.node.records.resolver.putContent(at('bare'), bytes)).address,
      digest(bytes),
    );
  }
  await synced();
  await a.node.records.files.contents.drop([pins.get('note')!]);
  const pruned = pins.get('deleted')!;
  for (const { node } of running)
    await node.records.files.contents.drop([pruned], new Map([[pruned, 7]]));
  expect(blocksOf(a).has(pins.get('log')!)).toBe(false);

  saved = await save(a, () => put(a, 'late', Uint8Array.of(1)));
  expect(saved.summary).toMatchObject({ addresses: 6, versions: 10, contents: 8, missing: 0 });
  // The two versions of the log share two blocks.
  expect(saved.entries.filter(({ name }) => name.endsWith('.block'))).toHaveLength(7);
});

it.each<[FileItem['t'], string]>([
  ['block', 'lacks a block'],
  ['small', 'lacks its content'],
  ['version', 'lacks a parent'],
])('rejects entries without their first %s', (kind, message) => {
  const items = saved.entries.flatMap(itemsOf);
  items.splice(
    items.findIndex(({ t }) => t === kind),
    1,
  );
  using checker = new FilesChecker(a.node.roster.view);
  expect(() => {
    for (const item of items)
      checker.add(
        item.t === 'block' ? { name: '.block', ...item } : { name: '.pack', bytes: encode([item]) },
      );
  }).toThrow(message);
});

it('reports unavailable content as missing, unless it is old and every host lacks it', async () => {
  const { pin } = await put(c, 'lost', randomContent('lost', 50_000));
  await put(c, 'lost-copy', randomContent('lost', 50_000));
  await blocksOf(c).drop(pin);
  await synced();
  const example = `version 1 of ${at('lost')}`;
  expect((await save(a)).summary).toMatchObject({ missing: 1, missingExamples: [example] });
  await remove(a, 'lost');
  expect((await save(a)).summary.missingExamples).toEqual([`version 1 of ${at('lost-copy')}`]);
  await remove(a, 'lost-copy');
  expect((await save(a)).summary.missing).toBe(0);
  expect(await itemOf(pin)).toMatchObject({ t: 'deleted' });
  await stop(c);
  expect((await save(a)).summary.missingExamples).toContain(example);
  c = await start('c');
  await synced();
});

it("exports a file's blocks although a version presents their list as small content", async () => {
  const { pin } = await put(a, 'victim', randomContent('victim', 50_000));
  const { store, contents, clusterId } = a.node.records.files;
  const blocks = async () => (await save(a)).entries.filter(({ name }) => name.endsWith('.block'));
  const before = (await blocks()).length;
  const list = blocksOf(a).describe(pin).list!;
  const signer = createSigner((await loadIdentity(dataDirPaths(c.dir)))!);
  const body = { at: at('decoy'), seq: 1, parents: [], timeMs: 0, type: 'text/plain' };
  await contents.put([list], new Map([[pin, c.peerId]]));
  await store.add([signVersion(signer, clusterId, { ...body, pin, size: list.length })]);
  expect((await blocks()).length).toBe(before);
  await remove(a, 'decoy');
  await synced();
});

it('does not wait forever for a file that only a removed host could delete', async () => {
  const { versions, resolver } = c.node.records;
  const address = at('own').replace('shared', 'self');
  const { pin } = await versions.put(resolver, address, randomContent('own', 50_000), {});
  await blocksOf(c).drop(pin);
  await synced();
  expect((await save(a)).summary.missing).toBe(1);
  using _removed = vi
    .spyOn(a.node.records.files, 'isMember')
    .mockImplementation((peer) => peer !== c.peerId);
  expect((await save(a)).summary.missing).toBe(0);
});

/** Returns the item that a snapshot of `a` has for a large content. */
async function itemOf(pin: string): Promise<FileItem | undefined> {
  const items = (await save(a)).entries.flatMap(itemsOf);
  return items.find((item) =>
    item.t === 'large' ? contentPin(item.bytes) === pin : 'pin' in item && item.pin === pin,
  );
}

it('exports content that one of its two authors has unpinned, or reports it as missing', async () => {
  const bytes = randomContent('twice', 50_000);
  const { pin } = await put(b, 'twice-b', bytes);
  await blocksOf(b).unpin(pin);
  await synced();
  await put(c, 'twice-c', bytes);
  await synced();
  expect(blocksOf(a).describe(pin).isUnpinned).toBe(true);
  // A restored host would delete content that it holds for b.
  expect(await itemOf(pin)).toMatchObject({ t: 'large', by: c.peerId });

  await blocksOf(c).drop(pin);
  expect((await save(a)).summary.missingExamples).toContain(`version 1 of ${at('twice-c')}`);
  await put(c, 'twice-c', bytes);
  await blocksOf(c).unpin(pin);
  await synced();
  expect(await itemOf(pin)).toMatchObject({ t: 'deleted' });
});

it('exports content that its author has unpinned and stored again', async () => {
  const bytes = randomContent('again', 50_000);
  const { pin } = await put(c, 'again', bytes);
  await blocksOf(c).unpin(pin);
  await put(c, 'again', bytes);
  await put(c, 'again', Uint8Array.of(1));
  await synced();
  expect(blocksOf(a).describe(pin).isUnpinned).toBe(true);
  expect(await itemOf(pin)).toMatchObject({ t: 'large' });

  await blocksOf(c).unpin(pin);
  using reads = vi.spyOn(blocksOf(a), 'read');
  expect(await itemOf(pin)).toMatchObject({ t: 'deleted' });
  // Old content that its author has unpinned costs no search for blocks.
  expect(reads.mock.calls.map(([list]) => contentPin(list))).not.toContain(pin);
});

// The snapshot has the keep statement of its saver, a, but not that of b.
it.each(['a', 'b'])(
  'does not revive deleted files when %s rejoins',
  async (name) => {
    const [old, path] = [name === 'a' ? a : b, `of-${name}`];
    const pin = pins.get(path)!;
    await remove(old, path);
    await blocksOf(old).unpin(pin);
    await synced();
    replicas = '3';
    const host = await restore(old, name);
    if (name === 'a') a = host;
    else b = host;
    expect(blocksOf(host).has(pin)).toBe(true);
    await synced();
    await expect(read(host, at(path))).rejects.toMatchObject({ code: 'GONE' });
    await expect.poll(() => [a, b, c].some((one) => blocksOf(one).has(pin)), WAIT).toBe(false);
    expect(await put(host, path, Uint8Array.of(2))).toMatchObject({ version: 3, merged: [] });
  },
  120_000,
);

it('reads every version after all hosts were lost and two were restored', async () => {
  const before = await history(a, 'note');
  for (const host of running) await stop(host);
  a = await restore(a, 'a');
  for (const [address, hash] of written) expect(await read(a, address)).toBe(hash);
  b = await restore(b, 'b');
  await synced();
  expect(await history(b, 'note')).toEqual(before);
  for (const path of ['deleted', 'released'])
    await expect(read(b, at(path))).rejects.toMatchObject({ code: 'GONE' });
  const pruned = await b.node.records.versions.prunedVersion(pins.get('deleted')!);
  expect(pruned).toMatchObject({ at: at('deleted'), seq: 1 });
  expect((await save(b)).summary).toEqual(saved.summary);
  expect(await put(b, 'log', Uint8Array.of(3))).toMatchObject({ version: 3, ack: 'quorum' });
});

it('leaves out a corrupt version and its descendants', async () => {
  await a.node.store.root.sub('versions').put(rowKeys.feed(1), new Uint8Array(40));
  expect((await save(a)).summary).toMatchObject({ versions: 9, missing: 2 });
});
