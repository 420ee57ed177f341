/**
 * Converts a private key from its standard 32-byte encoding to the scalar that the holders share.
 * @module
 */
import { createHash } from 'node:crypto';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { BzzzError } from '../../base/errors.ts';
import { limbField } from '../groups/limb-field.ts';
import { isNonzeroScalar, SCALAR_BYTES } from '../groups/scalar-field.ts';
import { sodiumField } from '../groups/sodium-field.ts';
import { reveal, Secret } from '../secret.ts';
import type { SuiteName } from '../suite-names.ts';

/** Returns a new array, or undefined for an invalid key. */
type Conversion = (key: Uint8Array) => Uint8Array | undefined;

/**
 * Clamps a key (RFC 7748 §5) and reduces it modulo the group order. The result is no longer a
 * multiple of the cofactor, which is safe because holders multiply only points of prime order.
 */
function clampAndReduce(key: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(key.subarray(0, SCALAR_BYTES));
  using _owned = new Secret(bytes);
  bytes[0] = (bytes[0] ?? 0) & 0xf8;
  bytes[31] = ((bytes[31] ?? 0) & 0x7f) | 0x40;
  return sodiumField.reduce(bytes);
}

/** RFC 8032 §5.1.5. The second half of the digest only derives nonces, which FROST does not need. */
function expandSeed(seed: Uint8Array): Uint8Array {
  using digest = new Secret(createHash('sha512').update(seed).digest());
  return clampAndReduce(reveal(digest));
}

const inRange =
  (order: bigint): Conversion =>
  (key) =>
    isNonzeroScalar(limbField(order), key) ? new Uint8Array(key) : undefined;

/** No key format exists for the ristretto255 suites. */
const CONVERSIONS: Readonly<Partial<Record<SuiteName, Conversion>>> = {
  ed25519: expandSeed,
  x25519: clampAndReduce,
  'ecdsa-p256': inRange(p256.Point.Fn.ORDER),
  p256: inRange(p256.Point.Fn.ORDER),
  'ecdsa-secp256k1': inRange(secp256k1.Point.Fn.ORDER),
  'secp256k1-tr': inRange(secp256k1.Point.Fn.ORDER),
  secp256k1: inRange(secp256k1.Point.Fn.ORDER),
};

/** @throws NOT_SUPPORTED unless private keys of the suite can be imported. */
export function checkImportable(suite: SuiteName): void {
  if (CONVERSIONS[suite] !== undefined) return;
  throw new BzzzError('NOT_SUPPORTED', `${suite} keys cannot be imported from a private key`, {
    why: 'no standard private key format exists for this suite',
    hint: 'create a new key with `bzzz key create`',
  });
}

/**
 * @param key an Ed25519 seed, an X25519 private key, or a big-endian scalar (SEC 1 §2.3.7).
 * @returns a new secret, which the caller wipes.
 * @throws NOT_SUPPORTED, BAD_REQUEST.
 */
export function privateScalar(suite: SuiteName, key: Secret): Secret {
  checkImportable(suite);
  const bytes = reveal(key);
  const scalar = bytes.length === SCALAR_BYTES ? CONVERSIONS[suite]?.(bytes) : undefined;
  if (scalar !== undefined) return new Secret(scalar);
  throw new BzzzError('BAD_REQUEST', `invalid private key for the suite ${suite}`, {
    why: `a private key has ${SCALAR_BYTES} bytes, and must be in the range of its curve`,
    hint: 'check that the key belongs to the curve of the suite',
  });
}
