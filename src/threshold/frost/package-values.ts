/**
 * Computes the public values that every signer derives from a signing package: the binding factors,
 * the group commitment and the challenge (RFC 9591 §4.4 to §4.6).
 *
 * The group commitment dominates the cost of a signature share, and aggregation needs it again, so
 * the values of recent packages are cached.
 * @module
 */
import { mulAddUnsafe } from '@noble/curves/abstract/curve.js';
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { BoundedMap } from '../../base/bounded-map.ts';
import { toHex } from '../../base/bytes.ts';
import { memoize } from '../../base/memoize.ts';
import { checkElement, decodePoint, type Group, hashToScalar } from '../groups/group.ts';
import type { Message, NonceCommitment, SigningKey } from '../types.ts';

export interface PackageValues {
  /** The encoded group commitment R. */
  readonly groupCommitment: Uint8Array;
  /** Keyed by signer index. */
  readonly bindingFactors: ReadonlyMap<number, bigint>;
  readonly challenge: bigint;
}

/**
 * Lets a signer compute its own term of the group commitment from its nonces. Multiplying the
 * generator takes a quarter of the time of multiplying any other point.
 */
interface OwnNonces {
  readonly index: number;
  /** Returns the public point (hiding + binding * factor)G. */
  readonly term: (factor: bigint) => Uint8Array;
}

/** Suffix of H4's domain separation tag. */
export const H4_TAG = 'msg';

/** Capacity of the cache. More than the number of packages in progress at any time. */
const CACHED_PACKAGES = 64;

/** A cache entry. The challenge is added once it is known. */
interface CacheEntry extends Pick<PackageValues, 'groupCommitment' | 'bindingFactors'> {
  challenge?: bigint;
}

/** The number of group keys that are kept in validated form. */
const CACHED_KEYS = 64;

/** A valid group key, normalized as it is hashed. */
interface HashedKey<P> {
  readonly point: P;
  readonly bytes: Uint8Array;
}

type WithGroupKey = Pick<SigningKey, 'groupKey'>;

/** Functions that share one cache of package values. */
export interface PackageFunctions {
  /** @throws BAD_MESSAGE if a commitment is not a valid point. */
  valuesOf(
    key: WithGroupKey,
    commitments: readonly NonceCommitment[],
    message: Message,
    own?: OwnNonces,
  ): PackageValues;
  /**
   * @param h4 H4 of the message.
   * @throws BAD_MESSAGE if a commitment is not a valid point.
   */
  groupCommitmentOf(
    key: WithGroupKey,
    commitments: readonly NonceCommitment[],
    h4: Uint8Array,
  ): Uint8Array;
}

/** @param challenge the suite's challenge function, from RFC 9591 §4.6 or BIP 340. */
export function packageValues<P extends FROSTPoint<P>>(
  group: Group<P>,
  challenge: (groupCommitment: Uint8Array, groupKey: P, message: Message) => bigint,
): PackageFunctions {
  const cache = new BoundedMap<string, CacheEntry>(CACHED_PACKAGES);
  const groupKeys = new BoundedMap<string, HashedKey<P>>(CACHED_KEYS);
  const hashedKeyOf = ({ groupKey }: WithGroupKey): HashedKey<P> => {
    const name = toHex(groupKey);
    const known = groupKeys.get(name);
    if (known !== undefined) return known;
    const point = group.normalise(decodePoint(group, 'public key', groupKey));
    const hashedKey = { point, bytes: point.toBytes() };
    groupKeys.set(name, hashedKey);
    return hashedKey;
  };
  const identifier = memoize((index: number) => group.Point.Fn.toBytes(BigInt(index)));
  const entryOf = (
    key: WithGroupKey,
    commitments: readonly NonceCommitment[],
    h4: Uint8Array,
    own?: OwnNonces,
  ): CacheEntry => {
    const sorted = commitments.toSorted((a, b) => a.index - b.index);
    // The input that all binding factors share (RFC 9591 §4.4).
    const list = Buffer.concat(sorted.flatMap((c) => [identifier(c.index), c.hiding, c.binding]));
    const prefix = Buffer.concat([hashedKeyOf(key).bytes, h4, tagged(group, 'com', list)]);
    const name = prefix.toString('latin1');
    const cached = cache.get(name);
    if (cached !== undefined) return cached;
    const bindingFactors = new Map(
      sorted.map(({ index }) => [index, bindingFactor(group, prefix, identifier(index))]),
    );
    const groupCommitment = computeGroupCommitment(group, sorted, bindingFactors, own);
    const values: CacheEntry = { groupCommitment, bindingFactors };
    cache.set(name, values);
    return values;
  };
  return {
    valuesOf(key, commitments, message, own) {
      const h4 = message instanceof Uint8Array ? h4Of(group, message) : message.h4;
      const values = entryOf(key, commitments, h4, own);
      values.challenge ??= challenge(values.groupCommitment, hashedKeyOf(key).point, message);
      return { ...values, challenge: values.challenge };
    },
    groupCommitmentOf: (key, commitments, h4) => entryOf(key, commitments, h4).groupCommitment,
  };
}

