/**
 * Computes the values that all signers derive from a signing package: binding factors, group
 * commitment and challenge (RFC 9591 §4.4 to §4.6). All of them are public.
 *
 * The group commitment is most of the cost of a signature share, and the host that adds up the
 * shares needs it again. So the values of recent packages are remembered.
 * @module
 */
import { mulAddUnsafe } from '@noble/curves/abstract/curve.js';
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { BoundedMap } from '../../base/bounded-map.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { checkElement, decodePoint, type Group } from './group.ts';
import type { Message, NonceCommitment, SigningKey } from './types.ts';

/** The public values of one signing package. */
export interface PackageValues {
  /** The group commitment R, encoded. */
  readonly groupCommitment: Uint8Array;
  /** Binding factors by signer index. */
  readonly bindingFactors: ReadonlyMap<number, bigint>;
  readonly challenge: bigint;
}

/**
 * A signer's own nonces. With them its part of the group commitment is a multiple of the generator,
 * which takes a quarter of the time of any other point's.
 */
interface OwnNonces {
  readonly index: number;
  /** The nonce that a binding factor makes of the pair: secret. */
  readonly bound: (factor: bigint) => bigint;
}

/** Ends the tag of H4. */
export const BOUND_TAG = 'msg';

/** Number of remembered packages: more than are in progress at a time. */
const REMEMBERED_PACKAGES = 64;

/** A package of which the challenge may not be known yet. */
interface Known extends Pick<PackageValues, 'groupCommitment' | 'bindingFactors'> {
  challenge?: bigint;
}

type OfKey = Pick<SigningKey, 'groupKey'>;

/** The functions that compute the values of packages, with one memory. */
export interface PackageFunctions {
  /** @throws BAD_MESSAGE for a commitment that is not a valid point. */
  valuesOf(
    key: OfKey,
    commitments: readonly NonceCommitment[],
    message: Message,
    own?: OwnNonces,
  ): PackageValues;
  /** @param bound H4 of the message. @throws as `valuesOf`. */
  groupCommitmentOf(
    key: OfKey,
    commitments: readonly NonceCommitment[],
    bound: Uint8Array,
  ): Uint8Array;
}

/**
 * @param challenge of the suite: RFC 9591 §4.6, or that of BIP 340.
 */
export function packageValues<P extends FROSTPoint<P>>(
  group: Group<P>,
  challenge: (groupCommitment: Uint8Array, groupKey: P, message: Message) => bigint,
): PackageFunctions {
  const known = new BoundedMap<string, Known>(REMEMBERED_PACKAGES);
  const knownOf = (
    key: OfKey,
    commitments: readonly NonceCommitment[],
    bound: Uint8Array,
    own?: OwnNonces,
  ): Known => {
    const rows = commitments.toSorted((a, b) => a.index - b.index);
    const prefix = rhoPrefix(group, key.groupKey, rows, bound);
    const name = prefix.toString('latin1');
    const before = known.get(name);
    if (before !== undefined) return before;
    const bindingFactors = new Map(
      rows.map(({ index }) => [index, bindingFactor(group, prefix, index)]),
    );
    const groupCommitment = computeGroupCommitment(group, rows, bindingFactors, own);
    const values: Known = { groupCommitment, bindingFactors };
    known.set(name, values);
    return values;
  };
  return {
    valuesOf(key, commitments, message, own) {
      const bound = message instanceof Uint8Array ? boundOf(group, message) : message.bound;
      const values = knownOf(key, commitments, bound, own);
      if (values.challenge === undefined) {
        const groupKey = group.normalise(decodePoint(group, 'public key', key.groupKey));
        values.challenge = challenge(values.groupCommitment, groupKey, message);
      }
      return { ...values, challenge: values.challenge };
    },
    groupCommitmentOf: (key, commitments, bound) =>
      knownOf(key, commitments, bound).groupCommitment,
  };
}

const tagged = <P extends FROSTPoint<P>>(
  group: Group<P>,
  tag: string,
  bytes: Uint8Array,
): Uint8Array => group.hash(Buffer.concat([utf8Bytes(group.context + tag), bytes]));

/** H4 of a message. */
const boundOf = <P extends FROSTPoint<P>>(group: Group<P>, message: Uint8Array): Uint8Array =>
  tagged(group, BOUND_TAG, message);

/** RFC 9591 §4.5. @throws BAD_MESSAGE. */
function computeGroupCommitment<P extends FROSTPoint<P>>(
  group: Group<P>,
  rows: readonly NonceCommitment[],
  bindingFactors: ReadonlyMap<number, bigint>,
  own: OwnNonces | undefined,
): Uint8Array {
  const { Point, encoded } = group;
  const factorOf = ({ index }: NonceCommitment): bigint => bindingFactors.get(index) ?? 0n;
  if (encoded !== undefined) {
    for (const { hiding, binding } of rows) {
      checkElement(group, 'hiding commitment', hiding);
      checkElement(group, 'binding commitment', binding);
    }
    const ownPart = ({ bound }: OwnNonces, row: NonceCommitment): Uint8Array => {
      const secret = Point.Fn.toBytes(bound(factorOf(row)));
      const part = encoded.multiplyBase(secret);
      secret.fill(0);
      return part;
    };
    const parts = rows.map((row) => (row.index === own?.index ? ownPart(own, row) : row.hiding));
    const products = rows
      .filter(({ index }) => index !== own?.index)
      .map((row) => ({ point: row.binding, scalar: Point.Fn.toBytes(factorOf(row)) }));
    return encoded.combine(parts, products);
  }
  const hidings = rows.map(({ hiding }) => decodePoint(group, 'hiding commitment', hiding));
  const bindings = rows.map(({ binding }) => decodePoint(group, 'binding commitment', binding));
  return hidings
    .reduce((sum, point) => sum.add(point), Point.ZERO)
    .add(mulAddUnsafe(Point, bindings, rows.map(factorOf)))
    .toBytes();
}

/** RFC 9591 §4.4: every binding factor depends on the group key, message and all commitments. */
function rhoPrefix<P extends FROSTPoint<P>>(
  group: Group<P>,
  groupKey: Uint8Array,
  rows: readonly NonceCommitment[],
  bound: Uint8Array,
): Buffer {
  const { Fn } = group.Point;
  const list = rows.flatMap(({ index, hiding, binding }) => [
    Fn.toBytes(BigInt(index)),
    hiding,
    binding,
  ]);
  return Buffer.concat([
    group.normalise(decodePoint(group, 'public key', groupKey)).toBytes(),
    bound,
    tagged(group, 'com', Buffer.concat(list)),
  ]);
}

function bindingFactor<P extends FROSTPoint<P>>(
  group: Group<P>,
  prefix: Uint8Array,
  index: number,
): bigint {
  const id = group.Point.Fn.toBytes(BigInt(index));
  return group.hashToScalar(`${group.context}rho`, Buffer.concat([prefix, id]));
}

/** The challenge of RFC 9591 §4.6: H2 over R, group key and message. @param tag of H2. */
export const rfcChallenge =
  <P extends FROSTPoint<P>>(group: Group<P>, tag = `${group.context}chal`) =>
  (groupCommitment: Uint8Array, groupKey: P, message: Uint8Array): bigint =>
    group.hashToScalar(tag, Buffer.concat([groupCommitment, groupKey.toBytes(), message]));
