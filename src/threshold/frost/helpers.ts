/**
 * The helper functions of FROST (RFC 9591 §4), in the RFC's order and with its names. A participant's
 * identifier is its index. Only {@link nonceGenerate} is given a secret.
 * @module
 */
import { mulAddUnsafe } from '@noble/curves/abstract/curve.js';
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { assert } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import { checkElement, decodePoint, type Group, hashToScalar } from '../groups/group.ts';
import { isZero, SCALAR_BYTES, type Scalar, ScalarArena } from '../groups/scalar-field.ts';
import { lagrange } from '../groups/scalars.ts';
import type { NonceCommitment } from '../types.ts';

/** The domain separation tags of the hash functions, which follow the suite's context string (§6). */
export const HASH_TAGS = { H1: 'rho', H2: 'chal', H3: 'nonce', H4: 'msg', H5: 'com' } as const;

/** Keyed by identifier. */
export type BindingFactors = ReadonlyMap<number, Scalar>;

/** Computes H4 or H5, the two hash functions that return bytes instead of a scalar. */
export const hashToBytes = <P extends FROSTPoint<P>>(
  group: Group<P>,
  name: 'H4' | 'H5',
  bytes: Uint8Array,
): Uint8Array => group.hash(Buffer.concat([Buffer.from(group.context + HASH_TAGS[name]), bytes]));

/** `SerializeScalar` (§3.1) for a small integer, which needs no BigInt. */
function serializeIdentifier<P extends FROSTPoint<P>>(group: Group<P>, index: number): Scalar {
  const littleEndian = new Uint8Array(SCALAR_BYTES);
  for (let rest = index, k = 0; rest > 0; rest >>>= 8) littleEndian[k++] = rest;
  return group.Point.Fn.isLE ? littleEndian : littleEndian.reverse();
}

/**
 * `nonce_generate` (§4.1). Hashing in the share protects against a weak random source. The caller
 * wipes the result.
 */
export function nonceGenerate<P extends FROSTPoint<P>>(
  group: Group<P>,
  secret: Scalar,
  random: Random,
): Scalar {
  using arena = new ScalarArena(group.scalars);
  const seed = arena.own(Buffer.concat([random.bytes(32), secret]));
  const nonce = group.scalars.reduce(arena.own(group.wideHash(group.context + HASH_TAGS.H3, seed)));
  // Zero occurs with probability 2^-252 and has no valid commitment.
  return isZero(nonce) ? nonceGenerate(group, secret, random) : nonce;
}

/**
 * `derive_interpolating_value` (§4.2): the Lagrange coefficient at 0.
 * @throws INTERNAL unless the participants are distinct and include `identifier`.
 */
export const deriveInterpolatingValue = <P extends FROSTPoint<P>>(
  group: Group<P>,
  participants: readonly number[],
  identifier: number,
): bigint => lagrange(group, participants, identifier, 0);

/** `encode_group_commitment_list` (§4.3). The RFC requires a sorted list; this function sorts it. */
const encodeGroupCommitmentList = <P extends FROSTPoint<P>>(
  group: Group<P>,
  commitments: readonly NonceCommitment[],
): Uint8Array =>
  Buffer.concat(
    commitments
      .toSorted((a, b) => a.index - b.index)
      .flatMap(({ index, hiding, binding }) => [
        serializeIdentifier(group, index),
        hiding,
        binding,
      ]),
  );

/** `participants_from_commitment_list` (§4.3). */
export const participantsFromCommitmentList = (
  commitments: readonly NonceCommitment[],
): readonly number[] => commitments.map(({ index }) => index);

/**
 * `binding_factor_for_participant` (§4.3).
 * @throws INTERNAL if the participant is not a signer.
 */
export function bindingFactorForParticipant(factors: BindingFactors, identifier: number): Scalar {
  const factor = factors.get(identifier);
  assert(factor !== undefined, 'every signer must have a binding factor');
  return factor;
}

