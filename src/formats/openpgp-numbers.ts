/**
 * OpenPGP constants (RFC 9580 §5, §5.2.3.7, §9.1, §9.5): packet types, subpacket types and
 * algorithm ids.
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

/** The hash algorithms that are still considered secure. */
export const HASHES: ReadonlyMap<number, string> = new Map([
  [8, 'sha256'],
  [9, 'sha384'],
  [10, 'sha512'],
  [11, 'sha224'],
]);

/** Algorithm id of Ed25519 in version 4 keys. RFC 9580 calls it EdDSALegacy. */
export const ED25519_LEGACY = 22;
