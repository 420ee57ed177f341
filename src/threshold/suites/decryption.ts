/**
 * The suites whose keys decrypt. `tdh2` shares its key in ristretto255 and opens labeled
 * ciphertexts. `x25519` shares its key in the prime-order subgroup of edwards25519 and opens age
 * files. Its group key is an Edwards point, and its public key is the same point on Curve25519.
 * @module
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import type { DecryptionSuite } from '../types.ts';
import { sharingOf } from './create-suite.ts';
import { ed25519Suite } from './ed25519.ts';
import { ristretto255Suite } from './ristretto255.ts';

export const tdh2Suite: DecryptionSuite = {
  ...sharingOf(ristretto255Suite),
  use: 'decrypt',
  name: 'tdh2',
};

export const x25519Suite: DecryptionSuite = {
  ...sharingOf(ed25519Suite),
  use: 'decrypt',
  name: 'x25519',
  // The u-coordinate (RFC 7748 §4.1).
  publicKeyBytes: (groupKey) => ed25519.utils.toMontgomery(groupKey),
};
