/**
 * Poly1305 as a keyed hash, which is several times as fast as SHA-256 on any processor. Two different
 * inputs of up to 1 GiB collide with a probability below 2^-76, provided that both were chosen
 * without knowledge of the key. Anyone who knows the key can construct a collision.
 * @module
 */
import { createCipheriv } from 'node:crypto';

export const KEY_BYTES = 32;
export const TAG_BYTES = 16;

export interface Hasher {
  update(bytes: Uint8Array): void;
  digest(): Buffer;
}

/** The input is the associated data of an empty ChaCha20-Poly1305 message (RFC 8439). */
export function universalHash(key: Uint8Array): Hasher {
  const cipher = createCipheriv('chacha20-poly1305', key, new Uint8Array(12));
  return {
    update: (bytes) => void cipher.setAAD(bytes, { plaintextLength: 0 }),
    digest() {
      cipher.final();
      return cipher.getAuthTag();
    },
  };
}
