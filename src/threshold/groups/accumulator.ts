/**
 * Sums of products modulo a 256-bit prime, for secrets on secp256k1 and P-256. BigInt is not
 * constant-time, and would be several times slower for the thousands of scalars in an ECDSA attempt.
 *
 * A scalar is 16 limbs of 16 bits, least significant first. A vector is an array of such scalars,
 * and `at` is the offset of a scalar's first limb. Limbs and their sums are doubles, which are
 * exact below 2^53. No branch or index depends on a value, but V8 does not guarantee constant time.
 * @module
 */
import { scalarBytes } from '../../base/bytes.ts';
import { SCALAR_BYTES, type Scalar } from './scalar-field.ts';

export const LIMBS = 16;
const RADIX = 65_536;

/** Writes a big-endian integer to `vector`, as one limb for every two bytes. */
export function writeLimbs(bytes: Uint8Array, vector: Float64Array, at: number): void {
  for (let k = bytes.length - 1, m = at; k >= 0; k -= 2, m++) {
    vector[m] = (bytes[k] ?? 0) | ((bytes[k - 1] ?? 0) << 8);
  }
}

/** Converts a public number. */
export function limbsOf(n: bigint): Float64Array {
  const limbs = new Float64Array(LIMBS);
  writeLimbs(scalarBytes(n), limbs, 0);
  return limbs;
}

/** Propagates carries, which leaves 16 bits in each limb. Returns the carry out of the last limb. */
function propagate(limbs: Float64Array): number {
  let carry = 0;
  for (let m = 0; m < limbs.length; m++) {
    const value = (limbs[m] ?? 0) + carry;
    carry = Math.floor(value / RADIX);
    limbs[m] = value - carry * RADIX;
  }
  return carry;
}

/** Schoolbook multiplication without carries. For 512 products, each sum stays below 2^46. */
function addProducts(
  sums: Float64Array,
  left: Float64Array,
  right: Float64Array,
  start: number,
  stride: number,
): void {
  for (let from = 0, at = start; from < left.length; from += LIMBS, at += stride) {
    // Multiply by four limbs of `right` at a time, which saves three of four writes to `sums`.
    for (let k = 0; k < LIMBS; k += 4) {
      const a = right[at + k] ?? 0;
      const b = right[at + k + 1] ?? 0;
      const c = right[at + k + 2] ?? 0;
      const d = right[at + k + 3] ?? 0;
      // The three limbs of `left` before the current one.
      let second = 0;
      let third = 0;
      let fourth = 0;
      for (let m = 0; m < LIMBS + 3; m++) {
        const first = m < LIMBS ? (left[from + m] ?? 0) : 0;
        sums[k + m] = (sums[k + m] ?? 0) + a * first + b * second + c * third + d * fourth;
        fourth = third;
        third = second;
        second = first;
      }
    }
  }
}

export class Accumulator {
  readonly #sum = new Float64Array(LIMBS);
  readonly #products = new Float64Array(2 * LIMBS);
  readonly #reduced = new Uint16Array(LIMBS);
  readonly #order: bigint;
  /** 2^256 minus the order. */
  readonly #excess: Float64Array;
  /** 2^256 as a precomputed factor. */
  readonly #shift256: Float64Array;
  /** 2^512 modulo the order. */
  readonly #shift512: Float64Array;

  /** @param order between 2^256 - 2^225 and 2^256. */
  constructor(order: bigint) {
    this.#order = order;
    this.#excess = limbsOf(2n ** 256n - order);
    this.#shift256 = this.factor(2n ** 256n);
    this.#shift512 = limbsOf(2n ** 512n % order);
  }

