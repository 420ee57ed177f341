/**
 * The scalar fields of secp256k1 and P-256, on the branch-free arithmetic of accumulator.ts. Neither
 * Node's OpenSSL bindings nor those of libsecp256k1 export a product of scalars.
 * @module
 */
import { assert } from '../../base/errors.ts';
import { Accumulator, LIMBS, limbsOf, writeLimbs } from './accumulator.ts';
import { SCALAR_BYTES, type Scalar, type ScalarField } from './scalar-field.ts';

/** @param order between 2^256 - 2^225 and 2^256. */
export function limbField(order: bigint): ScalarField {
  const sum = new Accumulator(order);
  const orderLimbs = limbsOf(order);
  const operands = new Float64Array(2 * LIMBS);
  const [left, right] = [operands.subarray(0, LIMBS), operands.subarray(LIMBS)];
  const result = (): Scalar => {
    operands.fill(0);
    return sum.takeScalar();
  };
  const binary =
    (accumulate: () => void) =>
    (a: Scalar, b: Scalar): Scalar => {
      assert(a.length === SCALAR_BYTES && b.length === SCALAR_BYTES, 'scalars must have 32 bytes');
      writeLimbs(a, left, 0);
      writeLimbs(b, right, 0);
      accumulate();
      return result();
    };
  return {
    add: binary(() => {
      sum.add(left, 0, 1);
      sum.add(right, 0, 1);
    }),
    sub: binary(() => {
      sum.add(orderLimbs, 0, 1);
      sum.add(left, 0, 1);
      sum.add(right, 0, -1);
    }),
    mul: binary(() => sum.addInnerProduct(left, right, 0, LIMBS)),
    reduce(wide) {
      assert(wide.length <= 2 * SCALAR_BYTES, 'an integer to reduce must have at most 64 bytes');
      writeLimbs(wide, operands, 0);
      sum.addWide(operands);
      return result();
    },
  };
}
