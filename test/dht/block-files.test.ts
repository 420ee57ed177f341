/** The block store with blocks in files: durability, deletion and damage. */

import {
  existsSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { contentPin } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import type { Block } from '../../src/dht/blocks/block-disk.ts';
import { encodeBlockList } from '../../src/dht/blocks/list.ts';
import {
  BlockStore,
  type BlockStoreDeps,
  type BlockStoreOptions,
} from '../../src/dht/blocks/store.ts';
import { blockFiles } from '../../src/storage/block-files.ts';
import { openStore, type Store } from '../../src/storage/store.ts';
import { failingDisk } from '../support/failing-disk.ts';
import { reserveWith } from '../support/small-disk.ts';
import { quietLogger } from '../support/world.ts';

const self = '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA' as PeerId;
const other = '12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp' as PeerId;
const SIZE = LIMITS.chunkBytes;
const FAILED = { code: 'DISK_FAILED' };

let db: string;
let level: Store;
let disk: KeyValue;

beforeEach(async () => {
  db = join(mkdtempSync(join(tmpdir(), 'bzzz-blocks-')), 'db');
  level = await openStore(db, 'create');
  disk = level.root.sub('blocks');
});
afterEach(async () => {
  await level.close();
  rmSync(join(db, '..'), { recursive: true });
});

async function opened(options: BlockStoreOptions = {}, deps: Partial<BlockStoreDeps> = {}) {
  const all = { self, disk, files: level.blockFiles, log: quietLogger, ...deps };
  const store = new BlockStore(options, all);
  await store.open();
  return store;
}

function block(n: number): Block {
  const bytes = new Uint8Array(SIZE).fill(n);
  return { cid: contentPin(bytes), bytes };
}

const listOf = (numbers: readonly number[], size = numbers.length * SIZE): Uint8Array =>
  encodeBlockList({ size, chunks: numbers.map((n) => block(n).cid) });

async function add(store: BlockStore, numbers: readonly number[], owner = self): Promise<string> {
  const { root, size } = await store.pin(listOf(numbers), owner);
  await store.put(numbers.map(block), size);
  return root;
}

const readable = (store: BlockStore, numbers: readonly number[]): Promise<boolean[]> =>
  Promise.all(numbers.map(async (n) => (await store.get(block(n).cid))?.[SIZE - 1] === n));

const paths = (): string[] =>
  existsSync(join(db, 'blocks'))
    ? readdirSync(join(db, 'blocks')).map((name) => join(db, 'blocks', name))
    : [];
const blocksPerFile = (): number[] => paths().map((path) => statSync(path).size / SIZE);
const fail = (): Promise<never> => Promise.reject(new BzzzError('DISK_FAILED', 'EIO'));

const FIVE = [1, 2, 3, 4, 5];
const ALL = FIVE.map(() => true);

it('stores small content in the database, and larger content in a file', async () => {
  const store = await opened();
  await add(store, [1, 2, 3, 4]);
  expect(blocksPerFile()).toEqual([]);
  await add(store, [3, 4, 5, 6, 7]);
  expect(blocksPerFile()).toEqual([3]);
  expect(await readable(await opened(), FIVE)).toEqual(ALL);
});

describe.each([false, true])('after a failed write (applied: %s)', (isApplied) => {
  it.each([0, 1, 2])('at step %i of a deletion, a retry removes the rest', async (step) => {
    const faulty = failingDisk(disk, isApplied);
    const store = await opened({}, { disk: faulty.kv });
    const root = await add(store, FIVE);
    await add(store, [5]);
    faulty.failAfter(step);
    await Promise.allSettled([store.unpin(root)]);
    expect(faulty.hasFailed()).toBe(true);
    await store.finishDeletions();
    expect([blocksPerFile(), store.usedBytes]).toEqual([[1], SIZE]);
    expect(await Array.fromAsync(disk.entries())).toHaveLength(2);
    expect(await readable(await opened(), [4, 5])).toEqual([false, true]);
  });

  it('of new content, no row remains', async () => {
    const faulty = failingDisk(disk, isApplied);
    const store = await opened({}, { disk: faulty.kv });
    faulty.failAfter(0);
    const pinning = store.pin(listOf([1]), self, { blocks: [block(1)] });
    await expect(pinning).rejects.toMatchObject(FAILED);
    await store.finishDeletions();
    expect(await Array.fromAsync(disk.entries())).toHaveLength(0);
  });
});

describe('a block file', () => {
  it('is durable before its rows, and is deleted if they fail', async () => {
    const { root, size } = await (await opened()).pin(listOf(FIVE), self);
    let seen: number[] = [];
    const batch = (): Promise<void> => {
      seen = blocksPerFile();
      return fail();
    };
    const store = await opened({}, { disk: { ...disk, batch } });
    await expect(store.put(FIVE.map(block), size)).rejects.toMatchObject(FAILED);
    expect([seen, blocksPerFile()]).toEqual([[5], []]);
    expect([store.usedBytes, store.complete(root)]).toEqual([0, false]);
  });

  it('is not written into the reserve of free disk space', async () => {
    const files = blockFiles(
      db,
      reserveWith(async () => 64 * 2 ** 20 + 4 * SIZE),
    );
    const adding = add(await opened({}, { files }), FIVE);
    await expect(adding).rejects.toThrow('not enough disk space');
    expect(blocksPerFile()).toEqual([]);
  });

  it('shares that reserve with blocks in the database, and rarely measures it', async () => {
    const now = vi.spyOn(performance, 'now').mockReturnValue(0);
    onTestFinished(() => now.mockRestore());
    const free = vi.fn(async () => 64 * 2 ** 20 + 2.5 * SIZE);
    const store = await opened({}, { files: blockFiles(db, reserveWith(free)) });
    for (const n of [1, 2, 1]) await add(store, [n]);
    const refusal = 'not enough disk space';
    await expect(store.pin(listOf([3]), other, { blocks: [block(3)] })).rejects.toThrow(refusal);
    store.reserve(block(3).cid, SIZE);
    await expect(store.put([block(3)], SIZE)).rejects.toThrow(refusal);
    expect([free.mock.calls.length, store.contents, store.usedBytes]).toEqual([1, 2, 2 * SIZE]);
    now.mockReturnValue(1_000);
    await store.put([block(3)], SIZE);
    expect(free).toHaveBeenCalledTimes(2);
  });

  it('keeps only the blocks that other content uses, which stay readable meanwhile', async () => {
    const store = await opened();
    const first = await add(store, FIVE);
    const second = await add(store, [4, 5, 6, 7, 8]);
    const unpinning = store.unpin(first).then(() => true);
    do expect(await readable(store, [4, 5])).toEqual([true, true]);
    while (!(await Promise.race([unpinning, false])));
    expect([blocksPerFile(), store.damaged]).toEqual([[3, 2], 0]);
    expect(await readable(await opened(), [3, 4, 5, 6])).toEqual([false, true, true, true]);
    await store.unpin(second);
    expect([blocksPerFile(), store.usedBytes]).toEqual([[], 0]);
  });

  it('is deleted if its content is unpinned during the write or during a compaction', async () => {
    const store = await opened();
    const { root, size } = await store.pin(listOf(FIVE), self);
    await Promise.all([store.put(FIVE.map(block), size), store.unpin(root)]);
    expect(blocksPerFile()).toEqual([]);

    let second = '';
    let unpinning: Promise<void> | undefined;
    const write: typeof level.blockFiles.write = async (id, parts) => {
      if (parts.length === 2) unpinning = racing.unpin(second);
      await level.blockFiles.write(id, parts);
    };
    const racing: BlockStore = await opened({}, { files: { ...level.blockFiles, write } });
    const first = await add(racing, FIVE);
    second = await add(racing, [4, 5, 6, 7, 8]);
    await racing.unpin(first);
    await unpinning;
    expect([blocksPerFile(), racing.usedBytes, (await opened()).usedBytes]).toEqual([[], 0, 0]);
  });

  it('that is damaged or gone counts as missing until it is stored again', async () => {
    const store = await opened();
    const root = await add(store, FIVE);
    writeFileSync(paths()[0]!, 'damage', { flag: 'r+' });
    expect(await readable(store, FIVE)).toEqual([false, true, true, true, true]);
    expect([store.damaged, store.complete(root), blocksPerFile()]).toEqual([1, false, [4]]);
    rmSync(paths()[0]!);
    const after = await opened();
    expect(after.missing(after.pinned(root)!)).toHaveLength(5);
    await add(after, FIVE);
    expect(await readable(await opened(), FIVE)).toEqual(ALL);
  });

  it('that is moved away counts again when it is back, except for deleted blocks', async () => {
    const store = await opened();
    const [root, deleted] = [await add(store, FIVE), await add(store, [1, 2, 3, 4, 5, 6])];
    expect(await store.checkFiles()).toBe(false);
    renameSync(join(db, 'blocks'), join(db, 'aside'));
    expect(await readable(store, [1, 6])).toEqual([false, false]);
    expect(store.complete(root)).toBe(false);
    await store.unpin(deleted);
    renameSync(join(db, 'aside'), join(db, 'blocks'));
    expect(await store.checkFiles()).toBe(true);
    expect([store.complete(root), store.has(block(6).cid)]).toEqual([true, false]);
    expect(await readable(await opened(), FIVE)).toEqual(ALL);
  });

  it('is missed without a read if its folder is removed, and can be stored again', async () => {
    const store = await opened();
    const root = await add(store, FIVE);
    rmSync(join(db, 'blocks'), { recursive: true });
    expect([await store.checkFiles(), store.complete(root)]).toEqual([true, false]);
    await add(store, FIVE);
    expect(await readable(await opened(), FIVE)).toEqual(ALL);
  });

  it('does not recreate a database directory that was moved away', async () => {
    await add(await opened(), FIVE);
    renameSync(db, `${db}.aside`);
    for (const id of [8, 9])
      await expect(level.blockFiles.write(id, [block(id).bytes])).rejects.toMatchObject(FAILED);
    expect(existsSync(db)).toBe(false);
  });

  it('is kept after a read error', async () => {
    const root = await add(await opened(), FIVE);
    const store = await opened({}, { files: { ...level.blockFiles, read: fail } });
    await expect(store.get(block(1).cid)).rejects.toMatchObject(FAILED);
    expect([store.complete(root), blocksPerFile()]).toEqual([true, [5]]);
  });
});

it('does not confirm a repeated pin before the first one is durable', async () => {
  const store = await opened({}, { disk: { ...disk, batch: fail } });
  const pins = [self, other].map((owner) => store.pin(listOf([1]), owner));
  expect(await Promise.allSettled(pins)).toMatchObject([{ reason: FAILED }, { reason: FAILED }]);
});

describe('a start', () => {
  it('deletes the files and blocks that a crash left behind', async () => {
    const store = await opened();
    const first = await add(store, FIVE);
    await add(store, [4, 5, 6, 7, 8]);
    await disk.del(`p/${first}`);
    await level.blockFiles.write(77, [block(9).bytes]);
    expect((await opened()).usedBytes).toBe(5 * SIZE);
    expect(blocksPerFile()).toEqual([3, 2]);
  });

  it.each(['p/', 'h/'])('deletes nothing if reading the rows %s fails', async (failing) => {
    await add(await opened(), FIVE);
    async function* entries(prefix?: string) {
      if (prefix === failing) await fail();
      yield* disk.entries(prefix);
    }
    await expect(opened({}, { disk: { ...disk, entries } })).rejects.toMatchObject(FAILED);
    expect(await readable(await opened(), FIVE)).toEqual(ALL);
  });

  it.each(['p/', 'h/'])('deletes no file if the rows %s are corrupt', async (prefix) => {
    await add(await opened(), FIVE);
    for await (const [key] of disk.entries(prefix)) await disk.put(key, Uint8Array.of(1));
    await opened();
    expect(blocksPerFile()).toEqual([5]);
  });
});

describe('a quota', () => {
  it('cannot be evaded with a list that understates the size of a block', async () => {
    const store = await opened();
    const early = await store.pin(listOf([2], 1), other);
    await add(store, [1, 2]);
    expect(store.complete(early.root)).toBe(false);
    await expect(store.pin(listOf([1], 1), other)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });

  it('counts repeated content once, and is checked without looking at other pins', async () => {
    let lookups = 0;
    const heldFor: BlockStoreDeps['heldFor'] = ({ owner }) => {
      lookups++;
      return [owner];
    };
    const store = await opened({ shareBytes: 4 * SIZE }, { heldFor });
    const roots: string[] = [];
    for (const n of [1, 1, 2, 3, 4]) roots.push(await add(store, [n], other));
    expect(lookups).toBe(4);
    expect(store.usage.largest).toEqual({ owner: other, bytes: 4 * SIZE, contents: 4 });
    await expect(add(store, [5], other)).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await store.unpin(roots[0]!);
    await add(store, [5], other);
  });
});
