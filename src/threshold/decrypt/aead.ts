/**
 * ChaCha20-Poly1305 (RFC 8439) under a single-use key that HKDF-SHA-256 derives from a shared
 * secret. The nonce is zero. Both `tdh2` ciphertexts and age's X25519 stanzas are built this way.
 * @module
 */
import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto';

export const TAG_BYTES = 16;
const NONCE = new Uint8Array(12);

/** The inputs of HKDF. */
export interface KeyMaterial {
  readonly secret: Uint8Array;
  readonly salt: Uint8Array | string;
  readonly info: Uint8Array | string;
}

function withKey<T>({ secret, salt, info }: KeyMaterial, use: (key: Uint8Array) => T): T {
  const key = new Uint8Array(hkdfSync('sha256', secret, salt, info, 32));
  try {
    return use(key);
  } finally {
    key.fill(0);
  }
}

/** Returns the encrypted bytes, followed by the tag. */
export function sealBody(
  material: KeyMaterial,
  plaintext: Uint8Array,
  associatedData: Uint8Array,
): Uint8Array {
  const cipher = withKey(material, (key) => createCipheriv('chacha20-poly1305', key, NONCE));
  cipher.setAAD(associatedData, { plaintextLength: plaintext.length });
  return Buffer.concat([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
}

/**
 * @param body at least {@link TAG_BYTES} long.
 * @returns undefined if authentication fails.
 */
export function openBody(
  material: KeyMaterial,
  body: Uint8Array,
  associatedData: Uint8Array,
): Uint8Array | undefined {
  const cipher = withKey(material, (key) => createDecipheriv('chacha20-poly1305', key, NONCE));
  cipher.setAAD(associatedData, { plaintextLength: body.length - TAG_BYTES });
  cipher.setAuthTag(body.subarray(-TAG_BYTES));
  const plaintext = cipher.update(body.subarray(0, -TAG_BYTES));
  try {
    cipher.final();
    return plaintext;
  } catch {
    // `final` throws only if the tag is wrong.
    plaintext.fill(0);
    return undefined;
  }
}
