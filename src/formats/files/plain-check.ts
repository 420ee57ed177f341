/**
 * Streaming Ed25519 verification (RFC 8032 §5.1.7), for files that do not fit in memory.
 * @module
 */
import { createHash } from 'node:crypto';
import { ed25519 } from '@noble/curves/ed25519.js';
import { verifyDigest } from '../ed25519-verifier.ts';

/** Consumes the message in chunks. `isValid` returns false for a malformed key or signature. */
export interface PlainCheck {
  update(chunk: Uint8Array): void;
  isValid(): boolean;
}

/** @param signature 64 bytes: R, then S in little-endian order. */
export function plainCheck(publicKey: Uint8Array, signature: Uint8Array): PlainCheck {
  const hash = createHash('sha512').update(signature.subarray(0, 32)).update(publicKey);
  return {
    update: (chunk) => hash.update(chunk),
    // Reject small-order points, as libsodium and minisign do. Such a key verifies any message.
    isValid: () =>
      verifyDigest(publicKey, hash.digest(), signature) &&
      ![publicKey, signature.subarray(0, 32)].some(hasSmallOrder),
  };
}

const hasSmallOrder = (point: Uint8Array): boolean =>
  ed25519.Point.fromBytes(new Uint8Array(point)).isSmallOrder();

/** Verifies a signature over a message that is in memory. */
export function verifyEd25519(
  publicKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  const check = plainCheck(publicKey, signature);
  check.update(message);
  return check.isValid();
}