  /** Precomputes a public factor n for `addProduct`: n 2^(16k) modulo the order, for each limb k. */
  factor(n: bigint): Float64Array {
    const table = new Float64Array(LIMBS * LIMBS);
    for (let k = 0; k < LIMBS; k++) {
      table.set(limbsOf((n << BigInt(16 * k)) % this.#order), k * LIMBS);
    }
    return table;
  }

  /** True if the scalar is below the order. */
  isReduced(vector: Float64Array, at: number): boolean {
    const excess = this.#excess;
    let carry = 0;
    for (let m = 0; m < LIMBS; m++) {
      carry = ((vector[at + m] ?? 0) + (excess[m] ?? 0) + carry) >> 16;
    }
    return carry === 0;
  }

  /** Adds a small multiple of a scalar. `times` may be -1, but the final sum must not be negative. */
  add(vector: Float64Array, at: number, times: number): void {
    const sum = this.#sum;
    for (let m = 0; m < LIMBS; m++) sum[m] = (sum[m] ?? 0) + times * (vector[at + m] ?? 0);
  }

  /** Adds the product of a precomputed factor and a scalar. */
  addProduct(factor: Float64Array, vector: Float64Array, at: number): void {
    const sum = this.#sum;
    for (let k = 0; k < LIMBS; k += 4) {
      const a = vector[at + k] ?? 0;
      const b = vector[at + k + 1] ?? 0;
      const c = vector[at + k + 2] ?? 0;
      const d = vector[at + k + 3] ?? 0;
      for (let m = 0, f = k * LIMBS; m < LIMBS; m++, f++) {
        sum[m] =
          (sum[m] ?? 0) +
          a * (factor[f] ?? 0) +
          b * (factor[f + LIMBS] ?? 0) +
          c * (factor[f + 2 * LIMBS] ?? 0) +
          d * (factor[f + 3 * LIMBS] ?? 0);
      }
    }
  }

  /** Adds an integer of 32 limbs. */
  addWide(wide: Float64Array): void {
    this.add(wide, 0, 1);
    this.addProduct(this.#shift256, wide, LIMBS);
  }

  /**
   * Adds the sum of left[j] right[j], for up to 512 scalars. Limbs of `right` may have 17 bits.
   * @param start the offset of the first scalar in `right`.
   * @param stride the distance between the scalars of `right`, in limbs.
   */
  addInnerProduct(left: Float64Array, right: Float64Array, start: number, stride: number): void {
    const products = this.#products;
    addProducts(products, left, right, start, stride);
    this.add(this.#shift512, 0, propagate(products));
    this.addWide(products);
    products.fill(0);
  }

  /** Like {@link store}, but returns the sum as big-endian bytes. */
  takeScalar(): Scalar {
    const reduced = this.#reduced;
    const scalar = new Uint8Array(SCALAR_BYTES);
    this.store(reduced, 0);
    for (let m = 0, k = SCALAR_BYTES - 1; m < LIMBS; m++, k -= 2) {
      scalar[k] = reduced[m] ?? 0;
      scalar[k - 1] = (reduced[m] ?? 0) >> 8;
    }
    reduced.fill(0);
    return scalar;
  }

  /** Writes the fully reduced sum to `output`, and resets it to zero. It must be below 2^286. */
  store(output: Uint16Array, at: number): void {
    const sum = this.#sum;
    const excess = this.#excess;
    const top = propagate(sum);
    // 2^256 is congruent to the excess, so fold `top` into the low limbs. Add the excess once more:
    // if that overflows, dropping the overflow subtracts the order.
    let overflow = 0;
    for (let m = 0; m < LIMBS; m++) {
      const value = (sum[m] ?? 0) + (top + 1) * (excess[m] ?? 0) + overflow;
      overflow = Math.floor(value / RADIX);
      output[at + m] = value - overflow * RADIX;
      sum[m] = 0;
    }
    // Without an overflow, subtract the additional excess again.
    const mask = (overflow | 0) - 1;
    for (let m = 0, borrow = 0; m < LIMBS; m++) {
      const value = (output[at + m] ?? 0) - ((excess[m] ?? 0) & mask) + borrow;
      output[at + m] = value;
      borrow = value >> 16;
    }
  }
}
