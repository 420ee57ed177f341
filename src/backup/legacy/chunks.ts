/**
 * Streaming authenticated decryption of version 2 backup files, using the STREAM construction (as
 * in age). No plaintext is released before its chunk has been authenticated.
 *
 * ```
 * chunk i = AES-256-GCM of 1 MiB of plaintext (up to 1 MiB in the last chunk), then a 16-byte tag
 * nonce   = i as 11 bytes, then 1 for the last chunk and 0 for the others
 * ```
 *
 * The nonce binds each chunk to its position and marks the last one, so truncation, reordering,
 * repetition and splicing are all detected. Each stream has its own key, so a nonce is never reused
 * (NIST SP 800-38D).
 * @module
 */
import { createDecipheriv, type KeyObject } from 'node:crypto';
import { BzzzError } from '../../base/errors.ts';
import { wipe } from '../../mpc/keys/sharefile.ts';
import { wrongPassphrase } from './key.ts';

/** Plaintext size of every chunk except the last. */
const CHUNK_BYTES = 1_048_576;

const TAG_BYTES = 16;
const CIPHER = 'aes-256-gcm';

function nonceOf(index: number, last: boolean): Uint8Array {
  const nonce = new Uint8Array(12);
  // A 64-bit counter is enough for any file, so the first three bytes stay zero.
  new DataView(nonce.buffer).setBigUint64(3, BigInt(index));
  nonce[11] = last ? 1 : 0;
  return nonce;
}

/**
 * Decrypts a stream. Each plaintext chunk is wiped when the next is
 * requested.
 * @throws WRONG_PASSPHRASE if the first chunk fails authentication; BAD_MESSAGE if a later one
 * does.
 */
export async function* decryptChunks(
  key: KeyObject,
  aad: Uint8Array,
  ciphertext: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  let index = 0;
  for await (const { bytes, last } of rechunk(ciphertext, CHUNK_BYTES + TAG_BYTES)) {
    const plain = decryptChunk(key, aad, bytes, nonceOf(index, last));
    if (plain === undefined) throw index === 0 ? wrongPassphrase() : damaged(index);
    index++;
    try {
      yield plain;
    } finally {
      wipe(plain);
    }
  }
}

function decryptChunk(
  key: KeyObject,
  aad: Uint8Array,
  ciphertext: Uint8Array,
  nonce: Uint8Array,
): Uint8Array | undefined {
  const end = ciphertext.length - TAG_BYTES;
  if (end < 0) return undefined;
  const decipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(aad);
  decipher.setAuthTag(ciphertext.subarray(end));
  const plain = decipher.update(ciphertext.subarray(0, end));
  try {
    decipher.final();
    return plain;
  } catch {
    // Wrong key or tampered data: unauthenticated plaintext must not escape.
    wipe(plain);
    return undefined;
  }
}

const damaged = (index: number): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'the backup is corrupt', {
    why: `the file is truncated or was modified after the first ${index} MiB`,
    hint: 'use another copy of the backup',
  });

interface Chunk {
  readonly bytes: Uint8Array;
  readonly last: boolean;
}

/**
 * Rechunks a stream into chunks of `size` bytes, buffering one at a time. Only the last chunk may
 * be shorter, and it is empty only if the whole stream is.
 */
export async function* rechunk(
  source: AsyncIterable<Uint8Array>,
  size: number,
): AsyncGenerator<Chunk, void, undefined> {
  let chunk = new Uint8Array(size);
  let filled = 0;
  for await (const part of source) {
    for (let at = 0; at < part.length;) {
      // Hold back a full chunk until more data arrives, because it may be the last.
      if (filled === size) {
        yield { bytes: chunk, last: false };
        chunk = new Uint8Array(size);
        filled = 0;
      }
      const some = part.subarray(at, at + size - filled);
      chunk.set(some, filled);
      filled += some.length;
      at += some.length;
    }
  }
  yield { bytes: chunk.subarray(0, filled), last: true };
}
