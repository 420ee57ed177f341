/**
 * The groups secp256k1 and P-256. noble-curves validates and adds public points. Scalar
 * multiplications involve secrets, so they run in libsecp256k1 and OpenSSL. They take constant time,
 * except for those of {@link isProductSecp256k1}, which blinds its scalar.
 * @module
 */

import { timingSafeEqual } from 'node:crypto';
import type { IField } from '@noble/curves/abstract/modular.js';
import type { WeierstrassPoint } from '@noble/curves/abstract/weierstrass.js';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { scalarBytes } from '../../base/bytes.ts';
import { libsecp256k1 } from '../groups/libsecp256k1.ts';
import { limbField } from '../groups/limb-field.ts';
import { multiplyBaseP256, productXP256 } from '../groups/openssl-p256.ts';
import { isZero, type Scalar, ScalarArena, type ScalarField } from '../groups/scalar-field.ts';
import { WIDE_BYTES } from './bytes.ts';
import { expand } from './hash.ts';

/** A public point. Its coordinates are BigInts. */
export type Point = WeierstrassPoint<bigint>;
export type CurveName = 'secp256k1' | 'p256';

export interface Curve {
  /** It is part of hashed data, so it must never change. */
  readonly name: CurveName;
  /** Arithmetic modulo the group order q, for public values only. */
  readonly Fn: IField<bigint>;
  /** Arithmetic modulo q for secrets. */
  readonly scalars: ScalarField;
  /** @throws an error for the identity and for a point that is not on the curve. */
  decode(bytes: Uint8Array): Point;
  /** Computes kG. k may be secret, but the result must be public. */
  base(k: Scalar): Point;
  /**
   * Checks that kP = Q + dG. The scalars and their products may be secret. P and Q must not be the
   * identity.
   *
   * A false equation always fails. A true one may fail in these degenerate cases, which honest
   * signers reach with negligible probability: k is 0 or -1, Q = -P, or dG is Q or Q + P.
   */
  isProduct(k: Scalar, P: Point, Q: Point, d: Scalar): boolean;
}

/** Points are sent uncompressed, which saves the receiver a square root. */
export const POINT_BYTES = 65;
export const pointBytes = (point: Point): Uint8Array => point.toBytes(false);

const SECP256K1_SCALARS = limbField(secp256k1.Point.Fn.ORDER);
const P256_SCALARS = limbField(p256.Point.Fn.ORDER);
const P256_COORDINATES = limbField(p256.Point.Fp.ORDER);
const ONE = scalarBytes(1n);

/** A point as libsecp256k1 returns it. Null is the identity. */
type Encoded = Uint8Array | null;

const baseSecp256k1 = (k: Scalar): Encoded =>
  isZero(k) ? null : libsecp256k1().pointFromScalar(k, false);

/**
 * Scalar splitting. libsecp256k1 expects the multiplier of P to be public, and its running time
 * depends on the value. Computing bP + (k - b)P for a pseudorandom b hides a one-time k from an
 * attacker who measures the total time, but not from one who can trace both multiplications through
 * a shared CPU cache.
 * @param multiply lets a test observe the library's arguments.
 */
export function isProductSecp256k1(
  k: Scalar,
  P: Point,
  Q: Point,
  d: Scalar,
  multiply = libsecp256k1().pointMultiply,
): boolean {
  using arena = new ScalarArena(SECP256K1_SCALARS);
  const add = (a: Encoded, b: Encoded): Encoded =>
    a && b ? libsecp256k1().pointAdd(arena.own(a), arena.own(b), false) : (a ?? b);
  const point = pointBytes(P);
  const blind = arena.reduce(arena.own(expand(WIDE_BYTES, 'blinding', k, point)));
  const left = add(multiply(point, blind, false), multiply(point, arena.sub(k, blind), false));
  const right = add(pointBytes(Q), baseSecp256k1(d));
  return left !== null && right !== null && timingSafeEqual(arena.own(left), arena.own(right));
}

const coordinatesOf = (point: Uint8Array) => [point.subarray(1, 33), point.subarray(33)] as const;

/**
 * Checks that A + B has the x-coordinate `x` on P-256, by the chord rule without its division:
 * (x + x₁ + x₂)(x₁ - x₂)² = (y₁ - y₂)².
 */
function isXOfSum(x: Uint8Array, A: Uint8Array, B: Encoded): boolean {
  using arena = new ScalarArena(P256_COORDINATES);
  const [x1, y1] = coordinatesOf(A);
  if (B === null) return isZero(arena.sub(x, x1));
  const [x2, y2] = coordinatesOf(B);
  const [run, rise] = [arena.sub(x1, x2), arena.sub(y1, y2)];
  const left = arena.mul(arena.add(x, arena.add(x1, x2)), arena.mul(run, run));
  // If A = B, the equation holds for every x.
  return !isZero(run) && isZero(arena.sub(left, arena.mul(rise, rise)));
}

/**
 * OpenSSL's ECDH returns only x, so one comparison would also accept -kP, and thus a negated nonce.
 * The comparison is therefore repeated with P added to both sides. -kP passes both only if k = 0.
 */
function isProductP256(k: Scalar, P: Point, Q: Point, d: Scalar): boolean {
  using arena = new ScalarArena(P256_SCALARS);
  const point = pointBytes(P);
  const dG = isZero(d) ? null : arena.own(multiplyBaseP256(d, 'uncompressed'));
  const hasSameX = (factor: Scalar, addend: Point): boolean =>
    !isZero(factor) &&
    !addend.is0() &&
    isXOfSum(arena.own(productXP256(factor, point)), pointBytes(addend), dG);
  const [first, second] = [hasSameX(k, Q), hasSameX(arena.add(k, ONE), Q.add(P))];
  return first && second;
}

export const CURVES: Readonly<Record<CurveName, Curve>> = {
  secp256k1: {
    name: 'secp256k1',
    Fn: secp256k1.Point.Fn,
    scalars: SECP256K1_SCALARS,
    decode: (bytes) => secp256k1.Point.fromBytes(bytes),
    base(k) {
      const point = baseSecp256k1(k);
      return point === null ? secp256k1.Point.ZERO : secp256k1.Point.fromBytes(point);
    },
    isProduct: isProductSecp256k1,
  },
  p256: {
    name: 'p256',
    Fn: p256.Point.Fn,
    scalars: P256_SCALARS,
    decode: (bytes) => p256.Point.fromBytes(bytes),
    base: (k) =>
      isZero(k) ? p256.Point.ZERO : p256.Point.fromBytes(multiplyBaseP256(k, 'uncompressed')),
    isProduct: isProductP256,
  },
};
