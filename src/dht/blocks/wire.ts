/**
 * Messages of the block protocol, with which two members exchange the blocks of large content. Each
 * stream carries one request. Frames are DAG-CBOR of at most 64 KiB, which bounds the memory that a
 * request needs on both sides.
 *
 * ```
 * -> {t: "pull", blocks: [{cid, from}]}         requests up to 16 blocks, each from an offset
 * <- {t: "raw"} RAW...
 *
 * -> {t: "hold", list, words?, nonce?}          asks the receiver to fetch and pin content
 * <- {t: "progress", bytes}                     the bytes received so far
 * <- {t: "held"}  or  {t: "refused", code}
 * <- {t: "mac", hash}                           in place of `held`, for a nonce (storage-proof.ts)
 * <- {t: "missing"}                             in place of a proof, if a block cannot be read
 * <- {t: "gone", words}                         the content was unpinned; only if `words` was sent
 *
 * -> {t: "wish", word}                          delivers one keep statement
 * <- {t: "held"}  or  {t: "gone", words: []}    whether the receiver still has the content
 *
 * <- {t: "busy"}                                to any request: retry, or try another member
 * ```
 *
 * RAW stands for the bytes of one block, in frames without any encoding. An empty frame ends the
 * response: the sender lacks the block.
 *
 * Content of a single block may be *pushed* instead: one direct request carries the block along with
 * the fields of `hold`, and gets the same final response. That avoids opening any stream.
 *
 * `list` is the content's list of blocks. To *pin* content is to keep a replica of it. `wish`,
 * `word` and `words` are the wire names for *keep statements*, in which members sign whether they
 * want the content kept or *unpinned*, that is, released for deletion (keep-statement.ts).
 * @module
 */
import type { CID } from 'multiformats/cid';
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { TAG_BYTES } from '../../base/universal-hash.ts';
import { blockLink } from './list.ts';
import { NONCE_BYTES } from './storage-proof.ts';

/** Maximum block data per frame. With its headers, a frame fits into one Noise message. */
export const DATA_BYTES = LIMITS.blockFrameBytes - 256;

/** The most blocks in a `pull` request, and the most bytes that any request for blocks can read. */
export const PULL_BLOCKS = 16;
export const REQUEST_BYTES = PULL_BLOCKS * LIMITS.chunkBytes;

/**
 * Requests to hold content are queued in two lanes, on both sides. That avoids head-of-line
 * blocking of short transfers by those that take minutes.
 */
export type Lane = 'short' | 'long';
export const laneOf = (contentBytes: number): Lane =>
  contentBytes > 4 * REQUEST_BYTES ? 'long' : 'short';

const offset = z
  .int()
  .min(0)
  .max(LIMITS.largeChunkBytes - 1);
const wanted = z.array(wireObject({ cid: blockLink, from: offset })).min(1);

const statement = field.bytesUpTo(LIMITS.pinStatementBytes);
const words = z.array(statement).max(LIMITS.statementsPerContent);

const requestSchema = z.discriminatedUnion('t', [
  wireObject({ t: z.literal('pull'), blocks: wanted.max(PULL_BLOCKS) }),
  wireObject({
    t: z.literal('hold'),
    list: field.bytesUpTo(LIMITS.contentBytes),
    words: words.exactOptional(),
    nonce: field.bytes(NONCE_BYTES).exactOptional(),
  }),
  wireObject({ t: z.literal('wish'), word: statement }),
]);

const responseSchema = z.discriminatedUnion('t', [
  wireObject({ t: z.literal('raw') }),
  wireObject({ t: z.literal('missing') }),
  wireObject({ t: z.literal('progress'), bytes: field.uint }),
  wireObject({ t: z.literal('held') }),
  wireObject({ t: z.literal('refused'), code: field.text(64) }),
  wireObject({ t: z.literal('gone'), words }),
  wireObject({ t: z.literal('mac'), hash: field.bytes(TAG_BYTES) }),
  wireObject({ t: z.literal('busy') }),
]);

