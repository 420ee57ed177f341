/**
 * Size limits for cryptographic values in messages and on disk. Raise them when adding a suite with
 * longer points, scalars or signatures. Each suite still validates exact lengths itself.
 * @module
 */
import type { EcdsaSuiteName, FrostSuiteName } from './suite-names.ts';

/**
 * Limit for points, scalars and proofs. It is generous, so that a signed message with a value of
 * the wrong length can still be decoded and used to blame its author.
 */
export const ELEMENT_BYTES = 96;

/**
 * A Schnorr signature is an encoded point followed by a scalar. An ECDSA signature is r and s, and
 * for secp256k1 the recovery id.
 */
export const SIGNATURE_BYTES: Readonly<Record<FrostSuiteName | EcdsaSuiteName, number>> = {
  ed25519: 64,
  'secp256k1-tr': 64,
  secp256k1: 65,
  p256: 65,
  ristretto255: 64,
  'ecdsa-secp256k1': 65,
  'ecdsa-p256': 64,
};
export const LONGEST_SIGNATURE_BYTES: number = Math.max(...Object.values(SIGNATURE_BYTES));

/** The maximum length of a BIP 32 derivation path. */
export const MAX_PATH_STEPS = 8;
/** Indices from 2^31 are hardened. Deriving them would need the full private key. */
export const MAX_PATH_INDEX = 2 ** 31 - 1;
