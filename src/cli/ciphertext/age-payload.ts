/**
 * The payload of an age file: ChaCha20-Poly1305 in the STREAM construction. No chunk is released
 * before it has been authenticated.
 *
 * Allocating and writing each chunk separately would cost more than the cipher. Each generator
 * therefore owns two buffers for a batch of chunks. It yields views of one of them, which are valid
 * until the next part is requested, and wipes the plaintext when it ends.
 * @module
 */
import { createCipheriv, createDecipheriv } from 'node:crypto';
import type { ChunkReader } from '../../base/chunk-reader.ts';
import { type NativeSodium, nativeSodium } from '../../base/native-sodium.ts';
import { TAG_BYTES } from '../../threshold/decrypt/aead.ts';

const CHUNK_BYTES = 65_536;
const SEALED_BYTES = CHUNK_BYTES + TAG_BYTES;
const BATCH_CHUNKS = 16;
const NO_DATA = new Uint8Array();

interface Cipher {
  seal(sealed: Uint8Array, plain: Uint8Array, nonce: Uint8Array): void;
  /** @throws if the tag is wrong. */
  open(plain: Uint8Array, ciphertext: Uint8Array, tag: Uint8Array, nonce: Uint8Array): void;
}

const sodiumCipher = (sodium: NativeSodium, key: Uint8Array): Cipher => ({
  seal: (sealed, plain, nonce) =>
    sodium.crypto_aead_chacha20poly1305_ietf_encrypt(sealed, plain, NO_DATA, null, nonce, key),
  open: (plain, ciphertext, tag, nonce) =>
    sodium.crypto_aead_chacha20poly1305_ietf_decrypt_detached(
      plain,
      null,
      ciphertext,
      tag,
      NO_DATA,
      nonce,
      key,
    ),
});

const openSslCipher = (key: Uint8Array): Cipher => ({
  seal(sealed, plain, nonce) {
    const cipher = createCipheriv('chacha20-poly1305', key, nonce);
    sealed.set(cipher.update(plain));
    cipher.final();
    sealed.set(cipher.getAuthTag(), plain.length);
  },
  open(plain, ciphertext, tag, nonce) {
    const cipher = createDecipheriv('chacha20-poly1305', key, nonce).setAuthTag(tag);
    const unverified = cipher.update(ciphertext);
    plain.set(unverified);
    unverified.fill(0);
    cipher.final();
  },
});

/** Only libsodium writes to the caller's buffer, but loading it takes longer than a small file. */
function cipherFor(key: Uint8Array, isSmall: boolean): Cipher {
  const sodium = isSmall ? undefined : nativeSodium().addon;
  return sodium === undefined ? openSslCipher(key) : sodiumCipher(sodium, key);
}

interface Chunk {
  readonly index: number;
  readonly nonce: Uint8Array;
  readonly bytes: Uint8Array;
}

/** An 11-byte big-endian counter, and a flag that marks the last chunk. */
function chunkNonce(index: number, isLast: boolean): Uint8Array {
  const nonce = Buffer.alloc(12);
  nonce.writeBigUInt64BE(BigInt(index), 3);
  nonce[11] = isLast ? 1 : 0;
  return nonce;
}

/** Reads batches of chunks into `buffer`. An empty input has one empty chunk. */
async function* batches(input: ChunkReader, buffer: Uint8Array, key: Uint8Array) {
  const size = buffer.length / BATCH_CHUNKS;
  let cipher: Cipher | undefined;
  for (let first = 0, isLast = false; !isLast; first += BATCH_CHUNKS) {
    const batch = await input.takeInto(buffer);
    isLast = await input.isAtEnd();
    cipher ??= cipherFor(key, isLast);
    const count = Math.max(1, Math.ceil(batch.length / size));
    const chunks = Array.from(
      { length: count },
      (_, i): Chunk => ({
        index: first + i,
        nonce: chunkNonce(first + i, isLast && i === count - 1),
        bytes: batch.subarray(i * size, (i + 1) * size),
      }),
    );
    yield { cipher, chunks };
  }
}

export async function* encryptPayload(
  input: ChunkReader,
  key: Uint8Array,
): AsyncGenerator<Uint8Array> {
  const plain = new Uint8Array(BATCH_CHUNKS * CHUNK_BYTES);
  const sealed = new Uint8Array(BATCH_CHUNKS * SEALED_BYTES);
  try {
    for await (const { cipher, chunks } of batches(input, plain, key)) {
      let length = 0;
      for (const { bytes, nonce } of chunks) {
        const target = sealed.subarray(length, length + bytes.length + TAG_BYTES);
        cipher.seal(target, bytes, nonce);
        length += target.length;
      }
      yield sealed.subarray(0, length);
    }
  } finally {
    plain.fill(0);
  }
}

/** @param damaged creates the error for a chunk, from its offset in the plaintext. */
export async function* decryptPayload(
  input: ChunkReader,
  key: Uint8Array,
  damaged: (offset: number) => Error,
): AsyncGenerator<Uint8Array> {
  const plain = new Uint8Array(BATCH_CHUNKS * CHUNK_BYTES);
  const sealed = new Uint8Array(BATCH_CHUNKS * SEALED_BYTES);
  try {
    for await (const { cipher, chunks } of batches(input, sealed, key)) {
      let length = 0;
      for (const { index, bytes, nonce } of chunks) {
        const size = bytes.length - TAG_BYTES;
        // Only an empty file has an empty chunk.
        if (size < (index === 0 ? 0 : 1)) throw damaged(index * CHUNK_BYTES);
        const target = plain.subarray(length, length + size);
        try {
          cipher.open(target, bytes.subarray(0, size), bytes.subarray(size), nonce);
        } catch {
          throw damaged(index * CHUNK_BYTES);
        }
        length += size;
      }
      yield plain.subarray(0, length);
    }
  } finally {
    plain.fill(0);
  }
}
