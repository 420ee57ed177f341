/**
 * Encodings for ECDSA that need no curve arithmetic: message digests and signatures. The command
 * line can import this file without loading a curve library.
 *
 * A raw signature is r and s as 32 big-endian bytes each. For secp256k1, one more byte holds the
 * recovery id (0 to 3, SEC 1 v2 §4.1.6).
 * @module
 */
import { keccak_256 } from '@noble/hashes/sha3.js';
import { scalarBytes, sha256 } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { EcdsaHash } from '../../formats/types.ts';
import type { EcdsaSuiteName } from '../suite-names.ts';
import { SIGNATURE_BYTES } from '../suite-sizes.ts';
import { bigEndian } from '../verifiers/field.ts';

const SCALAR_BYTES = 32;
const DIGEST_BYTES = 32;

/**
 * Computes the digest that is signed. With `none`, the message is the digest.
 * @throws BAD_REQUEST if such a message does not have 32 bytes.
 */
export function messageDigest(hash: EcdsaHash, message: Uint8Array): Uint8Array {
  if (hash === 'sha256') return sha256(message);
  if (hash === 'keccak256') return keccak_256(message);
  if (message.length === DIGEST_BYTES) return message;
  throw new BzzzError(
    'BAD_REQUEST',
    `invalid digest length: expected ${DIGEST_BYTES} bytes, got ${message.length}`,
    { hint: 'pass the digest as raw bytes, or choose the hash sha256 or keccak256' },
  );
}

export interface EcdsaSignature {
  readonly r: bigint;
  readonly s: bigint;
  /** Absent in P-256 and DER signatures. */
  readonly recovery?: number;
}

/** Encodes a raw signature. P-256 drops the recovery id. */
export function encodeSignature(
  suite: EcdsaSuiteName,
  { r, s, recovery }: Required<EcdsaSignature>,
): Uint8Array {
  const bytes = Uint8Array.of(...scalarBytes(r), ...scalarBytes(s), recovery);
  return bytes.slice(0, SIGNATURE_BYTES[suite]);
}

/** Decodes a raw signature without checking its values. Returns undefined for a wrong length. */
export function decodeSignature(
  suite: EcdsaSuiteName,
  bytes: Uint8Array,
): EcdsaSignature | undefined {
  if (bytes.length !== SIGNATURE_BYTES[suite]) return undefined;
  const r = bigEndian(bytes.subarray(0, SCALAR_BYTES));
  const s = bigEndian(bytes.subarray(SCALAR_BYTES, 2 * SCALAR_BYTES));
  const recovery = bytes[2 * SCALAR_BYTES];
  return recovery === undefined ? { r, s } : { r, s, recovery };
}

const [INTEGER, SEQUENCE] = [0x02, 0x30];
/** Encodes a DER value. A signature is shorter than 128 bytes, so each length takes one byte. */
const der = (tag: number, content: readonly number[]): number[] => [
  tag,
  content.length,
  ...content,
];

/** Converts a raw signature to Ecdsa-Sig-Value (RFC 3279 §2.2.3), which has no recovery id. */
export function signatureToDer(raw: Uint8Array): Uint8Array {
  const integer = (offset: number): number[] => {
    let bytes = Uint8Array.of(0, ...raw.subarray(offset, offset + SCALAR_BYTES));
    // A leading zero stays only where it keeps the integer positive.
    while (bytes[0] === 0 && (bytes[1] ?? 0x80) < 0x80) bytes = bytes.subarray(1);
    return der(INTEGER, [...bytes]);
  };
  return Uint8Array.from(der(SEQUENCE, [...integer(0), ...integer(SCALAR_BYTES)]));
}

/** Converts canonical DER to r and s in 64 bytes. Returns undefined for any other input. */
export function signatureFromDer(encoded: Uint8Array): Uint8Array | undefined {
  const endOfR = 4 + (encoded[3] ?? 0);
  const padded = [encoded.subarray(4, endOfR), encoded.subarray(endOfR + 2)].map((content) =>
    Buffer.concat([new Uint8Array(SCALAR_BYTES), content]).subarray(-SCALAR_BYTES),
  );
  const raw = new Uint8Array(Buffer.concat(padded));
  // Encoding again rejects wrong tags and lengths, and negative, padded or oversized integers.
  return Buffer.compare(signatureToDer(raw), encoded) === 0 ? raw : undefined;
}