export type BlockRequest =
  | {
      readonly t: 'pull';
      readonly blocks: readonly { readonly cid: CID; readonly from: number }[];
    }
  | {
      readonly t: 'hold';
      readonly list: Uint8Array;
      /** Keep statements. */
      readonly words?: readonly Uint8Array[];
      readonly nonce?: Uint8Array;
    }
  | { readonly t: 'wish'; readonly word: Uint8Array };

export type BlockResponse =
  | { readonly t: 'raw' }
  | { readonly t: 'missing' }
  | { readonly t: 'progress'; readonly bytes: number }
  | { readonly t: 'held' }
  | { readonly t: 'refused'; readonly code: string }
  | { readonly t: 'gone'; readonly words: readonly Uint8Array[] }
  | { readonly t: 'mac'; readonly hash: Uint8Array }
  | { readonly t: 'busy' };

/** Each statement costs the receiver a signature check. Content with more of them is not pushed. */
export const PUSH_STATEMENTS = 2;

const pushSchema = wireObject({
  list: field.bytesUpTo(256),
  words: z.array(statement).max(PUSH_STATEMENTS),
  nonce: field.bytes(NONCE_BYTES),
  bytes: field.bytesUpTo(LIMITS.chunkBytes),
});

export interface PushRequest {
  readonly list: Uint8Array;
  readonly words: readonly Uint8Array[];
  readonly nonce: Uint8Array;
  readonly bytes: Uint8Array;
}

export const contentPushRpc = rpc<PushRequest, BlockResponse>(
  'storage/push',
  messageCodec('pushed content', pushSchema, LIMITS.chunkBytes + 4_096),
  messageCodec('block response', responseSchema, LIMITS.blockFrameBytes),
);

export const encodeBlockFrame = (frame: BlockRequest | BlockResponse): Uint8Array => encode(frame);

/** @throws BAD_MESSAGE. */
export const decodeBlockRequest = (bytes: Uint8Array): BlockRequest =>
  decode('block request', requestSchema, bytes, LIMITS.blockFrameBytes);

/** @throws BAD_MESSAGE. */
export const decodeBlockResponse = (bytes: Uint8Array): BlockResponse =>
  decode('block response', responseSchema, bytes, LIMITS.blockFrameBytes);

/** A stream of frames to one member. Each read and write has a timeout. */
export interface BlockStream {
  /** @throws PEER_UNREACHABLE, TIMEOUT, TOO_LARGE. */
  read(): Promise<Uint8Array>;
  /**
   * Resolves when the stream can accept more data, and no longer needs the frame's buffer.
   * @throws PEER_UNREACHABLE, TIMEOUT.
   */
  write(frame: Uint8Array): Promise<void>;
  /**
   * Waits until block data can be written without delaying the connection's other streams.
   * @returns the number of bytes to write now, from 1 to `wanted`.
   * @throws PEER_UNREACHABLE if the stream closes.
   */
  pace(wanted: number): Promise<number>;
  /** Resolves when the other side has closed too, or after a timeout. Never throws. */
  close(): Promise<void>;
  abort(reason: Error): void;
}

/**
 * Copies the next raw frame into `block` at the offset `at`.
 * @returns the frame's length.
 * @throws BAD_MESSAGE if it does not fit; the errors of `read`.
 */
export async function readRaw(stream: BlockStream, block: Uint8Array, at: number): Promise<number> {
  const frame = await stream.read();
  const { length } = frame;
  if (length > block.length - at) {
    throw new BzzzError('BAD_MESSAGE', 'received more data than the block contains');
  }
  block.set(frame, at);
  return length;
}

/** Opens streams to members. */
export interface BlockNet {
  /** Uses an existing connection, and never dials. @throws PEER_UNREACHABLE, TIMEOUT. */
  open(peer: PeerId, signal: AbortSignal): Promise<BlockStream>;
}
