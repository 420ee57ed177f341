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
import type { EncryptionKey } from './keys.ts';

await sodium.ready;

const {
  crypto_secretstream_xchacha20poly1305_HEADERBYTES: HEADER_BYTES,
  crypto_secretstream_xchacha20poly1305_ABYTES: OVERHEAD_BYTES,
  crypto_secretstream_xchacha20poly1305_TAG_MESSAGE: MORE,
  crypto_secretstream_xchacha20poly1305_TAG_FINAL: LAST,
} = sodium;

const CHUNK_BYTES = 65_536;

/** The number of bytes that {@link encrypt} yields for a plaintext of `size` bytes. */
export const encryptedBytes = ({ preamble }: EncryptionKey, size: number): number =>
  preamble.length +
  HEADER_BYTES +
  size +
  OVERHEAD_BYTES * Math.max(1, Math.ceil(size / CHUNK_BYTES));

/** The largest plaintext whose ciphertext still fits the size limit for content. */
export function maxPlaintextBytes({ preamble }: EncryptionKey): number {
  const capacity = LIMITS.chunkedBytes - preamble.length - HEADER_BYTES;
  return capacity - OVERHEAD_BYTES * Math.ceil(capacity / (CHUNK_BYTES + OVERHEAD_BYTES));
}

/**
 * Yields the preamble (the header from which readers recover the key), followed by the ciphertext.
 * Errors from `plain` propagate.
 */
export async function* encrypt(
  { preamble, key }: EncryptionKey,
  plain: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  yield preamble;
  const { state, header } = sodium.crypto_secretstream_xchacha20poly1305_init_push(key);
  yield header;
  const content = new ChunkReader(plain);
  for (let isEnd = false; !isEnd;) {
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
export async function* decrypt(
  key: Uint8Array,
  ciphertext: ChunkReader,
): AsyncGenerator<Uint8Array> {
  try {
    const header = await ciphertext.take(HEADER_BYTES);
    if (header.length < HEADER_BYTES) throw corrupt();
    const state = sodium.crypto_secretstream_xchacha20poly1305_init_pull(header, key);
    for (let isEnd = false; !isEnd;) {
      const chunk = await ciphertext.take(CHUNK_BYTES + OVERHEAD_BYTES);
      isEnd = await ciphertext.isAtEnd();
      if (chunk.length < OVERHEAD_BYTES) throw corrupt();
      const opened = sodium.crypto_secretstream_xchacha20poly1305_pull(state, chunk, null);
      if (opened === false || opened.tag !== (isEnd ? LAST : MORE)) throw corrupt();
      yield opened.message;
    }
  } finally {
    await ciphertext.close();
  }
}

const corrupt = (): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'the encrypted content is corrupt', {
    why: 'the content was modified, reordered or truncated before it was stored',
    hint: 'ask the author to store the content again, or read the previous version',
  });