/**
 * The first half of `compute_binding_factors` (§4.4): its variable `rho_input_prefix`. It identifies
 * a signing package, so package-values.ts also uses it to recognize one.
 * @param messageHash H4 of the message.
 */
export const rhoInputPrefix = <P extends FROSTPoint<P>>(
  group: Group<P>,
  groupKey: Uint8Array,
  commitments: readonly NonceCommitment[],
  messageHash: Uint8Array,
): Buffer =>
  Buffer.concat([
    groupKey,
    messageHash,
    hashToBytes(group, 'H5', encodeGroupCommitmentList(group, commitments)),
  ]);

/** The second half of `compute_binding_factors` (§4.4), given the {@link rhoInputPrefix}. */
export const computeBindingFactors = <P extends FROSTPoint<P>>(
  group: Group<P>,
  prefix: Uint8Array,
  commitments: readonly NonceCommitment[],
): BindingFactors =>
  new Map(
    commitments.map(({ index }) => {
      const rhoInput = Buffer.concat([prefix, serializeIdentifier(group, index)]);
      return [index, hashToScalar(group, group.context + HASH_TAGS.H1, rhoInput)];
    }),
  );

/**
 * Lets a signer compute its own term of the group commitment from its nonces. Multiplying the
 * generator takes a quarter of the time of multiplying any other point.
 */
export interface OwnCommitment {
  readonly index: number;
  /** Returns the public point (hiding nonce + binding nonce · binding factor)·G. */
  readonly commitmentShare: (bindingFactor: Scalar) => Uint8Array;
}

/**
 * `compute_group_commitment` (§4.5): R = Σ (hiding commitment + binding factor · binding commitment).
 * @throws BAD_MESSAGE if {@link checkCommitment} does for one of the commitments.
 */
export function computeGroupCommitment<P extends FROSTPoint<P>>(
  group: Group<P>,
  commitments: readonly NonceCommitment[],
  factors: BindingFactors,
  own?: OwnCommitment,
): Uint8Array {
  const { Point, encoded } = group;
  const factorOf = ({ index }: NonceCommitment): Scalar =>
    bindingFactorForParticipant(factors, index);
  if (encoded === undefined) {
    const hidings = commitments.map((c) => decodePoint(group, 'hiding commitment', c.hiding));
    const bindings = commitments.map((c) => decodePoint(group, 'binding commitment', c.binding));
    return hidings
      .reduce((sum, point) => sum.add(point), Point.ZERO)
      .add(
        mulAddUnsafe(
          Point,
          bindings,
          commitments.map((c) => Point.Fn.fromBytes(factorOf(c))),
        ),
      )
      .toBytes();
  }
  const points = commitments.map((c) =>
    c.index === own?.index ? own.commitmentShare(factorOf(c)) : c.hiding,
  );
  const products = commitments
    .filter(({ index }) => index !== own?.index)
    .map((c) => ({ point: c.binding, scalar: factorOf(c) }));
  try {
    return encoded.combine(points, products);
  } catch (error) {
    // `combine` validates the points, but does not say whether it failed because of one.
    for (const commitment of commitments) checkCommitment(group, commitment);
    throw error;
  }
}

/**
 * The checks of `DeserializeElement` (§3.1), which §5.2 requires for every commitment.
 * @throws BAD_MESSAGE.
 */
export function checkCommitment<P extends FROSTPoint<P>>(
  group: Group<P>,
  { hiding, binding }: NonceCommitment,
): void {
  checkElement(group, 'hiding commitment', hiding);
  checkElement(group, 'binding commitment', binding);
}

/**
 * Returns a suite's `compute_challenge` (§4.6): H2(group commitment ‖ group key ‖ message).
 * @param tag H2's full domain separation tag.
 */
export const computeChallenge =
  <P extends FROSTPoint<P>>(group: Group<P>, tag = group.context + HASH_TAGS.H2) =>
  (groupCommitment: Uint8Array, groupKey: Uint8Array, message: Uint8Array): Scalar =>
    hashToScalar(group, tag, Buffer.concat([groupCommitment, groupKey, message]));
