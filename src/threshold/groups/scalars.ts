/**
 * Scalar helpers for secret sharing: Lagrange coefficients and uniformly random scalars.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { assert } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import type { Group } from './group.ts';

/** Number of random bytes that are reduced modulo the group order to get one scalar. */
const RANDOM_BYTES = 64;

/**
 * Returns the Lagrange coefficient of `index` for interpolation at `at`. `indices` must be
 * distinct.
 */
export function lagrange<P extends FROSTPoint<P>>(
  { Point: { Fn } }: Pick<Group<P>, 'Point'>,
  indices: readonly number[],
  index: number,
  at: number,
): bigint {
  assert(
    new Set(indices).size === indices.length && indices.includes(index),
    'indices must be distinct and include the given index',
  );
  let numerator = Fn.ONE;
  let denominator = Fn.ONE;
  for (const other of indices) {
    if (other === index) continue;
    numerator = Fn.mul(numerator, Fn.create(BigInt(other - at)));
    denominator = Fn.mul(denominator, Fn.create(BigInt(other - index)));
  }
  return Fn.mul(numerator, Fn.inv(denominator));
}

/** Returns a random non-zero scalar, with a bias below 2^-128. */
export function randomScalar<P extends FROSTPoint<P>>(group: Group<P>, random: Random): bigint {
  const { Fn } = group.Point;
  const drawn = Fn.create(BigInt(`0x${Buffer.from(random.bytes(RANDOM_BYTES)).toString('hex')}`));
  // Zero occurs with probability 2^-252 and has no valid commitment.
  return drawn === Fn.ZERO ? randomScalar(group, random) : drawn;
}
