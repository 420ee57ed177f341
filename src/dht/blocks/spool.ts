/**
 * Room for messages that are being signed and are too long to be in memory. They travel in the same
 * pieces as stored content (list.ts), and over the same protocol. But they are files of their own:
 * nobody holds them for later, only some members get them, and nothing of them stays on the disk.
 * LevelDB keeps deleted rows in its files for a while.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { contentPin } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Random } from '../../base/ports.ts';
import { BlockClient } from './client.ts';
import type { BlockCounters } from './counters.ts';
import { type BlockList, decodeMessageList, encodeBlockList, splitIntoBlocks } from './list.ts';
import { Transfer } from './transfer.ts';
import type { BlockNet } from './wire.ts';

/** A file without a name, which is gone when it is closed, or the process ends. */
export interface SpoolFile {
  /** @throws DISK_FAILED. */
  write(bytes: Uint8Array, at: number): Promise<void>;
  /** @param into is used again, in place of new memory. @throws DISK_FAILED. */
  read(at: number, length: number, into?: Uint8Array): Promise<Uint8Array>;
  close(): Promise<void>;
}

/**
 * The pieces of a list, in order and verified. The memory of each belongs to the receiver.
 * @throws NOT_FOUND, TIMEOUT.
 */
export type FetchPieces = (
  list: BlockList,
  from: readonly PeerId[],
  signal: AbortSignal,
) => AsyncIterable<Uint8Array>;

export interface SpoolDeps {
  /** @throws DISK_FAILED. */
  readonly open: () => Promise<SpoolFile>;
  readonly fetch: FetchPieces;
}

/** A message on this host's disk. */
export interface Spooled {
  /** Of its pieces, encoded. */
  readonly list: Uint8Array;
  readonly size: number;
  /** All of it, in parts. Each is overwritten by the next one. @throws DISK_FAILED. */
  read(): AsyncIterable<Uint8Array>;
  /** Nobody may read it any more. Can be repeated. */
  release(): Promise<void>;
}

/** Gets each part of a message as it is stored. */
export type Take = (part: Uint8Array) => void;

interface Place {
  readonly at: number;
  readonly length: number;
}

/** One message, perhaps not complete yet. */
interface Entry {
  readonly file: SpoolFile;
  readonly mayRead: (peer: PeerId) => boolean;
  /** Pieces that are on the disk, by CID. */
  readonly pieces: Map<string, Place>;
  /** Bytes that count as used. */
  claimed: number;
}

/** See the head of this file. */
export class Spool {
  readonly #maxBytes: number;
  readonly #deps: SpoolDeps;
  readonly #entries = new Set<Entry>();

  /** @param maxBytes of all messages together. */
  constructor(deps: SpoolDeps, maxBytes: number = LIMITS.spoolBytes) {
    this.#maxBytes = maxBytes;
    this.#deps = deps;
  }

  get usedBytes(): number {
    return [...this.#entries].reduce((sum, { claimed }) => sum + claimed, 0);
  }

  /**
   * Stores a message that a client sends.
   * @param mayRead the members that get its pieces.
   * @throws TOO_LARGE; BUSY without room; BAD_REQUEST for an empty one; DISK_FAILED; what `source`
   * throws. Nothing is stored then.
   */
  add(
    source: AsyncIterable<Uint8Array>,
    mayRead: (peer: PeerId) => boolean,
    take: Take,
  ): Promise<Spooled> {
    return this.#fill(mayRead, async (entry) => {
      let size = 0;
      const chunks: string[] = [];
      for await (const piece of splitIntoBlocks(source)) {
        size += piece.length;
        if (size > LIMITS.largeMessageBytes) throw tooLarge();
        this.#claim(entry, piece.length);
        const cid = contentPin(piece);
        chunks.push(cid);
        await store(entry, cid, piece, size - piece.length);
        take(piece);
        free(piece);
      }
      return { size, list: encodeBlockList({ size, chunks }) };
    });
  }

  /**
   * Fetches a message from members that have it.
   * @param from in the order in which they are asked.
   * @throws BAD_MESSAGE; BUSY without room; NOT_FOUND if nobody has a piece; DISK_FAILED; the
   * reason of `signal`.
   */
  fetch(
    list: Uint8Array,
    from: readonly PeerId[],
    mayRead: (peer: PeerId) => boolean,
    take: Take,
    signal: AbortSignal,
  ): Promise<Spooled> {
    return this.#fill(mayRead, async (entry) => {
      const blocks = decodeMessageList(list);
      this.#claim(entry, blocks.size);
      let index = 0;
      for await (const piece of this.#deps.fetch(blocks, from, signal)) {
        const cid = blocks.chunks[index] ?? '';
        await store(entry, cid, piece, index * LIMITS.chunkBytes);
        take(piece);
        free(piece);
        index++;
      }
      return { size: blocks.size, list };
    });
  }

  /** A piece that a member may have. */
  async load(peer: PeerId, cid: string): Promise<Uint8Array | undefined> {
    for (const { file, pieces, mayRead } of this.#entries) {
      const place = pieces.get(cid);
      if (place !== undefined && mayRead(peer)) return file.read(place.at, place.length);
    }
    return undefined;
  }

  async #fill(
    mayRead: (peer: PeerId) => boolean,
    fill: (entry: Entry) => Promise<Pick<Spooled, 'list' | 'size'>>,
  ): Promise<Spooled> {
    const file = await this.#deps.open();
    const entry: Entry = { file, mayRead, pieces: new Map(), claimed: 0 };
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

  #claim(entry: Entry, bytes: number): void {
    if (this.usedBytes + bytes > this.#maxBytes) {
      throw new BzzzError('BUSY', 'the room for large messages on this host is full', {
        why: `messages that are being signed have ${this.#maxBytes} bytes together at most`,
        hint: 'ask again when the other requests are done',
      });
    }
    entry.claimed += bytes;
  }
}

async function store(
  { file, pieces }: Entry,
  cid: string,
  piece: Uint8Array,
  at: number,
): Promise<void> {
  await file.write(piece, at);
  pieces.set(cid, { at, length: piece.length });
}

async function* parts(file: SpoolFile, size: number): AsyncGenerator<Uint8Array> {
  const memory = new Uint8Array(LIMITS.chunkBytes);
  for (let at = 0; at < size; at += LIMITS.chunkBytes) {
    yield file.read(at, Math.min(LIMITS.chunkBytes, size - at), memory);
  }
}

/** Each piece has memory of its own. V8 lets some 64 MB of that pile up before it frees any. */
function free({ buffer }: Uint8Array): void {
  structuredClone(buffer, { transfer: [buffer as ArrayBuffer] });
}

const tooLarge = (): BzzzError =>
  new BzzzError('TOO_LARGE', `the message has more than ${LIMITS.largeMessageBytes} bytes`, {
    hint: 'sign a digest of it instead, for instance its SHA-256',
  });

export interface PieceFetchDeps {
  readonly net: BlockNet;
  readonly clock: Clock;
  readonly random: Random;
  readonly counters: BlockCounters;
}

/** Fewer requests at a time than beside those for stored content a member answers. */
const ASK = { requestMs: 30_000, parallel: 2, holds: 1, waiting: 64 };

/** Fetches pieces over the block protocol. */
export function pieceFetcher({ net, clock, random, counters }: PieceFetchDeps): FetchPieces {
  const client = new BlockClient(ASK, {
    net,
    clock,
    counters,
    // Only stored content has statements.
    statementsFor: () => undefined,
    onStatements: async () => {},
  });
  return async function* fetchPieces(list, from, signal) {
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
