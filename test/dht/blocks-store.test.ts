/** The block store on disk: restarts, corruption and a full disk. */
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { contentCid } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { holderOrder } from '../../src/dht/blocks/holder-order.ts';
import {
  chunkSize,
  decodeBlockList,
  encodeBlockList,
  splitIntoBlocks,
} from '../../src/dht/blocks/list.ts';
import { BlockStore } from '../../src/dht/blocks/store.ts';
import { blockFiles } from '../../src/storage/block-files.ts';
import { quietLogger } from '../support/world.ts';
import { randomContent } from './blocks-support.ts';
import { openDisk } from './support.ts';

const self = '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA' as PeerId;
const other = '12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp' as PeerId;

let remove: (() => Promise<void>) | undefined;
afterEach(async () => {
  await remove?.();
  remove = undefined;
});

async function disk(): Promise<KeyValue> {
  const { store, remove: end } = await openDisk();
  remove = end;
  return store.root.sub('blocks');
}

async function opened(at: KeyValue, maxBytes?: number): Promise<BlockStore> {
  const store = new BlockStore(maxBytes === undefined ? {} : { maxBytes }, {
    self,
    disk: at,
    files: blockFiles('unused'),
    log: quietLogger,
  });
  await store.open();
  return store;
}

/** Stores a block in the database. */
const put = (store: BlockStore, cid: string, bytes: Uint8Array): Promise<void> =>
  store.put([{ cid, bytes }], bytes.length);

interface Content {
  readonly list: Uint8Array;
  readonly pieces: ReadonlyMap<string, Uint8Array>;
}
async function content(seed: string, size: number): Promise<Content> {
  const blockData = new Map<string, Uint8Array>();
  for await (const block of splitIntoBlocks([randomContent(seed, size)])) {
    blockData.set(contentCid(block).toString(), block);
  }
  return { list: encodeBlockList({ size, chunks: [...blockData.keys()] }), pieces: blockData };
}

async function keysOf(at: KeyValue, prefix: string): Promise<number> {
  let count = 0;
  for await (const _entry of at.entries(prefix)) count++;
  return count;
}

describe('after a restart, the block store', () => {
  it('has all pinned content, and deletes unreferenced blocks', async () => {
    const at = await disk();
    const before = await opened(at);
    const { list, pieces: blockData } = await content('half', 3 * LIMITS.chunkBytes);
    const { root } = await before.pin(list, other);
    const [first = ''] = blockData.keys();
    await put(before, first, blockData.get(first)!);
    // Simulate a writer that was killed after storing a block but before pinning it.
    const lost = randomContent('lost', 1_000);
    const cid = contentCid(lost).toString();
    before.reserve(cid, lost.length);
    await put(before, cid, lost);
    expect(await keysOf(at, 'b/')).toBe(2);

    const after = await opened(at);
    expect(after.pinned(root)).toMatchObject({ owner: other, size: 3 * LIMITS.chunkBytes });
    expect(after.missing(after.pinned(root)!)).toEqual([1, 2]);
    expect(after.complete(root)).toBe(false);
    expect([after.has(first), after.has(cid)]).toEqual([true, false]);
    expect(after.usedBytes).toBe(LIMITS.chunkBytes);
    expect([await keysOf(at, 'b/'), await keysOf(at, 'h/')]).toEqual([1, 1]);
    for (const [name, block] of blockData) await put(after, name, block);
    expect(after.complete(root)).toBe(true);
    await after.unpin(root);
    expect(after.usedBytes).toBe(0);
    expect(await keysOf(at, '')).toBe(0);
  });

  it('skips a corrupt pin', async () => {
    const at = await disk();
    const { list } = await content('pin', 100);
    const { root } = await (await opened(at)).pin(list, self);
    await at.put(`p/${root}`, Uint8Array.of(1, 2, 3));
    const after = await opened(at);
    expect(after.pins()).toEqual([]);
    expect(await keysOf(at, 'p/')).toBe(0);
  });
});

