/**
 * Hashes a preimage once, however many items of a session share it.
 * @module
 */
import { sha256 } from '../../base/bytes.ts';

const hashes = new WeakMap<Uint8Array, Uint8Array>();

/** Returns the SHA-256 hash. The bytes must not change afterwards. */
export const preimageHash = (preimage: Uint8Array): Uint8Array =>
  hashes.getOrInsertComputed(preimage, (bytes) => sha256(bytes));
