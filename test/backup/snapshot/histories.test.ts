/** Exports, verifies and imports long, compacted and corrupt histories, on hosts in memory. */
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { type FileEntry, type FileItem, itemsOf } from '../../../src/backup/snapshot/files.ts';
import { FilesChecker } from '../../../src/backup/snapshot/files-check.ts';
import { type ExportedRecords, exportFiles } from '../../../src/backup/snapshot/files-export.ts';
import { importFiles } from '../../../src/backup/snapshot/files-import.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin, encode } from '../../../src/base/codec.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { rowKeys } from '../../../src/ucxl/versions/store/rows.ts';
import { signVersion, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { DELETION } from '../../../src/ucxl/versions/writer.ts';
import { quietLogger as log, memoryKeyValue, testRandom } from '../../support/world.ts';
import { CLUSTER, PAGE, putText, type TestHost, TestLan } from '../../ucxl/versions/support.ts';

const view = { clusterId: CLUSTER };
const at = (path: string): string => `${PAGE}.${path}`;
const newHost = (): Promise<TestHost> => new TestLan().add('a');

/** The hosts have no large content and no record store. */
function exportOf({ store, contents, purges, signer, exchange }: TestHost) {
  const files = { store, contents, purges, ...view, self: signer.peerId, isMember: () => true };
  return exportFiles({
    files: { ...files, fetcher: exchange.fetcher, contentRecords: () => Readable.from([]) },
    versions: { isStale: false, unreachable: [], isDeleted: ({ pin }: Version) => pin === null },
    content: { blocks: { has: () => false, describe: () => ({ statements: [] }) } },
    backends: { store: { get: async () => undefined, usesNetwork: true } },
  } as unknown as ExportedRecords);
}

async function save(host: TestHost, meanwhile?: () => Promise<unknown>) {
  const stream = exportOf(host);
  await meanwhile?.();
  using checker = new FilesChecker(view);
  const entries: FileEntry[] = [];
  let next = await stream.next();
  for (; !next.done; next = await stream.next()) entries.push(next.value);
  for (const entry of entries) checker.add(entry);
  checker.finish(next.value);
  expect(next.value.failure).toBeUndefined();
  return { entries, summary: next.value };
}

async function restore(entries: readonly FileEntry[]): Promise<TestHost> {
  const root = memoryKeyValue();
  const files = { list: async () => [] } as never;
  const deps = { view, self: 'self' as never, random: testRandom('restore'), log, files };
  await importFiles(root, Readable.from(entries), deps);
  const host = await new TestLan().add('a', { kv: root.sub('versions') });
  await host.compactor.flush();
  return host;
}

async function stateOf({ store, contents }: TestHost) {
  const records = await Array.fromAsync(store.records(0), async ([version]) => ({
    ...version,
    floor: await store.floorOf(version.at),
    latest: await store.latest(parseSeries(version.at)),
    content: await contents.get(version.pin ?? ''),
  }));
  const expiring = await Array.fromAsync(store.expiring());
  return { records, expiring, hash: store.hash, total: store.total, usage: contents.usage };
}

async function rewrite(host: TestHost, path: string, count: number, options = {}): Promise<void> {
  for (let n = 0; n < count; n++)
    await putText(host, `${path} ${host.store.end}`, { at: at(path), ...options });
}

/** Adds a version of {@link PAGE} for each text, faster than the writer. */
async function append({ store, signer }: TestHost, texts: readonly string[]): Promise<Version[]> {
  const contents = new Map(texts.map(utf8Bytes).map((bytes) => [contentPin(bytes), bytes]));
  let [last] = await store.topHeads(PAGE, 1);
  const versions = texts.map((text) => {
    const content = { pin: contentPin(utf8Bytes(text)), size: text.length, type: 'text/plain' };
    const place = { at: PAGE, seq: (last?.seq ?? 0) + 1, parents: last ? [last.id] : [] };
    last = signVersion(signer, CLUSTER, { ...content, ...place, timeMs: 0 });
    return last;
  });
  await store.add(versions, () => 'others', contents);
  return versions;
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, n) => `${n}`);