describe('a stored block', () => {
  it('that is corrupt counts as missing and can be stored again', async () => {
    const at = await disk();
    const store = await opened(at);
    const { list, pieces: blockData } = await content('damage', 1_000);
    const pin = await store.pin(list, self);
    const [[cid, block] = ['', new Uint8Array()]] = blockData;
    await put(store, cid, block);
    await at.put(`b/${cid}`, new Uint8Array(1_000));
    expect(await store.get(cid)).toBeUndefined();
    expect([store.damaged, store.usedBytes]).toEqual([1, 0]);
    expect(store.missing(pin)).toEqual([0]);
    await put(store, cid, block);
    expect(new Uint8Array((await store.get(cid))!)).toEqual(block);
  });

  it('is rejected if nothing refers to it', async () => {
    const store = await opened(await disk());
    const { pieces: blockData } = await content('names', 10);
    const [[cid, block] = ['', new Uint8Array()]] = blockData;
    await expect(put(store, cid, block)).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(store.has(cid)).toBe(false);
  });

  it('is readable only after the write, and is counted once', async () => {
    const at = await disk();
    let release = (): void => {};
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    const batch: KeyValue['batch'] = async (ops, options) => {
      await gate;
      await at.batch(ops, options);
    };
    const { list, pieces: blockData } = await content('slow', 500);
    await (await opened(at)).pin(list, self);
    const store = await opened({ ...at, batch });
    const [[cid, block] = ['', new Uint8Array()]] = blockData;
    const puts = [put(store, cid, block), put(store, cid, block)];
    expect(store.has(cid)).toBe(false);
    const read = store.get(cid);
    release();
    await Promise.all(puts);
    expect(new Uint8Array((await read)!)).toEqual(block);
    expect(store.usedBytes).toBe(500);
  });
});

describe('P5: with a failing or full disk', () => {
  it('a write fails with DISK_FAILED, and the block counts as missing', async () => {
    const at = await disk();
    let full = false;
    const fails = <A extends unknown[]>(write: (...args: A) => Promise<void>) => {
      return async (...args: A): Promise<void> => {
        if (full) throw new BzzzError('DISK_FAILED', 'ENOSPC');
        await write(...args);
      };
    };
    const store = await opened({ ...at, put: fails(at.put), batch: fails(at.batch) });
    const { list, pieces: blockData } = await content('full', 800);
    const [[cid, block] = ['', new Uint8Array()]] = blockData;
    full = true;
    await expect(store.pin(list, self)).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(store.pins()).toEqual([]);
    full = false;
    const { root } = await store.pin(list, self);
    full = true;
    await expect(put(store, cid, block)).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect([store.has(cid), store.usedBytes]).toEqual([false, 0]);
    full = false;
    await put(store, cid, block);
    expect(store.complete(root)).toBe(true);
  });

  it('content above the limit is rejected, counting blocks that are not fetched yet', async () => {
    const store = await opened(await disk(), 1_500);
    await store.pin((await content('a', 1_000)).list, self);
    const more = (await content('b', 501)).list;
    await expect(store.pin(more, self)).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await store.pin((await content('c', 500)).list, self);
    expect(() => store.reserve(contentCid(randomContent('d', 9)).toString(), 1_501)).toThrow(
      'is full',
    );
  });
});

describe('the order of holders', () => {
  const members = Array.from({ length: 9 }, (_, i) => `${i}${self.slice(1)}` as PeerId);

  it('is the same on all members, and changes only for the content of a member that leaves', () => {
    const firsts = new Map<PeerId, number>();
    for (let i = 0; i < 200; i++) {
      const order = holderOrder(`content ${i}`, members);
      expect(holderOrder(`content ${i}`, [...members].reverse())).toEqual(order);
      const gone = order[3]!;
      const without = holderOrder(
        `content ${i}`,
        members.filter((peer) => peer !== gone),
      );
      expect(without).toEqual(order.filter((peer) => peer !== gone));
      firsts.set(order[0]!, (firsts.get(order[0]!) ?? 0) + 1);
    }
    // With 200 roots and 9 members, each member comes first about 22 times.
    expect(Math.min(...firsts.values())).toBeGreaterThan(8);
    expect(firsts.size).toBe(9);
  });

  it('does not affect block sizes, which follow from the list', async () => {
    const { list } = await content('sizes', LIMITS.chunkBytes + 7);
    const blocks = decodeBlockList(list);
    expect([chunkSize(blocks, 0), chunkSize(blocks, 1)]).toEqual([LIMITS.chunkBytes, 7]);
  });
});
