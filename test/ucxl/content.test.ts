/**
 * Tests storing content through the resolver, either as one record or as blocks with a block list.
 * A *pin* is the CID of the content.
 */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { contentCid } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import {
  asBlockList,
  chunkSize,
  decodeBlockList,
  decodeMessageList,
  encodeBlockList,
  splitIntoBlocks,
} from '../../src/dht/blocks/list.ts';
import type { PutOutcome } from '../../src/dht/store.ts';
import { executorsOf } from '../../src/node/leader-tasks/executors.ts';
import { selfAgent } from '../../src/ucxl/agents.ts';
import { type BlockStorage, readAll, splitBySize, weakerOutcome } from '../../src/ucxl/content.ts';
import { Resolver } from '../../src/ucxl/resolver.ts';
import { quietLogger, testClock } from '../support/world.ts';
import { CLUSTER, errorOf, MemoryStore, rules, signers } from './support.ts';

const ADDRESS = `ucxl://self:notes@${CLUSTER}:handbook/film.bin`;
const self = signers[0]!.peerId;
const OUTCOME: PutOutcome = { ack: 'quorum', holders: [self], pending: 0 };

/** In-memory block storage. `outcome` is the replication result that it reports. */
class MemoryBlocks implements BlockStorage {
  readonly chunks = new Map<string, Uint8Array>();
  readonly roots = new Set<string>();
  outcome: PutOutcome = OUTCOME;
  largest = 0;
  readonly ensured: (readonly [string, Uint8Array | undefined])[] = [];
  /** The number of blocks read. */
  reads = 0;

  async add(source: Parameters<BlockStorage['add']>[0], accept?: (root: string) => void) {
    const chunks: string[] = [];
    let size = 0;
    for await (const chunk of splitIntoBlocks(source)) {
      const cid = contentCid(chunk).toString();
      this.chunks.set(cid, chunk);
      chunks.push(cid);
      size += chunk.length;
      this.largest = Math.max(this.largest, chunk.length);
    }
    const list = encodeBlockList({ size, chunks });
    const root = contentCid(list).toString();
    await accept?.(root);
    this.roots.add(root);
    return { root, list, size };
  }
  describe = () => ({ list: undefined });
  async ensure(root: string, list?: Uint8Array) {
    this.ensured.push([root, list]);
    return this.outcome;
  }
  async *read(list: Uint8Array) {
    for (const cid of decodeBlockList(list).chunks) {
      this.reads++;
      yield this.chunks.get(cid)!;
    }
  }
  has = (root: string): boolean => this.roots.has(root);
}

function world(blocks?: MemoryBlocks) {
  const store = new MemoryStore();
  const resolver = new Resolver(
    {},
    {
      store,
      rules,
      clock: testClock(),
      log: quietLogger,
      self,
      ...(blocks === undefined ? {} : { blocks }),
    },
  );
  return { store, resolver };
}

const bytesOf = (size: number): Uint8Array => Uint8Array.from({ length: size }, (_, i) => i * 7);
async function* parts(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  // Reuse one buffer, as a socket might.
  const buffer = new Uint8Array(size);
  for (let at = 0; at < bytes.length; at += size) {
    const part = bytes.subarray(at, at + size);
    buffer.set(part);
    yield buffer.subarray(0, part.length);
  }
}

