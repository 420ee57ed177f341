/** libsecp256k1 multiplies arbitrary points in variable time, so it must not see a secret scalar. */
import { pointMultiply } from 'tiny-secp256k1';
import { expect, it } from 'vitest';
import { scalarBytes } from '../../../src/base/bytes.ts';
import { toBigInt } from '../../../src/threshold/dkls/bytes.ts';
import { CURVES, isProductSecp256k1 } from '../../../src/threshold/dkls/curves.ts';
import { timesG } from './parties.ts';

it('passes only full-length blinded scalars to libsecp256k1 (rule 16)', () => {
  const curve = CURVES.secp256k1;
  expect(curve.isProduct).toBe(isProductSecp256k1);
  const scalars: bigint[] = [];
  const spy: typeof pointMultiply = (point, scalar, compressed) => {
    scalars.push(toBigInt(scalar));
    return pointMultiply(point, scalar, compressed);
  };
  for (const k of [1n, 2n, 3n]) {
    for (const log of [5n, 7n]) {
      const [P, Q] = [timesG(curve, log), timesG(curve, k * log - 1n)];
      expect(isProductSecp256k1(scalarBytes(k), P, Q, scalarBytes(1n), spy)).toBe(true);
    }
  }
  expect(scalars.filter((scalar) => scalar < 2n ** 200n)).toEqual([]);
  expect(new Set(scalars).size).toBe(12);
});
