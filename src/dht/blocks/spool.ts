/**
 * Temporary disk storage for messages that the cluster is signing and that are too large for
 * memory. The messages are split into blocks and transferred with the same protocol as stored
 * content, but they are not kept afterwards and only certain members may read them.
 *
 * Each message has its own anonymous file, so that nothing remains on disk. The database is not
 * used, because LevelDB keeps deleted rows in its files for a while.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { contentPin } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Random } from '../../base/ports.ts';
import { limitText } from '../../base/size-text.ts';
import { blockBuffer, recycle } from './block-buffers.ts';
import { BlockClient } from './client.ts';
import type { BlockCounters } from './counters.ts';
import { type BlockList, decodeMessageList, encodeBlockList, splitIntoBlocks } from './list.ts';
import { Transfer } from './transfer.ts';
import type { BlockNet } from './wire.ts';

/** An anonymous file, which disappears when it is closed or the process exits. */
export interface SpoolFile {
  /** @throws DISK_FAILED. */
  write(bytes: Uint8Array, at: number): Promise<void>;
  /**
   * @param into a buffer to reuse instead of allocating one.
   * @throws DISK_FAILED.
   */
  read(at: number, length: number, into?: Uint8Array): Promise<Uint8Array>;
  close(): Promise<void>;
}

/**
 * Yields the verified blocks of a list in order. The consumer owns each block's buffer.
 * @throws NOT_FOUND, TIMEOUT.
 */
export type FetchBlocks = (
  list: BlockList,
  from: readonly PeerId[],
  signal: AbortSignal,
) => AsyncIterable<Uint8Array>;

export interface SpoolDeps {
  /** @throws DISK_FAILED. */
  readonly open: () => Promise<SpoolFile>;
  readonly fetch: FetchBlocks;
}

/** A message on this host's disk. */
export interface Spooled {
  /** The encoded block list. */
  readonly list: Uint8Array;
  readonly size: number;
  /**
   * Yields the message in chunks. Each chunk is overwritten by the next.
   * @throws DISK_FAILED.
   */
  read(): AsyncIterable<Uint8Array>;
  /** Deletes the message. Idempotent. */
  release(): Promise<void>;
}

/** Receives each chunk of a message as it is stored. */
export type ChunkListener = (part: Uint8Array) => void;

interface Extent {
  readonly at: number;
  readonly length: number;
}

/** A message, which may still be incomplete. */
interface Entry {
  readonly file: SpoolFile;
  readonly mayRead: (peer: PeerId) => boolean;
  /** The blocks that are on disk, by CID. */
  readonly blocks: Map<string, Extent>;
  /** Bytes reserved against the spool's limit. */
  reservedBytes: number;
}

export class Spool {
  readonly #maxBytes: number;
  readonly #deps: SpoolDeps;
  readonly #entries = new Set<Entry>();

  /** @param maxBytes the limit for all messages together. */
  constructor(deps: SpoolDeps, maxBytes: number = LIMITS.spoolBytes) {
    this.#maxBytes = maxBytes;
    this.#deps = deps;
  }

