/**
 * The block list of large content: a one-level Merkle DAG, as in IPFS. The list's own CID is the
 * content's *root*, which user-facing text calls its "pin". Each CID in the list verifies one
 * block.
 *
 * ```
 * {v: 1, list: "bzzz/blocks", size, chunks: [CID]}      DAG-CBOR, links are CIDv1 raw sha2-256
 * ```
 *
 * The first 64 MiB are split into blocks of 256 KiB, and the rest into blocks of 2 MiB. The list of
 * the largest content thus fits into one record, and a stream can be split before its size is known.
 * Equal content always has the same list. A message to sign has only blocks of 256 KiB.
 * @module
 */
import { CID } from 'multiformats/cid';
import * as raw from 'multiformats/codecs/raw';
import { z } from 'zod';
import { contentPin, decode, encode } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { blockBuffer, recycle } from './block-buffers.ts';

/** The CIDs of the blocks in order, and the size of the content in bytes. */
export interface BlockList {
  readonly size: number;
  readonly chunks: readonly string[];
}

const SHA2_256 = 0x12;
const HASH_BYTES = 32;
const LIST_TYPE = 'bzzz/blocks';
/** First byte of a CBOR map with four entries (RFC 8949, section 3.1). */
const MAP_OF_FOUR = 0xa4;

/** The CID of a block. Only raw blocks hashed with SHA-256 are accepted. */
export const blockLink = z.custom<CID>(
  (value) => {
    const cid = CID.asCID(value);
    const { code, size } = cid?.multihash ?? {};
    return cid?.version === 1 && cid.code === raw.code && code === SHA2_256 && size === HASH_BYTES;
  },
  { message: 'expected a CIDv1 with the raw codec and a sha2-256 hash' },
);

/** The number of small blocks before the first large one. */
const SMALL_BLOCKS = LIMITS.smallChunksBytes / LIMITS.chunkBytes;

/** The size of a content's block at `index`, unless it is the last. */
const blockCapacity = (index: number): number =>
  index < SMALL_BLOCKS ? LIMITS.chunkBytes : LIMITS.largeChunkBytes;

const messageBlockCount = (size: number): number => Math.ceil(size / LIMITS.chunkBytes);

const contentBlockCount = (size: number): number =>
  size <= LIMITS.smallChunksBytes
    ? messageBlockCount(size)
    : SMALL_BLOCKS + Math.ceil((size - LIMITS.smallChunksBytes) / LIMITS.largeChunkBytes);

const schemaUpTo = (maxBytes: number, blockCount: (size: number) => number) =>
  z
    .strictObject({
      v: z.literal(1),
      list: z.literal(LIST_TYPE),
      size: z.int().min(1).max(maxBytes),
      chunks: z.array(blockLink).min(1).max(blockCount(maxBytes)),
    })
    .refine(({ size, chunks }) => chunks.length === blockCount(size), {
      message: 'the number of blocks does not match the content size',
    });
const contentSchema = schemaUpTo(LIMITS.chunkedBytes, contentBlockCount);
const messageSchema = schemaUpTo(LIMITS.largeMessageBytes, messageBlockCount);

/**
 * @param list describes blocks that {@link splitIntoBlocks} produced.
 * @throws BAD_REQUEST for empty content, which has no blocks.
 */
export function encodeBlockList({ size, chunks }: BlockList): Uint8Array {
  if (chunks.length === 0) {
    throw new BzzzError('BAD_REQUEST', 'the content is empty', {
      hint: 'specify a non-empty file',
    });
  }
  return encode({ v: 1, list: LIST_TYPE, size, chunks: chunks.map((cid) => CID.parse(cid)) });
}

/** @throws BAD_MESSAGE. */
export const decodeBlockList = (bytes: Uint8Array): BlockList => read(contentSchema, bytes);

/** Decodes the block list of a large message that the cluster is to sign. */
export const decodeMessageList = (bytes: Uint8Array): BlockList => read(messageSchema, bytes);

function read(schema: typeof contentSchema, bytes: Uint8Array): BlockList {
  const { size, chunks } = decode('block list', schema, bytes, LIMITS.contentBytes);
  return { size, chunks: chunks.map((cid) => cid.toString()) };
}

/** Decodes `bytes` as a block list, or returns undefined if they are anything else. */
export function asBlockList(bytes: Uint8Array): BlockList | undefined {
  // The first byte is enough to rule out most content.
  if (bytes[0] !== MAP_OF_FOUR) return undefined;
  try {
    return decodeBlockList(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Checks that `list` is the block list with the CID `root`, and returns it.
 * @throws NOT_FOUND if `list` is undefined; BAD_MESSAGE if it does not match.
 */
export function requireList(root: string, list: Uint8Array | undefined): Uint8Array {
  if (list === undefined) {
    throw new BzzzError('NOT_FOUND', `content ${root} is not stored on this host`, {
      hint: 'run `bzzz get HASH` to fetch the content from other hosts',
    });
  }
  if (rootOf(list) === root && asBlockList(list) !== undefined) return list;
  throw new BzzzError('BAD_MESSAGE', `the block list does not match content hash ${root}`);
}

/** The number of bytes before the block at `index`. */
function blockOffset({ size, chunks }: BlockList, index: number): number {
  const hasLargeBlocks = chunks.length < messageBlockCount(size);
  const large = hasLargeBlocks ? Math.max(0, index - SMALL_BLOCKS) : 0;
  return Math.min(size, (index - large) * LIMITS.chunkBytes + large * LIMITS.largeChunkBytes);
}

/** Size of the block at `index` in bytes. */
export const chunkSize = (list: BlockList, index: number): number =>
  blockOffset(list, index + 1) - blockOffset(list, index);

/** Returns the CID of an encoded block list. */
export const rootOf = (list: Uint8Array): string => contentPin(list);

/** Splits a stream into blocks. Each block has its own buffer. */
export async function* splitIntoBlocks(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  capacity = blockCapacity,
): AsyncGenerator<Uint8Array> {
  let index = 0;
  let chunk = blockBuffer(capacity(index));
  let filled = 0;
  for await (const part of source) {
    for (let at = 0; at < part.length;) {
      const taken = part.subarray(at, at + chunk.length - filled);
      chunk.set(taken, filled);
      filled += taken.length;
      at += taken.length;
      if (filled < chunk.length) continue;
      yield chunk;
      chunk = blockBuffer(capacity(++index));
      filled = 0;
    }
  }
  if (filled > 0) yield chunk.slice(0, filled);
  recycle(chunk);
}
