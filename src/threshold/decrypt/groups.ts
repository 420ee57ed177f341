/**
 * The prime-order groups of the decryption suites, and the hash function that both suites use.
 *
 * A requester chooses the point that a holder multiplies by its share, and can time the response.
 * All arithmetic on secrets therefore runs in libsodium, in constant time, and never on bigints.
 * Unlike the signing groups, these do not cache the points that they have validated, because
 * partial results are secret.
 *
 * Points are 32 bytes in their canonical encoding. Scalars are 32 bytes, little-endian.
 * @module
 */
import { createHash } from 'node:crypto';
import sodium from 'libsodium-wrappers-sumo';
import { isNonzeroScalar } from '../groups/scalar-field.ts';
import { sodiumField } from '../groups/sodium-field.ts';
import type { DecryptionSuiteName } from '../suite-names.ts';

await sodium.ready;

export const POINT_BYTES = 32;
export const SCALAR_BYTES = 32;
export const HASH_BYTES = 64;

/** The operations throw if a scalar is zero or a point is not an element. */
export interface DhGroup {
  /** The name of the suite. Proofs are bound to it. */
  readonly suite: DecryptionSuiteName;
  multiplyBase(scalar: Uint8Array): Uint8Array;
  multiply(scalar: Uint8Array, point: Uint8Array): Uint8Array;
  add(a: Uint8Array, b: Uint8Array): Uint8Array;
  /** True for the canonical encoding of a point of prime order, which excludes the identity. */
  isElement(point: Uint8Array): boolean;
}

/** ristretto255 (RFC 9496). */
export const RISTRETTO: DhGroup = {
  suite: 'tdh2',
  multiplyBase: (scalar) => sodium.crypto_scalarmult_ristretto255_base(scalar),
  multiply: (scalar, point) => sodium.crypto_scalarmult_ristretto255(scalar, point),
  add: (a, b) => sodium.crypto_core_ristretto255_add(a, b),
  isElement: (point) =>
    point.length === POINT_BYTES &&
    !sodium.is_zero(point) &&
    sodium.crypto_core_ristretto255_is_valid_point(point),
};

/**
 * The prime-order subgroup of edwards25519. Older versions of libsodium accept some points of mixed
 * order (CVE-2025-69277). A test checks that the bundled version rejects all of them.
 */
export const EDWARDS: DhGroup = {
  suite: 'x25519',
  multiplyBase: (scalar) => sodium.crypto_scalarmult_ed25519_base_noclamp(scalar),
  multiply: (scalar, point) => sodium.crypto_scalarmult_ed25519_noclamp(scalar, point),
  add: (a, b) => sodium.crypto_core_ed25519_add(a, b),
  isElement: (point) =>
    point.length === POINT_BYTES && sodium.crypto_core_ed25519_is_valid_point(point),
};

/** SHA-512 of a list. Each item is prefixed with its 32-bit big-endian length. Text is UTF-8. */
export function hashParts(...parts: readonly (Uint8Array | string)[]): Uint8Array {
  const hash = createHash('sha512');
  for (const part of parts) {
    const length = Buffer.alloc(4);
    length.writeUInt32BE(Buffer.byteLength(part));
    hash.update(length).update(part);
  }
  return new Uint8Array(hash.digest());
}

/** Reduces the hash of `parts`, read as a big-endian number, modulo the order of both groups. */
export function hashToScalar(...parts: readonly (Uint8Array | string)[]): Uint8Array {
  const digest = hashParts(...parts).reverse();
  const scalar = sodiumField.reduce(digest);
  digest.fill(0);
  return scalar;
}

/** True for the canonical encoding of a non-zero scalar. */
export const isScalar = (bytes: Uint8Array): boolean => isNonzeroScalar(sodiumField, bytes);
