/**
 * Ed25519 verification (RFC 8032 §5.1.7) that is independent of the signing code.
 * @module
 */
import { createPublicKey, type KeyObject, verify } from 'node:crypto';
import { ed25519 } from '@noble/curves/ed25519.js';
import sodium from 'libsodium-wrappers-sumo';
import { BoundedMap } from '../base/bounded-map.ts';
import { equalBytes, toHex } from '../base/bytes.ts';

await sodium.ready;

const { Point } = ed25519;

/** The DER of an Ed25519 SubjectPublicKeyInfo that precedes the 32 key bytes (RFC 8410 §4). */
const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex');

const spki = (groupKey: Uint8Array): Buffer => Buffer.concat([SPKI_PREFIX, groupKey]);

/** Cache of imported public keys by hex. Importing a key costs half as much as a verification. */
const imported = new BoundedMap<string, KeyObject>(64);

function keyObject(groupKey: Uint8Array): KeyObject | undefined {
  if (groupKey.length !== 32) return undefined;
  const name = toHex(groupKey);
  const known = imported.get(name);
  if (known !== undefined) return known;
  const key = createPublicKey({ key: spki(groupKey), format: 'der', type: 'spki' });
  imported.set(name, key);
  return key;
}

/** Verifies a signature over a message that is in memory. Returns false for malformed input. */
export function verifyWithOpenssl(
  groupKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  const key = keyObject(groupKey);
  return key !== undefined && verify(null, message, key, signature);
}

const littleEndian = (bytes: Uint8Array): bigint => BigInt(`0x${toHex(bytes.toReversed())}`);

/**
 * Verifies a signature from its challenge digest, which `node:crypto` cannot do. It is used for
 * messages that are too large for memory. It swaps the libraries: signers reduce scalars with
 * noble-curves and multiply points with libsodium, and this function does the opposite.
 *
 * Checks zB - cA = R. Like OpenSSL, it does not multiply by the cofactor.
 * @param digest SHA-512 of R, the public key and the message.
 * @returns false for malformed input.
 */
export function verifyDigest(
  groupKey: Uint8Array,
  digest: Uint8Array,
  signature: Uint8Array,
): boolean {
  if (signature.length !== 64 || groupKey.length !== 32) return false;
  const response = littleEndian(signature.slice(32));
  if (response >= Point.Fn.ORDER) return false;
  const challenge = littleEndian(sodium.crypto_core_ed25519_scalar_reduce(digest));
  try {
    const product = Point.fromBytes(new Uint8Array(groupKey)).multiplyUnsafe(challenge);
    const nonce = Point.BASE.multiplyUnsafe(response).subtract(product);
    return equalBytes(nonce.toBytes(), signature.subarray(0, 32));
  } catch {
    // The library throws if the key is not a point on the curve.
    return false;
  }
}
