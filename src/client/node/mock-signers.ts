/**
 * The private keys of the mock backend. Each is an ordinary key in memory, whose signatures have the
 * same format as a cluster's.
 * @module
 */
import { ed25519, ristretto255_FROST } from '@noble/curves/ed25519.js';
import { p256, p256_FROST } from '@noble/curves/nist.js';
import { schnorr, secp256k1, secp256k1_FROST } from '@noble/curves/secp256k1.js';
import type { EcdsaRequest } from '../../mpc/policy/ecdsa-request.ts';
import { EDWARDS, hashToScalar, RISTRETTO } from '../../threshold/decrypt/groups.ts';
import type { FrostSuiteName, SuiteName } from '../../threshold/suite-names.ts';
import { encodeSignature } from '../../threshold/suites/ecdsa-encoding.ts';
import { hostRandom } from '../host-clock.ts';

const PUBLIC_KEYS: Readonly<Record<SuiteName, (secret: Uint8Array) => Uint8Array>> = {
  ed25519: ed25519.getPublicKey,
  'secp256k1-tr': (secret) => Uint8Array.of(2, ...schnorr.getPublicKey(secret)),
  secp256k1: secp256k1.getPublicKey,
  p256: p256.getPublicKey,
  ristretto255: RISTRETTO.multiplyBase,
  'ecdsa-secp256k1': secp256k1.getPublicKey,
  'ecdsa-p256': p256.getPublicKey,
  tdh2: RISTRETTO.multiplyBase,
  x25519: EDWARDS.multiplyBase,
};

export function newKeyPair(suite: SuiteName): { secret: Uint8Array; groupKey: Uint8Array } {
  // With a first byte of zero, the little-endian scalar is also a valid big-endian one.
  const secret = hashToScalar(hostRandom(32)).fill(0, 0, 1);
  return { secret, groupKey: PUBLIC_KEYS[suite](secret) };
}

export const SCHNORR: Readonly<
  Record<FrostSuiteName, { sign(message: Uint8Array, secret: Uint8Array): Uint8Array }>
> = {
  ed25519,
  'secp256k1-tr': schnorr,
  secp256k1: secp256k1_FROST,
  p256: p256_FROST,
  ristretto255: ristretto255_FROST,
};

export function signEcdsa({ suite, digest, tweak }: EcdsaRequest, secret: Uint8Array): Uint8Array {
  const curve = suite === 'ecdsa-p256' ? p256 : secp256k1;
  const { Fn } = curve.Point;
  const derived = Fn.toBytes(Fn.add(Fn.fromBytes(secret), tweak));
  const signed = curve.sign(digest, derived, { prehash: false, format: 'recovered' });
  const { r, s, recovery = 0 } = curve.Signature.fromBytes(signed, 'recovered');
  return encodeSignature(suite, { r, s, recovery });
}
