/** Compares the codec's fast path with the DAG-CBOR library, on seeded values and damaged bytes. */
import * as dagCbor from '@ipld/dag-cbor';
import * as fc from 'fast-check';
import { CID } from 'multiformats/cid';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { equalBytes, fromHex, toHex } from '../../src/base/bytes.ts';
import { contentCid, decode, encode, field, wireObject } from '../../src/base/codec.ts';
import { readPlain, writePlain } from '../../src/base/plain-cbor.ts';

const RUNS = { seed: 8949, numRuns: 1_500 };

const boundaries = [0, 24, 2 ** 8, 2 ** 16, 2 ** 32, 2 ** 53 - 2].flatMap((n) => [n, n + 1]);
const plainLeaf = fc.oneof(
  fc.constantFrom(null, true, false, 23, 255, 2 ** 16 - 1, 2 ** 32 - 1, ...boundaries),
  fc.maxSafeNat(),
  fc.string({ maxLength: 30 }),
  fc.uint8Array({ maxLength: 30 }),
  fc.uint8Array({ maxLength: 1 }).map(contentCid),
);
const plainKey = fc.oneof(
  fc.constantFrom('', 'a', 'b', 'aa', '1', '10', '9', 'constructor', 'bytes', 'k'.repeat(25)),
  fc.stringMatching(/^[a-z]{1,4}$/),
);
const otherLeaf = fc.oneof(
  fc.constantFrom(-1, -0, 1.5, 2 ** 53, 2n ** 60n, 'é', '\ufeffa', '\ud800', undefined, Number.NaN),
  fc.constant(CID.createV1(dagCbor.code, contentCid(Uint8Array.of(1)).multihash)),
  fc.constant(new Map([['a', 1]])),
);

const trees = (leaf: fc.Arbitrary<unknown>, key: fc.Arbitrary<string>): fc.Arbitrary<unknown> =>
  fc.letrec((tie) => ({
    tree: fc.oneof(
      { maxDepth: 3 },
      leaf,
      fc.array(tie('tree'), { maxLength: 4 }),
      fc.array(fc.tuple(key, tie('tree')), { maxLength: 5 }).map(Object.fromEntries),
    ),
  })).tree;
const plain = trees(plainLeaf, plainKey);
const any = trees(
  fc.oneof({ arbitrary: plainLeaf, weight: 6 }, { arbitrary: otherLeaf, weight: 1 }),
  fc.oneof(plainKey, plainKey, fc.constantFrom('/', '__proto__', 'é', 'asCID')),
);

const REJECTED = Symbol('rejected');

function orRejected<T>(work: () => T): T | typeof REJECTED {
  try {
    return work();
  } catch {
    // The tests compare only whether the input is rejected.
    return REJECTED;
  }
}

/** Checks that `decode` accepts exactly the bytes that the library decodes and encodes again. */
function expectSameVerdict(bytes: Uint8Array): void {
  const expected = orRejected(() => {
    const value = dagCbor.decode(bytes);
    return equalBytes(dagCbor.encode(value), bytes) ? value : REJECTED;
  });
  const actual = orRejected(() => decode('x', unknown, bytes, bytes.length));
  if (expected !== REJECTED || actual !== REJECTED) expect(actual, toHex(bytes)).toEqual(expected);
}
const unknown = z.unknown();

describe('the fast path of the codec', () => {
  it('handles every plain value itself', async () => {
    await fc.assert(
      fc.property(plain, (value) => {
        const bytes = dagCbor.encode(value);
        expect(writePlain(value)).toEqual(new Uint8Array(bytes));
        expect(readPlain(Buffer.from(bytes))).toEqual(value);
      }),
      RUNS,
    );
  });

  it('encodes and decodes any value as the library does', async () => {
    await fc.assert(
      fc.property(any, (value) => {
        const expected = orRejected(() => toHex(dagCbor.encode(value)));
        expect(orRejected(() => toHex(encode(value)))).toBe(expected);
        if (expected !== REJECTED) expectSameVerdict(encode(value));
      }),
      RUNS,
    );
  });

  it('accepts the same damaged encodings as the library', async () => {
    const edit = fc.tuple(fc.nat(), fc.nat(2), fc.uint8Array({ maxLength: 2 }));
    await fc.assert(
      fc.property(plain, fc.array(edit, { minLength: 4, maxLength: 4 }), (value, edits) => {
        for (const [at, removed, inserted] of edits) {
          const bytes = [...encode(value)];
          expectSameVerdict(
            Uint8Array.from(bytes.toSpliced(at % bytes.length, removed, ...inserted)),
          );
        }
      }),
      RUNS,
    );
  });

  it.each([
    ['a long head of one byte', '1817'],
    ['a long head of two bytes', '1900ff'],
    ['a long head of four bytes', '1a0000ffff'],
    ['a long head of eight bytes', '1b00000000ffffffff'],
    ['a long head of a key', 'a178016100'],
    ['a reserved head', `1c${'00'.repeat(9)}01${'00'.repeat(6)}`],
    ['keys in the wrong order', 'a2616200616100'],
    ['a longer key first', 'a262616100616200'],
    ['a repeated key', 'a2616100616100'],
    ['a repeated empty key', 'a260006000'],
    ['a key that is not text', 'a1416100'],
    ['an indefinite length', '9f00ff'],
    ['undefined', 'f7'],
    ['invalid UTF-8', '61ff'],
    ['a length beyond the end', '9affffffff00'],
    ['a truncated CID', `d82a58250001551220${'00'.repeat(31)}`],
    ['trailing bytes', '0000'],
    ['no bytes', ''],
  ])('rejects %s', (_name, hex) => {
    expect(() => decode('x', unknown, fromHex(hex)!, 100)).toThrow('x: invalid DAG-CBOR');
  });

  it('leaves long, deep and circular values to the library', () => {
    const deep = Array.from({ length: 100 }).reduce((inner) => [inner], 0);
    const long = [32_750, 32_768, 70_000].map((length) => [new Uint8Array(length).fill(1), 'end']);
    for (const value of [deep, ...long]) {
      expect(toHex(encode(value))).toBe(toHex(dagCbor.encode(value)));
      expect(equalBytes(encode(decode('x', unknown, encode(value), 1e5)), encode(value))).toBe(
        true,
      );
    }
    const circular: unknown[] = [];
    circular.push(circular, circular);
    expect(() => encode(circular)).toThrow(/circular/);
  });
});

describe('a schema that is used often', () => {
  it('gives the same values and errors after it has been compiled', async () => {
    const create = () =>
      z.discriminatedUnion('a', [
        wireObject({ a: z.literal(0), b: field.bytes(1), aa: field.uint.exactOptional() }),
        z.strictObject({ a: z.literal(1), b: z.array(field.text(2)).max(1).readonly() }),
      ]);
    const busy = create();
    const value = fc.record(
      {
        a: fc.nat(2),
        b: fc.oneof(fc.uint8Array({ maxLength: 2 }), fc.array(fc.string({ maxLength: 3 }))),
        aa: fc.constantFrom(1, -1, null),
        must: fc.constantFrom(['aa'], ['later']),
      },
      { requiredKeys: ['a', 'b'] },
    );
    const outcome = (schema: z.ZodType, bytes: Uint8Array): unknown => {
      try {
        return decode('x', schema, bytes, 1_000);
      } catch (error) {
        return String(error);
      }
    };
    await fc.assert(
      fc.property(value.map(encode), (bytes) => {
        expect(outcome(busy, bytes)).toStrictEqual(outcome(create(), bytes));
      }),
      { ...RUNS, numRuns: 400 },
    );
  });
});
