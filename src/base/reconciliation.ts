/**
 * Set reconciliation with range digests, like a Merkle tree with one level. Pure.
 *
 * The ids of a set are split into 256 ranges by their first byte, and each range has a digest. Two
 * hosts first compare one {@link rootHash}. If it differs, they exchange their digests, and then
 * only the ids of the {@link differingRanges}. The caller supplies the storage and the messages.
 *
 * Both hosts must use the same kind of digest:
 *
 * - {@link hashedDigest} hashes the sorted ids. It resists collisions, so prefer it.
 * - {@link addToDigest} keeps a running sum, and needs no list of the ids. A member that chooses
 *   many ids can make two different ranges add up to the same sum (Wagner, 2002), so use it only if
 *   the items also spread in another way.
 * @module
 */
import { z } from 'zod';
import { compareText, fromHex, taggedHash, taggedHashHex, toHex } from './bytes.ts';
import { decode, encode, field, wireObject } from './codec.ts';

export const RANGES = 256;
const SUM_BYTES = 32;
const MODULUS = 1n << 256n;
const ROW_BYTES = 64;

export interface RangeDigest {
  readonly count: number;
  /** The hash or the sum of the ids, as a 256-bit number. */
  readonly total: bigint;
}

/** Digests keyed by {@link rangeName}. Empty ranges must be left out. */
export type RangeDigests = ReadonlyMap<string, RangeDigest>;

export const EMPTY_DIGEST: RangeDigest = { count: 0, total: 0n };

/** Names a range by the first byte of its ids, as two hex digits. */
export const rangeName = (byte: number): string => byte.toString(16).padStart(2, '0');

/** Adds a hex id to a running sum. The order of the additions does not matter. */
export const addToDigest = ({ count, total }: RangeDigest, id: string): RangeDigest => ({
  count: count + 1,
  total: (total + BigInt(`0x${id}`)) % MODULUS,
});

export const removeFromDigest = ({ count, total }: RangeDigest, id: string): RangeDigest => ({
  count: count - 1,
  total: (total + MODULUS - BigInt(`0x${id}`)) % MODULUS,
});

/**
 * Hashes the ids of a range.
 * @param tag the domain of the hash, which names the set.
 * @param ids in ascending order.
 */
export function hashedDigest(tag: string, ids: readonly string[]): RangeDigest {
  if (ids.length === 0) return EMPTY_DIGEST;
  const joined = ids.map((id) => `${id.length}:${id}`).join('');
  return { count: ids.length, total: BigInt(`0x${taggedHashHex(tag, joined)}`) };
}

/** Returns the names of the ranges whose digests differ. */
export const differingRanges = (one: RangeDigests, other: RangeDigests): readonly string[] =>
  [...new Set([...one.keys(), ...other.keys()])].filter((range) => {
    const [a, b] = [one.get(range) ?? EMPTY_DIGEST, other.get(range) ?? EMPTY_DIGEST];
    return a.count !== b.count || a.total !== b.total;
  });

/**
 * Hashes all range digests into one value.
 * @param tag the domain of the hash, which names the set.
 */
export function rootHash(tag: string, digests: RangeDigests): Uint8Array {
  const rows = digestsToWire(digests).sort(([a], [b]) => compareText(a, b));
  return taggedHash(tag, encode(rows));
}

const digestSchema = wireObject({ n: field.uint, sum: field.bytes(SUM_BYTES) });

/** The wire form of all digests of a set. */
export const digestsSchema = z
  .array(z.tuple([z.string().regex(/^[0-9a-f]{2}$/), digestSchema]))
  .max(RANGES);

type WireDigest = z.infer<typeof digestSchema>;
type WireDigests = z.infer<typeof digestsSchema>;

const toWire = ({ count, total }: RangeDigest): WireDigest => ({
  n: count,
  sum: new Uint8Array(fromHex(total.toString(16).padStart(2 * SUM_BYTES, '0')) ?? []),
});

const fromWire = ({ n, sum }: WireDigest): RangeDigest => ({
  count: n,
  total: BigInt(`0x${toHex(sum)}`),
});

export const digestsToWire = (digests: RangeDigests): WireDigests =>
  [...digests].map(([range, digest]) => [range, toWire(digest)]);

export const digestsFromWire = (rows: WireDigests): RangeDigests =>
  new Map(rows.map(([range, digest]) => [range, fromWire(digest)]));

/** Encodes one digest for storage. */
export const encodeDigest = (digest: RangeDigest): Uint8Array => encode(toWire(digest));

/** @throws BAD_MESSAGE. */
export const decodeDigest = (row: Uint8Array): RangeDigest =>
  fromWire(decode('range digest', digestSchema, row, ROW_BYTES));