describe('content stored through the resolver', () => {
  it.each([0, 1, LIMITS.contentBytes])('of %d bytes is stored in one record', async (size) => {
    const blocks = new MemoryBlocks();
    const { resolver } = world(blocks);
    const bytes = bytesOf(size);
    const { pin, address } = await resolver.putContent(ADDRESS, parts(bytes, 1_000));
    expect(pin).toBe(contentCid(bytes).toString());
    expect((await resolver.resolve(address)).bytes).toEqual(bytes);
    expect(blocks.roots.size).toBe(0);
  });

  it.each([LIMITS.contentBytes + 1, LIMITS.chunkBytes, 3 * LIMITS.chunkBytes + 5])(
    'of %d bytes is stored as blocks with a list',
    async (size) => {
      const blocks = new MemoryBlocks();
      const { resolver } = world(blocks);
      const bytes = bytesOf(size);
      const streamed = await resolver.putContent(ADDRESS, parts(bytes, 10_007));
      expect(await resolver.putContent(ADDRESS, bytes)).toEqual(streamed);
      expect(streamed).toMatchObject({ pin: [...blocks.roots][0], version: null, ...OUTCOME });
      expect(blocks.largest).toBeLessThanOrEqual(LIMITS.chunkBytes);
      const { read, ...meta } = await resolver.open(streamed.address);
      expect(meta).toMatchObject({ pin: streamed.pin, size, source: 'local', version: null });
      expect(Buffer.compare(await readAll(read(), size), bytes)).toBe(0);
      expect((await resolver.resolve(streamed.address)).size).toBe(size);
    },
  );

  it('that looks like a block list is returned unchanged', async () => {
    const { resolver } = world(new MemoryBlocks());
    const list = encodeBlockList({ size: 5, chunks: [contentCid(bytesOf(5)).toString()] });
    expect(asBlockList(list)).toBeDefined();
    const { address, pin } = await resolver.putContent(ADDRESS, list);
    expect(pin).not.toBe(contentCid(list).toString());
    expect((await resolver.resolve(address)).bytes).toEqual(list);
  });

  it('reports the weaker replication outcome of its list and its blocks', async () => {
    const blocks = new MemoryBlocks();
    const { resolver, store } = world(blocks);
    const other = signers[1]!.peerId;
    blocks.outcome = { ack: 'one', holders: [self, other], pending: 3 };
    const bytes = bytesOf(LIMITS.chunkBytes);
    expect(await resolver.putContent(ADDRESS, bytes)).toMatchObject({
      ack: 'one',
      holders: [self],
      pending: 3,
    });
    const error = await errorOf(() => resolver.putContent(ADDRESS, bytes, { require: 'quorum' }));
    expect(error).toMatchObject({ code: 'NO_QUORUM', exit: 5, details: { required: 'quorum' } });
    // The list is stored even though its blocks missed the quorum, so a retry can succeed.
    expect(store.values.size).toBe(1);
    await expect(resolver.putContent(ADDRESS, bytes, { require: 'one' })).resolves.toBeDefined();
  });

  it('is refused if the address pins other bytes, and the old content is kept', async () => {
    const blocks = new MemoryBlocks();
    const { resolver } = world(blocks);
    const { address, pin } = await resolver.putContent(ADDRESS, bytesOf(LIMITS.chunkBytes));
    const other = bytesOf(2 * LIMITS.chunkBytes);
    const error = await errorOf(() => resolver.putContent(address, other));
    expect(error.code).toBe('BAD_REQUEST');
    expect([...blocks.roots]).toEqual([pin]);
    await expect(resolver.putContent(address, bytesOf(LIMITS.chunkBytes))).resolves.toBeDefined();
  });

  it('is limited to one record without block storage, and a local read needs its blocks', async () => {
    const { resolver } = world();
    const error = await errorOf(() => resolver.putContent(ADDRESS, bytesOf(40_000)));
    expect(error.code).toBe('TOO_LARGE');
    const blocks = new MemoryBlocks();
    const complete = world(blocks).resolver;
    const { address, pin } = await complete.putContent(ADDRESS, bytesOf(40_000));
    blocks.roots.delete(pin);
    expect((await complete.open(address)).source).toBe('dht');
    const away = await errorOf(() => complete.open(address, { localOnly: true }));
    expect(away.code).toBe('NOT_FOUND');
  });

  it('is repaired without reading its blocks if it is large', async () => {
    const blocks = new MemoryBlocks();
    const { resolver, store } = world(blocks);
    const { address, pin } = await resolver.putContent(ADDRESS, bytesOf(3 * LIMITS.chunkBytes));
    const list = new Uint8Array([...store.values.values()][0]!);
    blocks.chunks.clear();
    blocks.roots.clear();
    blocks.ensured.length = 0;
    store.puts.length = 0;
    const other = signers[1]!.peerId;
    blocks.outcome = { ack: 'one', holders: [self, other], pending: 3 };
    // The repair job may run on a host other than the writer.
    const theirs = address.replace(/ucxl:\/\/[^:]+/, `ucxl://${selfAgent(other)}`);
    const { repair } = executorsOf(
      { resolver },
      () => expect.fail('no key is concerned'),
      () => expect.fail('no holder is concerned'),
    );
    const byAddress = async (address: string) =>
      repair?.(address, new AbortController().signal, { id: 'job', attempt: 1 });
    expect(await byAddress(theirs)).toBe('one: 1 holder');
    expect(blocks.ensured).toEqual([[pin, list]]);
    expect([blocks.reads, blocks.roots.size, store.puts.length]).toEqual([0, 0, 1]);
  });

  it('is repaired by storing it again if it is small', async () => {
    const { resolver, store } = world(new MemoryBlocks());
    const { address } = await resolver.putContent(ADDRESS, bytesOf(10));
    expect(await resolver.repair(address)).toEqual(OUTCOME);
    expect(store.puts).toHaveLength(2);
    expect(store.puts[1]).toEqual(store.puts[0]);
  });

  it('causes an error if it has more or fewer bytes than expected', async () => {
    const bytes = bytesOf(10);
    await expect(readAll(parts(bytes, 3), 11)).rejects.toThrow('10 of 11');
    await expect(readAll(parts(bytes, 3), 9)).rejects.toThrow('more than the expected 9 bytes');
  });

  it('is not stored if its source fails, and the caller gets the error', async () => {
    const blocks = new MemoryBlocks();
    const { resolver, store } = world(blocks);
    const failing = async function* (): AsyncGenerator<Uint8Array> {
      yield bytesOf(100_000);
      throw new Error('gone');
    };
    await expect(resolver.putContent(ADDRESS, failing())).rejects.toThrow('gone');
    expect([store.values.size, blocks.roots.size]).toEqual([0, 0]);
    await expect(splitBySize(failing())).resolves.toMatchObject({ form: 'large' });
  });
});

