/**
 * The simulator's fast replacement for `src/mpc/protection/curve25519.ts`, installed by hooks.ts.
 * Anyone could compute these hashes from the public keys, but no simulated host does.
 */
import { createSecretKey, type KeyObject } from 'node:crypto';
import { equalBytes, taggedHash } from '../../../src/base/bytes.ts';
import { reveal, type Secret } from '../../../src/threshold/secret.ts';

export const KEY_BYTES = 32;
export const SIGNATURE_BYTES = 32;

export const publicKeyOf = (curve: string, secret: Secret): Uint8Array =>
  taggedHash('toy key', curve, reveal(secret));

export const signDigest = (seed: Secret, digest: Uint8Array): Uint8Array =>
  taggedHash('toy signature', publicKeyOf('Ed25519', seed), digest);

export const verifyDigest = (key: Uint8Array, digest: Uint8Array, signature: Uint8Array): boolean =>
  equalBytes(signature, taggedHash('toy signature', key, digest));

export function sharedKey(secret: Secret, key: Uint8Array, info: Uint8Array): KeyObject {
  const keys = [publicKeyOf('X25519', secret), key].sort(Buffer.compare);
  return createSecretKey(taggedHash('toy shared key', ...keys, info));
}

export const isSafeX25519Key = (): boolean => true;
