/**
 * The private keys of the mock backend. Each is an ordinary key in memory, whose signatures have the
 * same format as a cluster's.
 * @module
 */

import { ed25519, ristretto255_FROST } from '@noble/curves/ed25519.js';
import { p256, p256_FROST } from '@noble/curves/nist.js';
import { schnorr, secp256k1, secp256k1_FROST } from '@noble/curves/secp256k1.js';
import { bytesToNumberLE } from '@noble/curves/utils.js';
import { sha512 } from '../../base/bytes.ts';
import type { EcdsaRequest } from '../../mpc/policy/ecdsa-request.ts';
import { EDWARDS, hashToScalar, RISTRETTO } from '../../threshold/decrypt/groups.ts';
import type { FrostSuiteName, SuiteName } from '../../threshold/suite-names.ts';
import { encodeSignature } from '../../threshold/suites/ecdsa-encoding.ts';
import type { Derivation } from '../../threshold/types.ts';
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

const SCHNORR: Readonly<
  Record<FrostSuiteName, { sign(message: Uint8Array, secret: Uint8Array): Uint8Array }>
> = {
  ed25519,
  'secp256k1-tr': schnorr,
  secp256k1: secp256k1_FROST,
  p256: p256_FROST,
  ristretto255: ristretto255_FROST,
};

/** RFC 8032 §5.1.6 with a derived scalar, which has no seed. */
function signEd25519(message: Uint8Array, seed: Uint8Array, derived: Derivation): Uint8Array {
  const { BASE, Fn } = ed25519.Point;
  const hash = (...parts: Uint8Array[]): bigint =>
    Fn.create(bytesToNumberLE(sha512(Buffer.concat(parts))));
  const { scalar, prefix } = ed25519.utils.getExtendedPublicKey(seed);
  const nonce = hash(prefix, derived.publicKey, message);
  const commitment = BASE.multiply(nonce).toBytes();
  const challenge = hash(commitment, derived.publicKey, message);
  const response = Fn.create(nonce + challenge * (scalar + derived.tweak));
  return Buffer.concat([commitment, Fn.toBytes(response)]);
}

export function signSchnorr(
  suite: FrostSuiteName,
  message: Uint8Array,
  secret: Uint8Array,
  derived: Derivation,
): Uint8Array {
  if (derived.tweak === 0n) return SCHNORR[suite].sign(message, secret);
  if (suite === 'ed25519') return signEd25519(message, secret, derived);
  const { Fn } = secp256k1.Point;
  // The group key is the even one of the secret's point and its negation.
  const isOdd = secp256k1.getPublicKey(secret)[0] === 3;
  const root = isOdd === derived.negate ? Fn.fromBytes(secret) : Fn.neg(Fn.fromBytes(secret));
  return schnorr.sign(message, Fn.toBytes(Fn.add(root, derived.tweak)));
}

export function signEcdsa({ suite, digest, tweak }: EcdsaRequest, secret: Uint8Array): Uint8Array {
  const curve = suite === 'ecdsa-p256' ? p256 : secp256k1;
  const { Fn } = curve.Point;
  const derived = Fn.toBytes(Fn.add(Fn.fromBytes(secret), tweak));
  const signed = curve.sign(digest, derived, { prehash: false, format: 'recovered' });
  const { r, s, recovery = 0 } = curve.Signature.fromBytes(signed, 'recovered');
  return encodeSignature(suite, { r, s, recovery });
}
