/**
 * The suites `ecdsa-secp256k1` and `ecdsa-p256`, and a verifier for their signatures that is
 * independent of the threshold signing code. Their keys are shared like the FROST keys on the same
 * curves.
 * @module
 */
import { createPublicKey, type KeyObject, verify } from 'node:crypto';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { BoundedMap } from '../../base/bounded-map.ts';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { ecdsaSpki } from '../../formats/ecdsa-public-key.ts';
import type { EcdsaHash } from '../../formats/types.ts';
import { libsecp256k1 } from '../groups/libsecp256k1.ts';
import type { EcdsaSuiteName } from '../suite-names.ts';
import type { EcdsaSuite, FrostSuite } from '../types.ts';
import { sharingOf } from './create-suite.ts';
import { decodeSignature, messageDigest } from './ecdsa-encoding.ts';
import { p256Suite, secp256k1Suite } from './weierstrass.ts';

const CURVES = { 'ecdsa-secp256k1': secp256k1, 'ecdsa-p256': p256 } as const;

/** Cache of imported public keys. Importing a key costs more than a verification. */
const imported = new BoundedMap<string, KeyObject>(64);

function keyObject(suite: EcdsaSuiteName, publicKey: Uint8Array): KeyObject {
  const name = `${suite}/${toHex(publicKey)}`;
  const key =
    imported.get(name) ??
    createPublicKey({ key: Buffer.from(ecdsaSpki(suite, publicKey)), format: 'der', type: 'spki' });
  imported.set(name, key);
  return key;
}

/**
 * Verifies a raw signature as the holders must produce it: s is in the lower half of its range, and
 * a secp256k1 signature has the recovery id that yields `publicKey`. OpenSSL verifies where the hash
 * is SHA-256. It accepts no bare digest, so in the other cases noble-curves verifies on P-256, and the
 * recovery suffices on secp256k1: a signature is valid for the key that it yields (SEC 1 v2 §4.1.6).
 * @param publicKey a valid compressed point, already derived if the request has a path.
 * @returns false for a malformed signature or digest.
 */
export function verifyEcdsa(
  suite: EcdsaSuiteName,
  publicKey: Uint8Array,
  hash: EcdsaHash,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  const curve = CURVES[suite];
  const { ORDER } = curve.Point.Fn;
  const decoded = decodeSignature(suite, signature);
  if (decoded === undefined || (hash === 'none' && message.length !== 32)) return false;
  const { r, s, recovery } = decoded;
  if (r === 0n || r >= ORDER || s === 0n || s > ORDER / 2n) return false;
  const compact = signature.slice(0, 64);
  const digest = messageDigest(hash, message);
  if (hash === 'sha256') {
    const key = { key: keyObject(suite, publicKey), dsaEncoding: 'ieee-p1363' } as const;
    if (!verify(hash, message, key, compact)) return false;
  }
  if (recovery === undefined)
    return hash === 'sha256' || curve.verify(compact, digest, publicKey, { prehash: false });
  // Ids 2 and 3 mean that x(R) exceeds the group order, which has a probability below 2^-127.
  // Ethereum cannot express them.
  if (recovery !== 0 && recovery !== 1) return false;
  // The library throws if r is the x-coordinate of no point.
  if (!libsecp256k1().isXOnlyPoint(compact.subarray(0, 32))) return false;
  const recovered = libsecp256k1().recover(digest, compact, recovery, true);
  return recovered !== null && equalBytes(recovered, publicKey);
}

/** Verifies r and s in 64 bytes by the standard alone, which also accepts a high s. */
export const verifyDigest = (
  suite: EcdsaSuiteName,
  publicKey: Uint8Array,
  digest: Uint8Array,
  signature: Uint8Array,
): boolean => CURVES[suite].verify(signature, digest, publicKey, { prehash: false, lowS: false });

const ecdsaSuite = (name: EcdsaSuiteName, sameCurve: FrostSuite): EcdsaSuite => ({
  ...sharingOf(sameCurve),
  use: 'ecdsa',
  name,
});

export const ecdsaSecp256k1Suite: EcdsaSuite = ecdsaSuite('ecdsa-secp256k1', secp256k1Suite);
export const ecdsaP256Suite: EcdsaSuite = ecdsaSuite('ecdsa-p256', p256Suite);
