/**
 * The groups secp256k1 and P-256. noble-curves validates and adds points. Scalar multiplications
 * involve secrets, so they run in libsecp256k1 and OpenSSL. They take constant time, except for
 * {@link multiplySecp256k1}, which blinds its scalar.
 * @module
 */

import { createECDH, type ECDH } from 'node:crypto';
import type { IField } from '@noble/curves/abstract/modular.js';
import type { WeierstrassPoint } from '@noble/curves/abstract/weierstrass.js';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { scalarBytes } from '../../../../base/bytes.ts';
import { assert } from '../../../../base/errors.ts';
import { libsecp256k1 } from '../../../suites/libsecp256k1.ts';
import { reduceWide, toBigInt, WIDE_BYTES } from './bytes.ts';
import { expand } from './hash.ts';

export type Point = WeierstrassPoint<bigint>;
export type CurveName = 'secp256k1' | 'p256';

export interface Curve {
  /** It is part of hashed data, so it must never change. */
  readonly name: CurveName;
  /** Arithmetic modulo the group order q. */
  readonly Fn: IField<bigint>;
  /** @throws an error for the identity and for a point that is not on the curve. */
  decode(bytes: Uint8Array): Point;
  /** Computes kG. */
  base(k: bigint): Point;
  /** Computes kP. P must not be the identity. */
  multiply(k: bigint, point: Point): Point;
}

/** Points are sent uncompressed, which saves the receiver a square root. */
export const POINT_BYTES = 65;
export const pointBytes = (point: Point): Uint8Array => point.toBytes(false);

function secp256k1Point(bytes: Uint8Array | null): Point {
  assert(bytes !== null, 'a nonzero multiple of a point must not be the identity');
  return secp256k1.Point.fromBytes(bytes);
}

/**
 * Scalar blinding. libsecp256k1 expects this scalar to be public, and its running time depends on
 * the value. Computing (k/b)(bP) for a pseudorandom b hides k from an attacker who measures the
 * total time, but not from one who can trace both multiplications through a shared CPU cache.
 * @param multiply lets a test observe the library's arguments.
 */
export function multiplySecp256k1(
  k: bigint,
  point: Point,
  multiply = libsecp256k1().pointMultiply,
): Point {
  const { Fn, ZERO } = secp256k1.Point;
  if (k === 0n) return ZERO;
  const encoded = pointBytes(point);
  const wide = expand(WIDE_BYTES, 'blinding', scalarBytes(k), encoded);
  const blind = reduceWide(wide, Fn.ORDER - 1n) + 1n;
  const blinded = multiply(encoded, scalarBytes(blind), false);
  return secp256k1Point(blinded && multiply(blinded, scalarBytes(Fn.div(k, blind)), false));
}

function ecdhP256(k: bigint): ECDH {
  const ecdh = createECDH('prime256v1');
  ecdh.setPrivateKey(scalarBytes(k));
  return ecdh;
}

/**
 * OpenSSL's ECDH returns only x. A check that compared only x would accept a negated nonce, so y is
 * recovered from x(kP) and x((k + 1)P) with the Okeya-Sakurai formula.
 */
function multiplyP256(k: bigint, point: Point): Point {
  const { Point } = p256;
  const { Fp, Fn } = Point;
  if (k === 0n) return Point.ZERO;
  if (k === Fn.ORDER - 1n) return point.negate();
  const { a, b } = Point.CURVE();
  const { x: px, y: py } = point.toAffine();
  const encoded = pointBytes(point);
  const x = toBigInt(ecdhP256(k).computeSecret(encoded));
  const nextX = toBigInt(ecdhP256(k + 1n).computeSecret(encoded));
  const numerator = 2n * b + (a + px * x) * (px + x) - nextX * (px - x) ** 2n;
  return Point.fromAffine({ x, y: Fp.div(Fp.create(numerator), Fp.create(2n * py)) });
}

export const CURVES: Readonly<Record<CurveName, Curve>> = {
  secp256k1: {
    name: 'secp256k1',
    Fn: secp256k1.Point.Fn,
    decode: (bytes) => secp256k1.Point.fromBytes(bytes),
    base: (k) =>
      k === 0n
        ? secp256k1.Point.ZERO
        : secp256k1Point(libsecp256k1().pointFromScalar(scalarBytes(k), false)),
    multiply: multiplySecp256k1,
  },
  p256: {
    name: 'p256',
    Fn: p256.Point.Fn,
    decode: (bytes) => p256.Point.fromBytes(bytes),
    base: (k) => (k === 0n ? p256.Point.ZERO : p256.Point.fromBytes(ecdhP256(k).getPublicKey())),
    multiply: multiplyP256,
  },
};
