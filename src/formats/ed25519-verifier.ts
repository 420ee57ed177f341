/**
 * Ed25519 verification (RFC 8032 §5.1.7) that is independent of the signing code.
 * @module
 */
import { createPublicKey, verify } from 'node:crypto';
import { ed25519 } from '@noble/curves/ed25519.js';
import { equalBytes, toHex } from '../base/bytes.ts';

const { Point } = ed25519;

/** Verifies a signature over a message that is in memory. Returns false for malformed input. */
export function verifyWithOpenssl(
  groupKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  if (groupKey.length !== 32) return false;
  const key = createPublicKey({
    key: groupKey,
    format: 'raw-public',
    asymmetricKeyType: 'ed25519',
  });
  return verify(null, message, key, signature);
}

const littleEndian = (bytes: Uint8Array): bigint => BigInt(`0x${toHex(bytes.toReversed())}`);

/**
 * Verifies a signature from its challenge digest, which `node:crypto` cannot do. It is used for
 * messages that are too large for memory. It uses noble-curves, because the signers use libsodium.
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
  const challenge = Point.Fn.create(littleEndian(digest));
  try {
    const product = Point.fromBytes(new Uint8Array(groupKey)).multiplyUnsafe(challenge);
    const nonce = Point.BASE.multiplyUnsafe(response).subtract(product);
    return equalBytes(nonce.toBytes(), signature.subarray(0, 32));
  } catch {
    // The library throws if the key is not a point on the curve.
    return false;
  }
}
