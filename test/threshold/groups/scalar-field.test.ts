/** Compares the byte-based arithmetic for secrets with BigInt. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { numberToBytesBE, numberToBytesLE } from '@noble/curves/utils.js';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { toHex } from '../../../src/base/bytes.ts';
import { limbField } from '../../../src/threshold/groups/limb-field.ts';
import { isNonzeroScalar, ScalarArena, ZERO } from '../../../src/threshold/groups/scalar-field.ts';
import { sodiumField } from '../../../src/threshold/groups/sodium-field.ts';

/** Integers with many limbs of all zeros or all ones, which cause long carry chains. */
const integers = (bytes: number) =>
  fc
    .array(fc.oneof(fc.constantFrom(0, 0xffff), fc.nat(0xffff)), {
      minLength: bytes / 2,
      maxLength: bytes / 2,
    })
    .map((limbs) => limbs.reduce((n, limb) => (n << 16n) + BigInt(limb), 0n));

const around = (...values: bigint[]): bigint[] => values.flatMap((n) => [n - 1n, n, n + 1n]);

describe.each([
  ['the scalars of the 25519 groups', ed25519.Point.Fn],
  ['the scalars of secp256k1', secp256k1.Point.Fn],
  ['the scalars of P-256', p256.Point.Fn],
  ['the coordinates of P-256', p256.Point.Fp],
])('%s', { timeout: 60_000 }, (_, { ORDER: q, isLE }) => {
  const field = isLE ? sodiumField : limbField(q);
  const encode = (n: bigint, length = 32) => (isLE ? numberToBytesLE : numberToBytesBE)(n, length);
  const powers = [16n, 128n, 224n, 240n, 252n, 255n, 256n].map((bits) => 2n ** bits);
  const edges = around(1n, q - 1n, q / 2n, ...powers).map((n) => n % q);

  function expectOperations(a: bigint, b: bigint): void {
    const [x, y] = [encode(a), encode(b)];
    const actual = [field.add(x, y), field.sub(x, y), field.mul(x, y), x, y];
    const expected = [a + b, q + a - b, a * b, a, b].map((n) => encode(n % q));
    expect(actual.map(toHex)).toEqual(expected.map(toHex));
  }

  it('add, subtract and multiply, without changing the operands', async () => {
    for (const a of edges) for (const b of edges) expectOperations(a, b);
    const scalars = integers(32).map((n) => n % q);
    await fc.assert(fc.property(scalars, scalars, expectOperations), { numRuns: 1_000 });
  });

  it.each([32, 48, 64])('reduce %i bytes', async (length) => {
    const expectReduced = (n: bigint): void =>
      expect(toHex(field.reduce(encode(n, length)))).toBe(toHex(encode(n % q)));
    const max = 256n ** BigInt(length) - 1n;
    for (const n of around(1n, q, max - (max % q), max - 1n)) expectReduced(n);
    const property = fc.property(integers(length), fc.constantFrom(...edges), (n, residue) => {
      expectReduced(n);
      // A residue near 0 or q is the hardest case for the final subtraction.
      expectReduced((n - (n % q) + residue) & max);
    });
    await fc.assert(property, { numRuns: 300 });
  });

  it('refuse operands of the wrong length', () => {
    expect(() => field.mul(ZERO, new Uint8Array(31))).toThrow();
    expect(() => field.add(new Uint8Array(33), ZERO)).toThrow();
    expect(() => field.reduce(new Uint8Array(65))).toThrow();
  });

  it('recognize canonical nonzero values', () => {
    for (const n of [...edges, q, q + 1n, 2n ** 256n - 1n]) {
      expect(isNonzeroScalar(field, encode(n)), `${n}`).toBe(n > 0n && n < q);
    }
    for (const length of [31, 33]) expect(isNonzeroScalar(field, encode(1n, length))).toBe(false);
  });

  it('are erased with the arena that owns them', () => {
    const [a, b] = [encode(5n), encode(3n)];
    const arena = new ScalarArena(field);
    const owned = [
      arena.add(a, b),
      arena.sub(a, b),
      arena.mul(a, b),
      arena.reduce(a),
      arena.own(b),
    ];
    expect(owned).toEqual([8n, 2n, 15n, 5n, 3n].map((n) => encode(n)));
    arena[Symbol.dispose]();
    expect([a, ...owned]).toEqual([encode(5n), ...owned.map(() => ZERO)]);
  });
});
