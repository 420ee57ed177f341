/**
 * The names of the suites. Importing this file loads no curve library.
 * @module
 */

export const FROST_SUITES = [
  'ed25519',
  'secp256k1-tr',
  'secp256k1',
  'p256',
  'ristretto255',
] as const;
export const ECDSA_SUITES = ['ecdsa-secp256k1', 'ecdsa-p256'] as const;
export const DECRYPTION_SUITES = ['tdh2', 'x25519'] as const;

/** A key keeps its suite for life, and the suite decides the key's only use. */
export const SUITES = [...FROST_SUITES, ...ECDSA_SUITES, ...DECRYPTION_SUITES] as const;

/** The suites whose keys have derivation paths. */
export const DERIVATION_SUITES = ['ecdsa-secp256k1', 'secp256k1-tr', 'ed25519'] as const;

export const DEFAULT_SUITE = 'ed25519';

export type FrostSuiteName = (typeof FROST_SUITES)[number];
export type EcdsaSuiteName = (typeof ECDSA_SUITES)[number];
export type DecryptionSuiteName = (typeof DECRYPTION_SUITES)[number];
export type DerivationSuiteName = (typeof DERIVATION_SUITES)[number];
export type SuiteName = (typeof SUITES)[number];

export const isFrostSuite = (name: string): name is FrostSuiteName =>
  FROST_SUITES.some((suite) => suite === name);
export const isEcdsaSuite = (name: string): name is EcdsaSuiteName =>
  ECDSA_SUITES.some((suite) => suite === name);
export const isDerivationSuite = (name: string): name is DerivationSuiteName =>
  DERIVATION_SUITES.some((suite) => suite === name);
export const isDecryptionSuite = (name: string): name is DecryptionSuiteName =>
  DECRYPTION_SUITES.some((suite) => suite === name);