it('restores the kept versions, floors and TTLs of compacted histories', async () => {
  const host = await newHost();
  await rewrite(host, 'plain', 3);
  await rewrite(host, 'kept', 12, { keep: 3 });
  await rewrite(host, 'lease', 3, { ttlMs: 5_000 });
  await rewrite(host, 'compacted', 9);
  await host.writer.compact(at('compacted'), { keep: 2, mayDrop: true });
  await rewrite(host, 'purged', 2, { keep: 2 });
  await host.writer.write(parseSeries(at('purged')), { ...DELETION, isPurge: true }, {});
  await rewrite(host, 'purged', 5);
  await rewrite(host, 'deleted', 2, { keep: 1 });
  await host.writer.write(parseSeries(at('deleted')), DELETION, {});
  // The first snapshot has versions that wait to be dropped, and the second has holes.
  const early = await save(host);
  await host.compactor.flush();
  const late = await save(host);
  expect(late.summary).toMatchObject({ addresses: 6, versions: 14, missing: 0 });
  for (const { entries } of [early, late])
    expect(await stateOf(await restore(entries))).toEqual(await stateOf(host));
});

it('ignores the floors of later writes, and delays their drops until it ends', async () => {
  const host = await newHost();
  await rewrite(host, 'kept', 12, { keep: 3 });
  await host.compactor.flush();
  const before = await stateOf(host);
  const { entries } = await save(host, async () => {
    await rewrite(host, 'kept', 12);
    await host.writer.compact(at('kept'), { keep: 1, mayDrop: true });
    await host.compactor.flush();
  });
  expect(await stateOf(await restore(entries))).toEqual(before);
  await exportOf(host)[Symbol.asyncDispose]();
  expect(host.store.drops.isHeld).toBe(false);
});

it("rejects a gap without a floor that explains it, or with another file's", async () => {
  const host = await newHost();
  for (const path of ['one', 'other']) await rewrite(host, path, 9, { keep: 2 });
  await host.compactor.flush();
  const items = (await save(host)).entries.flatMap(itemsOf);
  const [one, other] = items.filter((item) => item.t === 'version').filter(({ floor }) => floor);
  const check = (item: FileItem) => (): void => {
    using checker = new FilesChecker(view);
    checker.add({ name: '.pack', bytes: encode([items[0], item]) });
  };
  expect(check(one!)).not.toThrow();
  expect(check({ t: 'version', bytes: one!.bytes })).toThrow('lacks a parent');
  expect(check({ ...one!, floor: other!.floor! })).toThrow("another file's floor");
});

it.each([
  ['lost', () => undefined],
  ['undecodable', () => new Uint8Array(40)],
  ['wrongly signed', (row: Uint8Array) => row.with(-1, row.at(-1)! ^ 1)],
])('leaves out a %s version and its descendants, also among holes', async (_, damage) => {
  const host = await newHost();
  await append(host, numbers(5));
  await rewrite(host, 'kept', 9, { keep: 2 });
  await host.compactor.flush();
  const row = damage((await host.kv.get(rowKeys.feed(2)))!);
  await (row ? host.kv.put(rowKeys.feed(2), row) : host.kv.del(rowKeys.feed(2)));
  const { entries, summary } = await save(host);
  expect(summary).toMatchObject({ versions: 4, missing: 3 });
  expect((await restore(entries)).store.count).toBe(4);
});

it('finds parents and contents that it exported too long ago to remember', async () => {
  const host = await newHost();
  const shared = 'x'.repeat(2_000);
  await rewrite(host, 'kept', 3, { keep: 1 });
  await putText(host, shared, { at: at('quiet') });
  await append(host, numbers(17_000));
  await putText(host, shared, { at: at('quiet') });
  await host.compactor.flush();
  expect((await save(host)).summary).toMatchObject({
    versions: 17_003,
    contents: 17_002,
    missing: 0,
  });
}, 300_000);

it('restores the tombstone of a pruned content that versions in several packs have', async () => {
  const host = await newHost();
  await rewrite(host, 'kept', 5, { keep: 1 });
  const [first] = await append(host, ['pruned', ...numbers(600), 'pruned', 'latest']);
  const pin = first!.pin!;
  await host.contents.drop([pin], new Map([[pin, 5]]));
  await host.compactor.flush();
  const { store, contents } = await restore((await save(host)).entries);
  expect(await store.at((await contents.tombstone(pin))!)).toMatchObject({ pin });
});
