/**
 * Modular and group arithmetic for the independent signature verifiers. The verifiers are
 * deliberately simple and share no code with the signing libraries, so a bug in either side is
 * caught by the other. The arithmetic runs in variable time, so use it only on public values.
 * @module
 */

/** Reduces `a` to the range [0, p). */
export const mod = (a: bigint, p: bigint): bigint => {
  const rest = a % p;
  return rest < 0n ? rest + p : rest;
};

/** Computes `base^exponent` modulo `p` by square-and-multiply. */
export function power(base: bigint, exponent: bigint, p: bigint): bigint {
  let result = 1n;
  let square = mod(base, p);
  for (let rest = exponent; rest > 0n; rest >>= 1n) {
    if (rest & 1n) result = (result * square) % p;
    square = (square * square) % p;
  }
  return result;
}

export const bigEndian = (bytes: Uint8Array): bigint =>
  BigInt(`0x${Buffer.from(bytes).toString('hex') || '0'}`);

export const littleEndian = (bytes: Uint8Array): bigint => bigEndian(bytes.toReversed());

/** The identity and the addition law of a group. */
export interface Addition<P> {
  readonly zero: P;
  add(a: P, b: P): P;
}

/** Computes `m p + n q` with Shamir's trick, which shares the doublings between both products. */
export function sumOfTwo<P>(
  { zero, add }: Addition<P>,
  [p, q]: readonly [P, P],
  [m, n]: readonly [bigint, bigint],
): P {
  const both = add(p, q);
  const bits = Math.max(m.toString(2).length, n.toString(2).length);
  let sum = zero;
  for (let bit = BigInt(bits - 1); bit >= 0n; bit--) {
    sum = add(sum, sum);
    const [inM, inN] = [(m >> bit) & 1n, (n >> bit) & 1n];
    if (inM && inN) sum = add(sum, both);
    else if (inM) sum = add(sum, p);
    else if (inN) sum = add(sum, q);
  }
  return sum;
}
