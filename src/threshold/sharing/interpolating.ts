/**
 * Recovers the polynomial commitments of an imported key by Lagrange interpolation in the exponent.
 * Other libraries store only a key's verifying shares. The first `threshold` of them determine the
 * polynomial, and the rest must lie on it.
 * @module
 */
import { mulAddUnsafe } from '@noble/curves/abstract/curve.js';
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { BzzzError } from '../../base/errors.ts';
import type { Ciphersuite } from '../frost/ciphersuite.ts';
import { decodePoint, evaluate, type Group } from '../groups/group.ts';
import type { Sharing } from '../types.ts';

/** Implements `publicOfShares` of {@link Sharing}. */
export function interpolating<P extends FROSTPoint<P>>({
  group,
}: Ciphersuite<P>): Pick<Sharing, 'publicOfShares'> {
  return {
    publicOfShares(threshold, verifyingShares) {
      if (threshold < 2 || threshold > verifyingShares.length) {
        throw bad(`invalid threshold ${threshold} for ${verifyingShares.length} shares`);
      }
      const points = verifyingShares.map((bytes, i) =>
        decodePoint(group, `verifying share ${i + 1}`, bytes),
      );
      const bases = basisOf(group, threshold);
      const first = points.slice(0, threshold);
      const coefficients = Array.from({ length: threshold }, (_, k) => {
        const column = bases.map((basis) => basis[k] ?? 0n);
        const point = mulAddUnsafe(group.Point, first, column);
        // A zero coefficient has no valid commitment. If it is the highest coefficient, the key's
        // real threshold is lower.
        if (point.is0()) throw bad('the shares were generated with a lower threshold');
        return point;
      });
      points.slice(threshold).forEach((point, i) => {
        const index = threshold + i + 1;
        if (evaluate(group, coefficients, index).equals(point)) return;
        throw bad(`share ${index} is inconsistent with the other shares`);
      });
      const commitments = coefficients.map((point) => point.toBytes());
      const groupKey = commitments[0] ?? new Uint8Array();
      return { groupKey, commitments, verifyingShares };
    },
  };
}

const bad = (message: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `cannot import key: ${message}`, {
    why: 'the files belong to different keys, or a file was modified',
    hint: 'export all shares of the key again from the original tool, then import the new files',
  });

/**
 * Returns the coefficients of each Lagrange basis polynomial over 1..`threshold`, constant term
 * first.
 */
function basisOf<P extends FROSTPoint<P>>(
  { Point: { Fn } }: Group<P>,
  threshold: number,
): readonly (readonly bigint[])[] {
  const indices = Array.from({ length: threshold }, (_, i) => i + 1);
  return indices.map((index) => {
    let polynomial: readonly bigint[] = [Fn.ONE];
    let denominator = Fn.ONE;
    for (const other of indices) {
      if (other === index) continue;
      // Multiply the polynomial by (x - other).
      const shifted = [Fn.ZERO, ...polynomial];
      const scaled = polynomial.map((c) => Fn.mul(c, Fn.create(BigInt(-other))));
      polynomial = shifted.map((c, k) => Fn.add(c, scaled[k] ?? Fn.ZERO));
      denominator = Fn.mul(denominator, Fn.create(BigInt(index - other)));
    }
    const inverse = Fn.inv(denominator);
    return polynomial.map((c) => Fn.mul(c, inverse));
  });
}
