/**
 * Verifies Ed25519 signatures (RFC 8032).
 *
 * All hosts must agree on which signatures are valid, and OpenSSL defines that. libsodium is faster
 * and accepts a subset: it checks the same equation, and is stricter about points of small order
 * and non-canonical keys. It therefore runs first, and OpenSSL decides on whatever it rejects.
 * @module
 */
import { createPublicKey, type KeyObject, verify } from 'node:crypto';
import { BoundedMap } from './bounded-map.ts';
import { toHex } from './bytes.ts';
import { type NativeSodium, nativeSodium } from './native-sodium.ts';

/** OpenSSL hashes faster than libsodium, which outweighs its slower arithmetic above this size. */
const SODIUM_BYTES = 16_384;

/** Returns the addon if it is available and signs or verifies `message` faster than OpenSSL. */
export const sodiumFor = (message: Uint8Array): NativeSodium | undefined =>
  message.length <= SODIUM_BYTES ? nativeSodium().addon : undefined;

/** @returns false for a key or signature of the wrong length. */
export function verifyEd25519(
  publicKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  // The addon ignores the bytes after the first 64 of a signature.
  if (publicKey.length !== 32 || signature.length !== 64) return false;
  return (
    sodiumFor(message)?.crypto_sign_verify_detached(signature, message, publicKey) === true ||
    verify(null, message, importPublicKey(publicKey), signature)
  );
}

/**
 * Like {@link verifyEd25519}, but on the thread pool.
 * @param publicKey 32 bytes.
 * @returns false if the verification itself fails.
 */
export const verifyEd25519OnThread = (
  publicKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
): Promise<boolean> =>
  new Promise((done) => {
    verify(null, message, importPublicKey(publicKey), signature, (error, isValid) =>
      done(error === null && isValid),
    );
  });

/** Cache of OpenSSL's keys by hex. Importing a key costs half as much as a verification. */
const imported = new BoundedMap<string, KeyObject>(1_024);

function importPublicKey(raw: Uint8Array): KeyObject {
  const name = toHex(raw);
  const known = imported.get(name);
  if (known !== undefined) return known;
  const x = Buffer.from(raw).toString('base64url');
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
  imported.set(name, key);
  return key;
}
