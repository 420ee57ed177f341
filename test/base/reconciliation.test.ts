/** Properties of range digests, on random pairs of sets. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { sha256, toHex } from '../../src/base/bytes.ts';
import { decode, encode } from '../../src/base/codec.ts';
import {
  addToDigest,
  decodeDigest,
  differingRanges,
  digestsFromWire,
  digestsSchema,
  digestsToWire,
  EMPTY_DIGEST,
  encodeDigest,
  hashedDigest,
  type RangeDigest,
  type RangeDigests,
  rangeName,
  rootHash,
} from '../../src/base/reconciliation.ts';

const RUNS = { seed: 58, numRuns: 60 };
const idOf = (n: number): string => toHex(sha256(`${n}`));
const rangeOf = (id: string): string => rangeName(Number.parseInt(id.slice(0, 2), 16));
/** The ids come from a small pool, so that two sets overlap and ranges have several ids. */
const sets = fc.uniqueArray(fc.nat(600), { size: 'large' }).map((numbers) => numbers.map(idOf));

const hashed = (ids: readonly string[]): RangeDigest => hashedDigest('test', ids.toSorted());
const summed = (ids: readonly string[]): RangeDigest => ids.reduce(addToDigest, EMPTY_DIGEST);

describe.each([
  ['hashed', hashed],
  ['summed', summed],
])('%s digests', (_kind, digestOf) => {
  const digestsOf = (ids: readonly string[]): RangeDigests =>
    new Map([...Map.groupBy(ids, rangeOf)].map(([range, group]) => [range, digestOf(group)]));
  const rootOf = (ids: readonly string[]): string => toHex(rootHash('test', digestsOf(ids)));

  it('differ in exactly the ranges in which the sets differ', async () => {
    const property = fc.property(sets, sets, sets, (common, left, right) => {
      const [a, b] = [new Set([...common, ...left]), new Set([...common, ...right])];
      const expected = new Set([...a, ...b].filter((id) => a.has(id) !== b.has(id)).map(rangeOf));
      expect(new Set(differingRanges(digestsOf([...a]), digestsOf([...b])))).toEqual(expected);
      expect(rootOf([...a]) === rootOf([...b])).toBe(expected.size === 0);
    });
    await fc.assert(property, RUNS);
  });

  it('do not depend on the order of arrival', async () => {
    const property = fc.property(sets, (ids) => rootOf(ids) === rootOf(ids.toReversed()));
    await fc.assert(property, RUNS);
  });

  it('survive the wire and the disk', async () => {
    const property = fc.property(sets, (ids) => {
      const digests = digestsOf(ids);
      const rows = decode('digests', digestsSchema, encode(digestsToWire(digests)), 16_384);
      expect(digestsFromWire(rows)).toEqual(digests);
      expect(decodeDigest(encodeDigest(digestOf(ids)))).toEqual(digestOf(ids));
    });
    await fc.assert(property, RUNS);
  });
});

it('a hashed digest tells apart ids with the same sum, or the same concatenation', () => {
  expect(summed(['01', '04'])).toEqual(summed(['02', '03']));
  expect(hashed(['01', '04'])).not.toEqual(hashed(['02', '03']));
  expect(hashed(['a', 'bc'])).not.toEqual(hashed(['ab', 'c']));
});

it('the root hash of file versions is that of release 0.3', () => {
  const digests = new Map([['6b', summed([idOf(1)])]]);
  expect(toHex(rootHash('ucxl/version/sums', digests))).toBe(
    '3d9216ddd6e162eca65551fec5b7977e29ac23d4c2eaaf58fc28aeb6f456ff29',
  );
});