describe('a block list', () => {
  const MIB = 1_048_576;
  const cid = contentCid(bytesOf(3)).toString();
  const links = (length: number): string[] => Array.from({ length }, () => cid);

  it.each([
    [64 * MIB, []],
    [64 * MIB + 1, [1]],
    [65 * MIB, [MIB]],
    [68 * MIB + 5, [2 * MIB, 2 * MIB, 5]],
  ])('of %d bytes has large blocks only after 64 MiB', async (size, large) => {
    const sizes: number[] = [];
    for await (const block of splitIntoBlocks([new Uint8Array(size)])) sizes.push(block.length);
    expect(sizes).toEqual([...links(256).map(() => LIMITS.chunkBytes), ...large]);
    const list = decodeBlockList(encodeBlockList({ size, chunks: links(sizes.length) }));
    expect(sizes.map((_, i) => chunkSize(list, i))).toEqual(sizes);
  });

  it('of a message has only small blocks', () => {
    const list = decodeMessageList(encodeBlockList({ size: 66 * MIB - 1, chunks: links(264) }));
    expect([256, 263].map((i) => chunkSize(list, i))).toEqual([262_144, 262_143]);
  });

  it('has exactly one raw SHA-256 link per block', () => {
    const forms = [
      { size: LIMITS.chunkBytes + 1, chunks: [cid] },
      { size: 5, chunks: [cid, cid] },
      { size: 0, chunks: [cid] },
      { size: 5, chunks: ['bafyreigbtj4x7ip5legnfznufuopl4sg4knzc2cof6duas4b3q2fy6swua'] },
      { size: LIMITS.chunkedBytes + 1, chunks: links(737) },
      { size: 66 * MIB, chunks: links(264) },
    ];
    for (const form of forms) expect(asBlockList(encodeBlockList(form))).toBeUndefined();
    expect(asBlockList(encodeBlockList({ size: 5, chunks: [cid] }))).toBeDefined();
  });

  it('fits into one record even for the largest content', () => {
    const chunks = links(736);
    const list = encodeBlockList({ size: LIMITS.chunkedBytes, chunks });
    expect(list.length).toBeLessThanOrEqual(LIMITS.contentBytes);
    expect(decodeBlockList(list).chunks).toEqual(chunks);
  });

  it('combines with its blocks into the weaker replication outcome', () => {
    const a: PutOutcome = { ack: 'one', holders: ['p1', 'p2'] as PeerId[], pending: 1 };
    const b: PutOutcome = { ack: 'quorum', holders: ['p2', 'p3'] as PeerId[], pending: 0 };
    expect(weakerOutcome(a, b)).toEqual({ ack: 'one', holders: ['p2', 'p3'], pending: 1 });
    expect(weakerOutcome(b, a).ack).toBe('one');
  });

  it.each([
    ['ab', 'ac', 'ac'],
    ['ac', 'abc', 'ac'],
    ['abc', 'ab', 'ab'],
    ['a', 'bca', 'a'],
  ])('on the hosts %s, with blocks on %s, has the holders %s', (list, blocks, holders) => {
    const on = (hosts: string): PutOutcome => ({ ...OUTCOME, holders: [...hosts] as PeerId[] });
    expect(weakerOutcome(on(list), on(blocks)).holders).toEqual([...holders]);
  });
});
