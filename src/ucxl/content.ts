/**
 * Helpers of the resolver for content of any size. Up to 32 KiB, content is one record. Larger
 * content is split into blocks (docs and messages call them pieces), and the record is the list of
 * their hashes. So the pin, the hash of that record, always covers every byte.
 *
 * Small content that looks like such a list is stored as one block with a list of its own.
 * Otherwise a reader would take it for a list and return something else than was stored.
 * @module
 */

import { ChunkReader } from '../base/chunk-reader.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Added } from '../dht/blocks/blocks.ts';
import { asBlockList } from '../dht/blocks/list.ts';
import { meets } from '../dht/quorum.ts';
import type { PutOutcome } from '../dht/store.ts';

/** Stores blocks on several members; implemented by `Blocks` in dht/blocks. */
export interface BlockStorage {
  add(
    source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    accept?: (root: string) => Promise<void>,
  ): Promise<Added>;
  ensure(root: string, list?: Uint8Array): Promise<PutOutcome>;
  read(list: Uint8Array, signal?: AbortSignal): AsyncIterable<Uint8Array>;
  has(root: string): boolean;
}

/** Bytes to store, in one buffer or as a stream. */
export type Source = Uint8Array | AsyncIterable<Uint8Array>;

/** Content that fits into one record, or needs blocks. */
export type SizedContent =
  | { readonly form: 'small'; readonly bytes: Uint8Array }
  | { readonly form: 'large'; readonly parts: AsyncIterable<Uint8Array> };

/** Reads the source until its form is known. @throws what the source throws. */
export async function splitBySize(source: Source): Promise<SizedContent> {
  const parts = new ChunkReader(source instanceof Uint8Array ? streamOf(source) : source);
  const bytes = await parts.peek(LIMITS.contentBytes + 1);
  if (bytes.length > LIMITS.contentBytes) return { form: 'large', parts: parts.rest() };
  const isList = asBlockList(bytes) !== undefined;
  return isList ? { form: 'large', parts: streamOf(bytes) } : { form: 'small', bytes };
}

/** The outcome for a list together with its blocks: only what both of them reached. */
export function weakerOutcome(list: PutOutcome, blocks: PutOutcome): PutOutcome {
  return {
    ack: meets(list.ack, blocks.ack) ? blocks.ack : list.ack,
    holders: list.holders.filter((peer) => blocks.holders.includes(peer)),
    pending: Math.max(list.pending, blocks.pending),
  };
}

/** Reads a stream into one buffer. @throws INTERNAL unless it has exactly `size` bytes. */
export async function readAll(parts: AsyncIterable<Uint8Array>, size: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(size);
  let at = 0;
  for await (const part of parts) {
    if (at + part.length > size) throw new BzzzError('INTERNAL', `more than ${size} bytes came`);
    bytes.set(part, at);
    at += part.length;
  }
  if (at !== size) throw new BzzzError('INTERNAL', `${at} of ${size} bytes came`);
  return bytes;
}

/** A stream of one buffer. */
export async function* streamOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}
