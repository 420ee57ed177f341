/** A slow `ScalarField` on BigInts, for any order up to 2^256. It is big-endian. */
import { bytesToNumberBE as toBigInt } from '@noble/curves/utils.js';
import { scalarBytes } from '../../src/base/bytes.ts';
import type { ScalarField } from '../../src/threshold/groups/scalar-field.ts';

export const bigintField = (order: bigint): ScalarField => ({
  add: (a, b) => scalarBytes((toBigInt(a) + toBigInt(b)) % order),
  sub: (a, b) => scalarBytes((order + toBigInt(a) - toBigInt(b)) % order),
  mul: (a, b) => scalarBytes((toBigInt(a) * toBigInt(b)) % order),
  reduce: (wide) => scalarBytes(toBigInt(wide) % order),
});
