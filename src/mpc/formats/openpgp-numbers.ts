/**
 * Numbers of OpenPGP (RFC 9580 §5, §5.2.3.7, §9.1, §9.5) that writers and readers share.
 * @module
 */

export const PACKET = {
  signature: 2,
  secretKey: 5,
  publicKey: 6,
  marker: 10,
  trust: 12,
  userId: 13,
  publicSubkey: 14,
  padding: 21,
} as const;

export const SUBPACKET = {
  created: 2,
  expires: 3,
  keyExpires: 9,
  revoker: 12,
  keyId: 16,
  primaryUserId: 25,
  keyFlags: 27,
  reason: 29,
  embedded: 32,
  issuer: 33,
} as const;

/** Subpackets that state preferred ciphers, hashes, compression, key servers and features. */
export const PREFERENCES: readonly number[] = [11, 21, 22, 23, 30, 34, 39];

/** Those that still stand for what they hash. */
export const HASHES: ReadonlyMap<number, string> = new Map([
  [8, 'sha256'],
  [9, 'sha384'],
  [10, 'sha512'],
  [11, 'sha224'],
]);

/** EdDSA with Ed25519: of version 4 keys, and as RFC 9580 has it. */
export const ED25519_LEGACY = 22;