  get usedBytes(): number {
    return [...this.#entries].reduce((sum, { reservedBytes: claimed }) => sum + claimed, 0);
  }

  /**
   * Stores a message from a client.
   * @param mayRead selects the members that may read its blocks.
   * @throws TOO_LARGE; BUSY if the spool is full; BAD_REQUEST for an empty message; DISK_FAILED;
   * any error of `source`. Nothing is stored after an error.
   */
  add(
    source: AsyncIterable<Uint8Array>,
    mayRead: (peer: PeerId) => boolean,
    onBlock: ChunkListener,
  ): Promise<Spooled> {
    return this.#fill(mayRead, async (entry) => {
      let size = 0;
      const chunks: string[] = [];
      for await (const block of splitIntoBlocks(source, () => LIMITS.chunkBytes)) {
        size += block.length;
        if (size > LIMITS.largeMessageBytes) throw tooLarge();
        this.#reserve(entry, block.length);
        const cid = contentPin(block);
        chunks.push(cid);
        await store(entry, cid, block, size - block.length);
        onBlock(block);
        recycle(block);
      }
      return { size, list: encodeBlockList({ size, chunks }) };
    });
  }

  /**
   * Fetches a message from other members.
   * @param from the members to try, in order.
   * @throws BAD_MESSAGE; BUSY if the spool is full; NOT_FOUND if no member has a block;
   * DISK_FAILED; the reason of `signal`.
   */
  fetch(
    list: Uint8Array,
    from: readonly PeerId[],
    mayRead: (peer: PeerId) => boolean,
    onBlock: ChunkListener,
    signal: AbortSignal,
  ): Promise<Spooled> {
    return this.#fill(mayRead, async (entry) => {
      const blocks = decodeMessageList(list);
      this.#reserve(entry, blocks.size);
      let index = 0;
      for await (const block of this.#deps.fetch(blocks, from, signal)) {
        const cid = blocks.chunks[index] ?? '';
        await store(entry, cid, block, index * LIMITS.chunkBytes);
        onBlock(block);
        recycle(block);
        index++;
      }
      return { size: blocks.size, list };
    });
  }

  /** Returns a block if `peer` may read it. */
  async load(peer: PeerId, cid: string): Promise<Uint8Array | undefined> {
    for (const { file, blocks, mayRead } of this.#entries) {
      const extent = blocks.get(cid);
      if (extent !== undefined && mayRead(peer))
        return file.read(extent.at, extent.length, blockBuffer(extent.length));
    }
    return undefined;
  }

  async #fill(
    mayRead: (peer: PeerId) => boolean,
    fill: (entry: Entry) => Promise<Pick<Spooled, 'list' | 'size'>>,
  ): Promise<Spooled> {
    const file = await this.#deps.open();
    const entry: Entry = { file, mayRead, blocks: new Map(), reservedBytes: 0 };
    this.#entries.add(entry);
    const release = async (): Promise<void> => {
      if (this.#entries.delete(entry)) await file.close();
    };
    try {
      const { list, size } = await fill(entry);
      return { list, size, read: () => parts(file, size), release };
    } catch (thrown) {
      await release();
      throw thrown;
    }
  }

  #reserve(entry: Entry, bytes: number): void {
    if (this.usedBytes + bytes > this.#maxBytes) {
      throw new BzzzError('BUSY', 'this host has no space left for large messages', {
        why: `messages that are being signed are limited to ${limitText(this.#maxBytes)} in total`,
        hint: 'try again after the other signing requests have finished',
      });
    }
    entry.reservedBytes += bytes;
  }
}

async function store(
  { file, blocks }: Entry,
  cid: string,
  block: Uint8Array,
  at: number,
): Promise<void> {
  await file.write(block, at);
  blocks.set(cid, { at, length: block.length });
}

async function* parts(file: SpoolFile, size: number): AsyncGenerator<Uint8Array> {
  const memory = new Uint8Array(LIMITS.chunkBytes);
  for (let at = 0; at < size; at += LIMITS.chunkBytes) {
    yield file.read(at, Math.min(LIMITS.chunkBytes, size - at), memory);
  }
}

const tooLarge = (): BzzzError =>
  new BzzzError(
    'TOO_LARGE',
    `message exceeds the limit of ${limitText(LIMITS.largeMessageBytes)}`,
    { hint: 'sign a digest of the message instead, such as its SHA-256 hash' },
  );

export interface BlockFetcherDeps {
  readonly net: BlockNet;
  readonly clock: Clock;
  readonly random: Random;
  readonly counters: BlockCounters;
}

/**
 * A member serves only a few concurrent requests per peer. Concurrency is low here, so that these
 * requests and those for stored content together stay within that limit.
 */
const CLIENT_OPTIONS = { requestMs: 30_000, parallel: 2, holds: 1, waiting: 64 };

/** Returns a function that fetches blocks over the block protocol. */
export function blockFetcher({ net, clock, random, counters }: BlockFetcherDeps): FetchBlocks {
  const client = new BlockClient(CLIENT_OPTIONS, {
    net,
    direct: null,
    clock,
    counters,
    // Statements say whether stored content should be kept. Temporary messages have none.
    statementsFor: () => undefined,
    onStatements: async () => {},
  });
  return async function* fetchBlocks(list, from, signal) {
    const transfer = new Transfer(list, each(from), { client, clock, random });
    try {
      yield* transfer.fetch([...list.chunks.keys()], signal);
    } finally {
      await transfer.end();
    }
  };
}

async function* each(peers: readonly PeerId[]): AsyncGenerator<PeerId> {
  yield* peers;
}
