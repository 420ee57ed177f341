/**
 * Helpers for storing content of any size. Content of up to 32 KiB is a single DHT record. Larger
 * content is split into blocks, as in IPFS, and its record is the list of block hashes. Either way,
 * the record's CID, called the content's *pin*, authenticates every byte.
 *
 * Small content that happens to parse as a block list is treated like large content. Otherwise a
 * reader would take it for a list, and return the blocks that it names instead of the content.
 * @module
 */

import { ChunkReader } from '../base/chunk-reader.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Added, ContentFacts } from '../dht/blocks/blocks.ts';
import { asBlockList } from '../dht/blocks/list.ts';
import { meets } from '../dht/quorum.ts';
import { refusalsField, type WriteOutcome } from '../dht/refusal.ts';

/** Replicates blocks across members. Implemented in dht/blocks. */
export interface BlockStorage {
  add(
    source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    accept?: (root: string) => Promise<void>,
  ): Promise<Added>;
  ensure(
    root: string,
    list?: Uint8Array,
    onProgress?: (bytes: number) => void,
  ): Promise<WriteOutcome>;
  read(list: Uint8Array, signal?: AbortSignal): AsyncIterable<Uint8Array>;
  has(root: string): boolean;
  describe(root: string): Pick<ContentFacts, 'list'>;
}

/** The bytes to store, as one buffer or as a stream. */
export type Source = Uint8Array | AsyncIterable<Uint8Array>;

/** Content that either fits into one record or needs blocks. */
export type SizedContent =
  | { readonly form: 'small'; readonly bytes: Uint8Array }
  | { readonly form: 'large'; readonly parts: AsyncIterable<Uint8Array> };

/**
 * Reads just enough of the source to decide whether the content needs blocks. Errors from the
 * source propagate.
 */
export async function splitBySize(source: Source): Promise<SizedContent> {
  // Copy the bytes, because the caller could modify its buffer after they have been hashed.
  if (source instanceof Uint8Array) return sized(new Uint8Array(source));
  const parts = new ChunkReader(source);
  const bytes = await parts.peek(LIMITS.contentBytes + 1);
  return bytes.length > LIMITS.contentBytes ? { form: 'large', parts: parts.rest() } : sized(bytes);
}

const sized = (bytes: Uint8Array): SizedContent =>
  bytes.length > LIMITS.contentBytes || asBlockList(bytes) !== undefined
    ? { form: 'large', parts: streamOf(bytes) }
    : { form: 'small', bytes };

/**
 * Combines the replication outcomes of blocks and of a record that refers to them. Their quorums can
 * consist of different hosts, so an intersection would understate the number of replicas. Every
 * returned holder has the blocks, and the record has at least as many replicas.
 */
export function weakerOutcome(record: WriteOutcome, blocks: WriteOutcome): WriteOutcome {
  const withBoth = record.holders.filter((peer) => blocks.holders.includes(peer));
  return {
    ack: meets(record.ack, blocks.ack) ? blocks.ack : record.ack,
    holders: [...new Set([...withBoth, ...blocks.holders])].slice(0, record.holders.length),
    pending: Math.max(record.pending, blocks.pending),
    ...refusalsField([...(record.refusals ?? []), ...(blocks.refusals ?? [])]),
  };
}

/** Reads a stream into one buffer. @throws INTERNAL unless it has exactly `size` bytes. */
export async function readAll(parts: AsyncIterable<Uint8Array>, size: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(size);
  let at = 0;
  for await (const part of parts) {
    if (at + part.length > size)
      throw new BzzzError('INTERNAL', `received more than the expected ${size} bytes`);
    bytes.set(part, at);
    at += part.length;
  }
  if (at !== size) throw new BzzzError('INTERNAL', `received only ${at} of ${size} bytes`);
  return bytes;
}

/** Wraps a buffer in a stream. */
export async function* streamOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}
