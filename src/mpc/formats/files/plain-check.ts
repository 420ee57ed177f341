/**
 * Verifies Ed25519 signatures (RFC 8032 §5.1.7) of files that do not fit into memory.
 * @module
 */
import { createHash } from 'node:crypto';
import { ed25519 } from '@noble/curves/ed25519.js';
import { verifyDigest } from '../../suites/verifier-digest.ts';

/** Takes the message piece by piece. The answer is false for malformed input. */
export interface PlainCheck {
  update(piece: Uint8Array): void;
  isValid(): boolean;
}

/** @param signature 64 bytes: R, and S in little-endian. */
export function plainCheck(publicKey: Uint8Array, signature: Uint8Array): PlainCheck {
  const hash = createHash('sha512').update(signature.subarray(0, 32)).update(publicKey);
  return {
    update: (piece) => hash.update(piece),
    // libsodium, and so minisign, refuses points of small order: such a key fits any message.
    isValid: () =>
      verifyDigest(publicKey, hash.digest(), signature) &&
      ![publicKey, signature.subarray(0, 32)].some(hasSmallOrder),
  };
}

const hasSmallOrder = (point: Uint8Array): boolean =>
  ed25519.Point.fromBytes(new Uint8Array(point)).isSmallOrder();

/** Whether a message that is in memory is signed. */
export function signs(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean {
  const check = plainCheck(publicKey, signature);
  check.update(message);
  return check.isValid();
}
