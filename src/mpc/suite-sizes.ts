/**
 * How long the values of a suite may be in messages and on disk, in bytes. A suite with longer
 * points, scalars or signatures raises these limits. What a suite accepts is up to the suite.
 * @module
 */
import type { SuiteName } from './types.ts';

/** Points, scalars and proofs. Longer than valid ones, so that invalid ones can be evidence. */
export const ELEMENT_BYTES = 96;

/** Signatures of each suite: an encoded point and a scalar. */
export const SIGNATURE_BYTES: Readonly<Record<SuiteName, number>> = {
  ed25519: 64,
  'secp256k1-tr': 64,
  secp256k1: 65,
  p256: 65,
  ristretto255: 64,
};
export const LONGEST_SIGNATURE_BYTES: number = Math.max(...Object.values(SIGNATURE_BYTES));
