/**
 * Streaming authenticated encryption of content, using libsodium's
 * `crypto_secretstream_xchacha20poly1305`. Each chunk is authenticated along with its position, and
 * the last one is tagged, so reordering and truncation are detected.
 * @module
 */
import sodium from 'libsodium-wrappers-sumo';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Sealing } from './keys.ts';

await sodium.ready;

const {
  crypto_secretstream_xchacha20poly1305_HEADERBYTES: HEADER_BYTES,
  crypto_secretstream_xchacha20poly1305_ABYTES: ADDED_BYTES,
  crypto_secretstream_xchacha20poly1305_TAG_MESSAGE: MORE,
  crypto_secretstream_xchacha20poly1305_TAG_FINAL: LAST,
} = sodium;

const CHUNK_BYTES = 65_536;

/** The largest plaintext whose ciphertext still fits the size limit for content. */
export function mostSealedBytes({ preamble }: Sealing): number {
  const room = LIMITS.chunkedBytes - preamble.length - HEADER_BYTES;
  return room - ADDED_BYTES * Math.ceil(room / (CHUNK_BYTES + ADDED_BYTES));
}

/** Yields the preamble followed by the ciphertext. Errors from `plain` propagate. */
export async function* seal(
  { preamble, key }: Sealing,
  plain: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  yield preamble;
  const { state, header } = sodium.crypto_secretstream_xchacha20poly1305_init_push(key);
  yield header;
  const content = new ChunkReader(plain);
  for (let isEnd = false; !isEnd; ) {
    const chunk = await content.take(CHUNK_BYTES);
    isEnd = await content.isAtEnd();
    const tag = isEnd ? LAST : MORE;
    yield sodium.crypto_secretstream_xchacha20poly1305_push(state, chunk, null, tag);
  }
}

/**
 * The inverse of {@link encrypt}. Yields only authenticated bytes.
 * @param ciphertext the bytes after the preamble.
 * @throws BAD_MESSAGE at the first chunk that was modified, reordered, removed or added.
 */
export async function* unseal(key: Uint8Array, sealed: ChunkReader): AsyncGenerator<Uint8Array> {
  try {
    const header = await sealed.take(HEADER_BYTES);
    if (header.length < HEADER_BYTES) throw damaged();
    const state = sodium.crypto_secretstream_xchacha20poly1305_init_pull(header, key);
    for (let isEnd = false; !isEnd; ) {
      const chunk = await sealed.take(CHUNK_BYTES + ADDED_BYTES);
      isEnd = await sealed.isAtEnd();
      if (chunk.length < ADDED_BYTES) throw damaged();
      const opened = sodium.crypto_secretstream_xchacha20poly1305_pull(state, chunk, null);
      if (opened === false || opened.tag !== (isEnd ? LAST : MORE)) throw damaged();
      yield opened.message;
    }
  } finally {
    await sealed.close();
  }
}

const damaged = (): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'the encrypted content is damaged', {
    why: 'a part of it was altered, moved or cut off before it was stored',
    hint: 'ask its author to put it again, or read the version before',
  });
