/**
 * Replaces `dkls/curves.ts` with the toy group of test/support/toy-suite.ts, in which each point is
 * its own discrete logarithm. It also replaces the independent verifier.
 */
import { Field } from '@noble/curves/abstract/modular.js';
import { scalarBytes, sha256 } from '../../../../src/base/bytes.ts';
import { toBigInt } from '../../../../src/threshold/dkls/bytes.ts';
import { bigintField } from '../../../support/bigint-field.ts';

export const Fn = Field((1n << 127n) - 1n);

class Point {
  readonly log: bigint;

  constructor(log: bigint) {
    this.log = Fn.create(log);
  }

  add(other: Point): Point {
    return new Point(this.log + other.log);
  }

  equals(other: Point): boolean {
    return this.log === other.log;
  }

  is0(): boolean {
    return this.log === 0n;
  }

  /** As on a real curve, a point and its negation have the same x. */
  toAffine(): { readonly x: bigint; readonly y: bigint } {
    return this.log > Fn.ORDER / 2n ? { x: Fn.neg(this.log), y: 1n } : { x: this.log, y: 0n };
  }
}

export const POINT_BYTES = 32;
export const pointBytes = (point: Point): Uint8Array => scalarBytes(point.log);

const curve = {
  name: 'p256',
  Fn,
  scalars: bigintField(Fn.ORDER),
  decode(bytes: Uint8Array): Point {
    if (!Fn.isValidNot0(toBigInt(bytes))) throw new Error('invalid toy point');
    return new Point(toBigInt(bytes));
  },
  base: (k: Uint8Array) => new Point(toBigInt(k)),
  isProduct: (k: Uint8Array, P: Point, Q: Point, d: Uint8Array) =>
    Fn.create(toBigInt(k) * P.log - toBigInt(d)) === Q.log,
};

export const CURVES = { secp256k1: curve, p256: curve };

export function verifyEcdsa(
  _suite: string,
  publicKey: Uint8Array,
  _hash: string,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  const r = toBigInt(signature.subarray(0, 32));
  const s = toBigInt(signature.subarray(32));
  if (!Fn.isValidNot0(r) || s === 0n || s > Fn.ORDER / 2n) return false;
  const sum = Fn.create(toBigInt(sha256(message)) + r * toBigInt(publicKey));
  return new Point(Fn.div(sum, s)).toAffine().x === r;
}
