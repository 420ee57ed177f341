/**
 * Group operations that the noble-curves library does not export: validating points and scalars
 * from other parties, evaluating Feldman commitments, and verifying proofs of knowledge.
 *
 * Apart from the hash functions, they use BigInts and run in variable time, so signing must never pass
 * them a secret. They are tested against the vectors of RFC 9591 and the Zcash Foundation.
 * @module
 */
import { hash } from 'node:crypto';
import { mulAddUnsafe } from '@noble/curves/abstract/curve.js';
import type { FROSTPoint, FROSTPointConstructor } from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { DkgRound1 } from '../types.ts';
import type { EncodedGroup } from './encoded.ts';
import type { Scalar, ScalarField } from './scalar-field.ts';

/** A prime-order group and the hash functions of its ciphersuite (RFC 9591 §6). */
export interface Group<P extends FROSTPoint<P>> {
  /** Context string, e.g. `FROST-ED25519-SHA512-v1`. */
  readonly context: string;
  readonly Point: FROSTPointConstructor<P>;
  readonly pointBytes: number;
  /** The hash function that H4 and H5 are built on. */
  hash(bytes: Uint8Array): Uint8Array;
  /**
   * The hash function of H1, H2, H3 and the proof challenge, before its reduction to a scalar.
   * @param tag the full domain separation tag.
   */
  wideHash(tag: string, bytes: Uint8Array): Uint8Array;
  /** Arithmetic for secret scalars. */
  readonly scalars: ScalarField;
  /** Multiplies the generator by a secret, non-zero scalar, in constant time. */
  multiplyBase(scalar: Scalar): Uint8Array;
  /** Length of the nonce point that starts a proof. The response scalar follows it. */
  readonly proofPointBytes: number;
  decodeProofPoint(bytes: Uint8Array): P;
  /** A faster implementation of the same group, if there is one. */
  readonly encoded?: EncodedGroup;
  /** Returns the group key as it is hashed: with even y for BIP 340, otherwise unchanged. */
  normalise(groupKey: Uint8Array): Uint8Array;
  /** True if `normalise` would leave this encoded element unchanged. */
  isNormal(element: Uint8Array): boolean;
}

/** Hashes the concatenation of parts that may be secret, and wipes its copy of them. */
function hashJoined(algorithm: 'sha256' | 'sha512', ...parts: readonly Uint8Array[]): Uint8Array {
  const joined = Buffer.concat(parts);
  const digest = hash(algorithm, joined, 'buffer');
  joined.fill(0);
  return digest;
}

/** `wideHash` for the 25519 groups (RFC 9591 §6.1 and §6.2). */
export const taggedSha512 = (tag: string, bytes: Uint8Array): Uint8Array =>
  hashJoined('sha512', Buffer.from(tag), bytes);

const EXPANDED_BYTES = 48;
const Z_PAD = new Uint8Array(64);

/**
 * `wideHash` for P-256 and secp256k1 (RFC 9591 §6.4 and §6.5): `expand_message_xmd` of RFC 9380 §5.3.1,
 * with its names, for two blocks of SHA-256.
 */
export function expandSha256(tag: string, bytes: Uint8Array): Uint8Array {
  const dstPrime = Buffer.concat([Buffer.from(tag), Uint8Array.of(Buffer.byteLength(tag))]);
  const b0 = hashJoined('sha256', Z_PAD, bytes, Uint8Array.of(0, EXPANDED_BYTES, 0), dstPrime);
  const b1 = hashJoined('sha256', b0, Uint8Array.of(1), dstPrime);
  const mixed = b0.map((byte, k) => byte ^ (b1[k] ?? 0));
  const b2 = hashJoined('sha256', mixed, Uint8Array.of(2), dstPrime);
  const expanded = Buffer.concat([b1, b2], EXPANDED_BYTES);
  for (const block of [b0, b1, mixed, b2]) block.fill(0);
  return expanded;
}

/** Hashes public bytes to a scalar. */
export const hashToScalar = <P extends FROSTPoint<P>>(
  group: Group<P>,
  tag: string,
  bytes: Uint8Array,
): Scalar => group.scalars.reduce(group.wideHash(tag, bytes));