const tagged = <P extends FROSTPoint<P>>(
  group: Group<P>,
  tag: string,
  bytes: Uint8Array,
): Uint8Array => group.hash(Buffer.concat([Buffer.from(group.context + tag), bytes]));

const h4Of = <P extends FROSTPoint<P>>(group: Group<P>, message: Uint8Array): Uint8Array =>
  tagged(group, H4_TAG, message);

/**
 * RFC 9591 §4.5.
 * @throws BAD_MESSAGE for an invalid commitment.
 */
function computeGroupCommitment<P extends FROSTPoint<P>>(
  group: Group<P>,
  sorted: readonly NonceCommitment[],
  bindingFactors: ReadonlyMap<number, bigint>,
  own: OwnNonces | undefined,
): Uint8Array {
  const { Point, encoded } = group;
  const factorOf = ({ index }: NonceCommitment): bigint => bindingFactors.get(index) ?? 0n;
  if (encoded !== undefined) {
    for (const { hiding, binding } of sorted) {
      checkElement(group, 'hiding commitment', hiding);
      checkElement(group, 'binding commitment', binding);
    }
    const parts = sorted.map((commitment) =>
      commitment.index === own?.index ? own.term(factorOf(commitment)) : commitment.hiding,
    );
    const products = sorted
      .filter(({ index }) => index !== own?.index)
      .map((commitment) => ({
        point: commitment.binding,
        scalar: Point.Fn.toBytes(factorOf(commitment)),
      }));
    return encoded.combine(parts, products);
  }
  const hidings = sorted.map(({ hiding }) => decodePoint(group, 'hiding commitment', hiding));
  const bindings = sorted.map(({ binding }) => decodePoint(group, 'binding commitment', binding));
  return hidings
    .reduce((sum, point) => sum.add(point), Point.ZERO)
    .add(mulAddUnsafe(Point, bindings, sorted.map(factorOf)))
    .toBytes();
}

const bindingFactor = <P extends FROSTPoint<P>>(
  group: Group<P>,
  prefix: Uint8Array,
  identifier: Uint8Array,
): bigint => hashToScalar(group, `${group.context}rho`, Buffer.concat([prefix, identifier]));

/**
 * The challenge H2(R, group key, message) of RFC 9591 §4.6.
 * @param tag H2's domain separation tag.
 */
export const rfcChallenge =
  <P extends FROSTPoint<P>>(group: Group<P>, tag = `${group.context}chal`) =>
  (groupCommitment: Uint8Array, groupKey: P, message: Uint8Array): bigint =>
    hashToScalar(group, tag, Buffer.concat([groupCommitment, groupKey.toBytes(), message]));
