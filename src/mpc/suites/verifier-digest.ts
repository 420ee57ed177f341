/**
 * Verifies an Ed25519 signature from its challenge digest, which `node:crypto` cannot do. It is
 * used for messages that are too large for memory. To stay independent of the signing code, it
 * swaps the libraries: signers reduce scalars with noble-curves and multiply points with libsodium,
 * and this verifier does the opposite.
 * @module
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import sodium from 'libsodium-wrappers-sumo';
import { equalBytes } from '../../base/bytes.ts';
import { littleEndian } from './verifier-field.ts';

await sodium.ready;

const { Point } = ed25519;

/**
 * Checks zB - cA = R (RFC 8032 §5.1.7). Like OpenSSL, it does not multiply by the cofactor.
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
