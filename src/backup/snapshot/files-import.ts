/**
 * Writes a snapshot's stored files into the store of a host that is being restored. Versions keep
 * their signatures and IDs, so they merge with those of a living cluster. Quotas do not apply,
 * because this host may have the last replica.
 * @module
 */
import { Libp2pRecord } from '@libp2p/record';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { contentPin } from '../../base/codec.ts';
import type { KeyValue, Logger, Random } from '../../base/ports.ts';
import { type Block, BlockDisk, type BlockFiles } from '../../dht/blocks/block-disk.ts';
import { BATCH_BYTES } from '../../dht/blocks/block-writer.ts';
import { openStatement } from '../../dht/blocks/keep-statement.ts';
import { restoredRow, statementRow } from '../../dht/blocks/statement-store.ts';
import { DATABASE_CONTENT_BYTES, pinRow } from '../../dht/blocks/store.ts';
import { datastoreKey } from '../../dht/rules.ts';
import { KAD_PREFIX } from '../../dht/storage/validating-datastore.ts';
import { nextTurn } from '../../system/system.ts';
import { mayWriteAs } from '../../ucxl/agents.ts';
import { NAMESPACES } from '../../ucxl/namespaces.ts';
import { ContentStore } from '../../ucxl/versions/store/content-store.ts';
import { VersionStore } from '../../ucxl/versions/store/store.ts';
import { openVersion, type Version } from '../../ucxl/versions/store/version.ts';
import { WantList } from '../../ucxl/versions/store/want-list.ts';
import { type FileEntry, type FileItem, invalidFiles, itemsOf } from './files.ts';

export interface ImportDeps {
  readonly view: { readonly clusterId: ClusterId };
  readonly self: PeerId;
  readonly random: Random;
  readonly log: Logger;
  readonly files: BlockFiles;
}

/**
 * Idempotent. The rows are durable when it returns.
 * @param root a store that no daemon has open.
 * @param entries have passed `FilesChecker`.
 * @throws BAD_MESSAGE, DISK_FAILED.
 */
export async function importFiles(
  root: KeyValue,
  entries: AsyncIterable<FileEntry>,
  deps: ImportDeps,
): Promise<void> {
  const { clusterId } = deps.view;
  const kv = root.sub('versions');
  const maxBytes = Number.MAX_SAFE_INTEGER;
  const contents = await ContentStore.open(kv, { maxBytes });
  const store = await VersionStore.open({
    kv,
    contents,
    clusterId,
    maxBytes,
    nextTurn,
    random: deps.random,
    memberCount: () => 1,
    // A roster rollback may have undone an author's admission, but its versions remain.
    mayWrite: (author, { agent }) => mayWriteAs(author, agent),
  });
  const wantList = await WantList.open({ kv, store, contents });
  /** The offsets of the versions in the current pack, by their content. */
  const offsets = new Map<string, number>();
  store.onAdded(({ pin }, n) => pin !== null && offsets.set(pin, n));
  /** A content directly precedes its first version, which can be in the next pack. */
  let prunedBefore: readonly string[] = [];
  /** Compaction records that precede the versions that they kept. */
  const early: Version[] = [];
  for await (const items of importBlocks(root.sub('blocks'), entries, deps)) {
    for (const item of items) await importDhtRows(root, item, deps);
    const small = items.filter((item) => item.t === 'small');
    await contents.put(
      small.map(({ bytes }) => bytes),
      new Map(small.map(({ bytes, by }) => [contentPin(bytes), by])),
    );
    offsets.clear();
    early.push(...(await importVersions(store, items, clusterId)));
    const prunedHere = items.flatMap((item) => (item.t === 'pruned' ? item.pin : []));
    const pruned = new Set([...prunedBefore, ...prunedHere]);
    prunedBefore = prunedHere;
    const isPruned = await Promise.all(
      [...offsets.keys()].map(
        async (pin) => pruned.has(pin) || (await contents.tombstone(pin)) !== undefined,
      ),
    );
    // The scan deletes the tombstones of the versions that it sees, so it must come before the drop.
    await wantList.scan({ persist: true });
    const tombstones = new Map([...offsets].filter((_, i) => isPruned[i]));
    await contents.drop([...tombstones.keys()], tombstones);
  }
  // One that is still early is ahead of every saved version, so it has dropped none.
  await store.add(early);
  // Any synced write makes the earlier ones durable.
  await kv.del('~sync', { sync: true });
}

/** @returns the compaction records that must be added later. */
async function importVersions(
  store: VersionStore,
  items: readonly FileItem[],
  clusterId: ClusterId,
): Promise<readonly Version[]> {
  const versions: Version[] = [];
  for (const { bytes, floor } of items.filter((item) => item.t === 'version')) {
    const version = openVersion(clusterId, bytes);
    const statement = floor === undefined ? undefined : openVersion(clusterId, floor);
    if ((statement ?? version).floor !== undefined)
      store.noteGaps({ parents: version.parents, floors: statement ? [statement] : [] });
    versions.push(version);
  }
  const admissions = await store.add(versions);
  for (const admission of admissions)
    if (admission.state === 'refused') throw invalidFiles(admission.reason.message);
  const early = versions.filter((_, i) => admissions[i]?.state === 'early');
  if (early.some(({ isCompaction }) => !isCompaction))
    throw invalidFiles('a version lacks a parent');
  return early;
}

/** Stores the blocks, and yields the packs. */
async function* importBlocks(
  disk: KeyValue,
  entries: AsyncIterable<FileEntry>,
  { files, log }: ImportDeps,
): AsyncGenerator<readonly FileItem[]> {
  const blocks = new BlockDisk({ disk, files, log, onLost: () => {} });
  await blocks.open(() => true);
  const batch: Block[] = [];
  let size = 0;
  for await (const entry of entries) {
    const items = itemsOf(entry);
    if (items[0]?.t !== 'block') {
      yield items;
      continue;
    }
    batch.push({ cid: entry.cid ?? contentPin(entry.bytes), bytes: entry.bytes });
    size += entry.bytes.length;
    if (size < BATCH_BYTES) continue;
    await blocks.write(batch.splice(0), 'file');
    size = 0;
  }
  await blocks.write(batch, size > DATABASE_CONTENT_BYTES ? 'file' : 'database');
}

async function importDhtRows(
  root: KeyValue,
  item: FileItem,
  { view, self }: ImportDeps,
): Promise<void> {
  if (item.t === 'record' || item.t === 'large') {
    const key = utf8Bytes(`/ucxl/${NAMESPACES.content}/${contentPin(item.bytes)}`);
    const record = new Libp2pRecord(key, item.bytes, new Date());
    await root.put(datastoreKey(KAD_PREFIX, key), record.serialize());
  }
  if (!('statements' in item)) return;
  const statements = item.statements.map((bytes) => openStatement(view.clusterId, bytes));
  const rows = statements.map(statementRow);
  if (item.t === 'large') {
    rows.push(pinRow(item.bytes, item.by));
    const isOwn = [item, ...statements].some(({ by }) => by === self);
    if (isOwn) rows.push(restoredRow(contentPin(item.bytes)));
  }
  if (rows.length > 0) await root.sub('blocks').batch(rows);
}