const bad = (message: string, cause?: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', message, cause === undefined ? {} : { cause });

/**
 * Decodes and validates a point from another party.
 * @param what names the point in the error message.
 * @throws BAD_MESSAGE if it has the wrong length, is not canonical, is not in the prime-order
 * group, or is the identity.
 */
export function decodePoint<P extends FROSTPoint<P>>(
  group: Group<P>,
  what: string,
  bytes: Uint8Array,
): P {
  if (bytes.length !== group.pointBytes) {
    throw bad(`invalid ${what}: expected ${group.pointBytes} bytes, got ${bytes.length}`);
  }
  let point: P;
  try {
    point = group.Point.fromBytes(bytes);
    point.assertValidity();
  } catch (cause) {
    throw bad(`invalid ${what}: not a point on the curve`, cause);
  }
  if (point.is0() || !point.isTorsionFree())
    throw bad(`invalid ${what}: point is the identity or is outside the prime-order subgroup`);
  if (!equalBytes(point.toBytes(), bytes))
    throw bad(`invalid ${what}: non-canonical point encoding`);
  return point;
}

/**
 * A faster {@link decodePoint} for when only validation is needed.
 * @throws BAD_MESSAGE.
 */
export function checkElement<P extends FROSTPoint<P>>(
  group: Group<P>,
  what: string,
  bytes: Uint8Array,
): void {
  // Decode an invalid point anyway, to get an error that states the reason.
  if (group.encoded?.isElement(bytes) !== true) decodePoint(group, what, bytes);
}

/**
 * Encodes the sum of several dealers' commitments.
 * @throws BAD_MESSAGE if the sum is the identity, which is useless and which some groups cannot
 * encode.
 */
export function encodeSum<P extends FROSTPoint<P>>(what: string, sum: P): Uint8Array {
  if (sum.is0()) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `the contributions to ${what} of the key sum to the identity element`,
      {
        hint: 'run the command again',
      },
    );
  }
  return sum.toBytes();
}

/**
 * Decodes a scalar. Returns undefined if it has the wrong length or is not less than the group
 * order.
 */
export function decodeScalar<P extends FROSTPoint<P>>(
  group: Group<P>,
  bytes: Uint8Array,
): bigint | undefined {
  const { Fn } = group.Point;
  if (bytes.length !== Fn.BYTES) return undefined;
  let scalar = 0n;
  // Each step of bigint arithmetic allocates, so take four bytes at a time. All scalars have 32.
  for (let i = 0; i < bytes.length; i += 4) {
    let word = 0;
    for (let k = i; k < i + 4; k++)
      word = word * 256 + (bytes[Fn.isLE ? bytes.length - 1 - k : k] ?? 0);
    scalar = (scalar << 32n) | BigInt(word);
  }
  return scalar < Fn.ORDER ? scalar : undefined;
}

/** Evaluates Feldman commitments at `index`: the sum of `commitments[k] * index^k`. */
export function evaluate<P extends FROSTPoint<P>>(
  group: Group<P>,
  commitments: readonly P[],
  index: number,
): P {
  const { Fn } = group.Point;
  let power = Fn.ONE;
  const powers = commitments.map(() => {
    const current = power;
    power = Fn.mul(power, BigInt(index));
    return current;
  });
  return mulAddUnsafe(group.Point, [...commitments], powers);
}

/**
 * Verifies the commitments and the proof of knowledge in a DKG round 1 message (eprint 2020/852,
 * figure 1, round 1, step 5). The proof is a Schnorr signature over the index, commitment 0 and the
 * nonce point. Its challenge uses HDKG as in the Zcash Foundation's crates.
 * @throws BAD_MESSAGE.
 */
export function checkRound1<P extends FROSTPoint<P>>(
  group: Group<P>,
  index: number,
  threshold: number,
  { commitments, proof }: DkgRound1,
): void {
  if (commitments.length !== threshold) {
    throw bad(
      `invalid DKG contribution: expected ${threshold} commitments, got ${commitments.length}`,
    );
  }
  const points = commitments.map((c, k) => decodePoint(group, `commitment ${k}`, c));
  const { Point } = group;
  const proofBytes = group.proofPointBytes + Point.Fn.BYTES;
  if (proof.length !== proofBytes) throw bad('DKG proof has the wrong length');
  const nonce = group.decodeProofPoint(proof.subarray(0, group.proofPointBytes));
  const response = decodeScalar(group, proof.subarray(group.proofPointBytes));
  if (response === undefined) throw bad('DKG proof contains an out-of-range scalar');
  const [first] = points;
  if (first === undefined) throw bad('DKG contribution has no commitments');
  const challenge = hashToScalar(
    group,
    `${group.context}dkg`,
    Buffer.concat([Point.Fn.toBytes(BigInt(index)), first.toBytes(), nonce.toBytes()]),
  );
  const keyTerm = first.multiplyUnsafe(Point.Fn.fromBytes(challenge));
  const expected = Point.BASE.multiplyUnsafe(response).subtract(keyTerm);
  if (!expected.equals(nonce)) throw bad(`DKG proof from participant ${index} is invalid`);
}
