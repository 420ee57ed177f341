/**
 * The two rounds of FROST signing and the aggregation (RFC 9591 §5), with the RFC's names. Shares and
 * nonces stay in byte arrays (groups/scalar-field.ts), and every `bigint` is public.
 *
 * The noble-curves library's `signShare` and `aggregate` are not used, because they compute on BigInts
 * and spend most of their time revalidating points.
 *
 * Nothing here stops a caller from using nonces twice, which would reveal its share. signing.ts does,
 * and is the only file that may import this one.
 * @module
 */
import type { FROSTPoint, FrostPublic } from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import { memoize } from '../../base/memoize.ts';
import type { Random } from '../../base/ports.ts';
import { decodePoint, decodeScalar, type Group } from '../groups/group.ts';
import { isNonzeroScalar, type Scalar, ScalarArena } from '../groups/scalar-field.ts';
import { reveal } from '../secret.ts';
import type { Aggregate, KeyShare, Message, NonceCommitment, SigningKey } from '../types.ts';
import { type Ciphersuite, internal } from './ciphersuite.ts';
import { verifyAny } from './hashed.ts';
import {
  bindingFactorForParticipant,
  deriveInterpolatingValue,
  nonceGenerate,
  participantsFromCommitmentList,
} from './helpers.ts';
import type { PackageFunctions } from './package-values.ts';

/** A ciphersuite with its cache of binding factors, group commitments and challenges. */
type Frost<P extends FROSTPoint<P>> = Ciphersuite<P> & PackageFunctions;

/** Two secret nonces, which their owner must wipe, and the public commitment to them. */
export interface NoncePair {
  readonly hiding: Scalar;
  readonly binding: Scalar;
  readonly commitment: NonceCommitment;
}

function scalarOf<P extends FROSTPoint<P>>(group: Group<P>, { signingShare }: KeyShare): Scalar {
  const scalar = reveal(signingShare);
  assert(isNonzeroScalar(group.scalars, scalar), 'scalar must be nonzero and in range');
  return scalar;
}

/** `commit` (§5.1), round one. */
export function commit<P extends FROSTPoint<P>>(
  group: Group<P>,
  share: KeyShare,
  random: Random,
): NoncePair {
  const secret = scalarOf(group, share);
  const hiding = nonceGenerate(group, secret, random);
  const binding = nonceGenerate(group, secret, random);
  const points = { hiding: group.multiplyBase(hiding), binding: group.multiplyBase(binding) };
  return { hiding, binding, commitment: { index: share.index, ...points } };
}

/**
 * `sign` (§5.2), round two. Returns the signature share
 *
 *     hiding nonce + binding nonce · binding factor + λ · share · challenge
 *
 * @throws BAD_MESSAGE for an invalid commitment; INTERNAL if the list lacks this signer's commitment.
 */
export function sign<P extends FROSTPoint<P>>(
  { group, valuesOf }: Frost<P>,
  key: SigningKey,
  share: KeyShare,
  nonces: NoncePair,
  commitments: readonly NonceCommitment[],
  message: Message,
): Uint8Array {
  const { index } = share;
  const listed = commitments.find((entry) => entry.index === index);
  assert(
    listed !== undefined &&
      equalBytes(listed.hiding, nonces.commitment.hiding) &&
      equalBytes(listed.binding, nonces.commitment.binding),
    "commitment must match this signer's nonces",
  );

  using arena = new ScalarArena(group.scalars);
  // The group commitment needs this sum too, for the signer's own term.
  const nonceShare = memoize(
    (bindingFactor: Scalar): Scalar =>
      arena.add(nonces.hiding, arena.mul(nonces.binding, bindingFactor)),
  );
  const { bindingFactors, groupCommitment, challenge } = valuesOf(key, commitments, message, {
    index,
    commitmentShare: (bindingFactor) => group.multiplyBase(nonceShare(bindingFactor)),
  });
  const lambda = deriveInterpolatingValue(
    group,
    participantsFromCommitmentList(commitments),
    index,
  );

  return computeSignatureShare(group, {
    nonceShare: nonceShare(bindingFactorForParticipant(bindingFactors, index)),
    lambda,
    secret: scalarOf(group, share),
    challenge,
    groupKey: key.groupKey,
    groupCommitment,
  });
}

interface ShareInputs {
  /** hiding nonce + binding nonce · binding factor */
  readonly nonceShare: Scalar;
  readonly lambda: bigint;
  readonly secret: Scalar;
  readonly challenge: Scalar;
  readonly groupKey: Uint8Array;
  readonly groupCommitment: Uint8Array;
}

/**
 * The last step of `sign`: nonceShare + λ · secret · challenge.
 *
 * BIP 340 has only points with an even y. The Taproot suite therefore negates the first term if the
 * group commitment is odd, and the second if the group key is odd. The RFC's suites negate nothing.
 */
function computeSignatureShare<P extends FROSTPoint<P>>(
  { scalars, isNormal, Point: { Fn } }: Group<P>,
  { nonceShare, lambda, secret, challenge, groupKey, groupCommitment }: ShareInputs,
): Uint8Array {
  using arena = new ScalarArena(scalars);
  const weight = Fn.toBytes(isNormal(groupKey) ? lambda : Fn.neg(lambda));
  const keyTerm = arena.mul(secret, scalars.mul(weight, challenge));
  return isNormal(groupCommitment)
    ? scalars.add(keyTerm, nonceShare)
    : scalars.sub(keyTerm, nonceShare);
}

/**
 * `aggregate` (§5.3): the signature is the group commitment and the sum of the shares. If it is
 * invalid, the result names the signers of the invalid shares instead (identifiable abort, §5.4).
 * @throws BAD_MESSAGE for an invalid commitment.
 */
export function aggregate<P extends FROSTPoint<P>>(
  suite: Frost<P>,
  key: SigningKey,
  commitments: readonly NonceCommitment[],
  message: Message,
  shares: ReadonlyMap<number, Uint8Array>,
): Aggregate {
  const { group } = suite;
  const { Fn } = group.Point;
  const participants = participantsFromCommitmentList(commitments);
  assert(
    shares.size === participants.length && participants.every((index) => shares.has(index)),
    'every commitment must have exactly one signature share',
  );
  const { groupCommitment } = suite.valuesOf(key, commitments, message);
  const decoded = [...shares.values()].map((share) => decodeScalar(group, share));
  if (decoded.every((share) => share !== undefined)) {
    const z = decoded.reduce((sum, share) => Fn.add(sum, share), Fn.ZERO);
    const signature = suite.encodeSignature(groupCommitment, Fn.toBytes(z));
    if (verifyAny(suite)(key.groupKey, message, signature)) return { ok: true, signature };
  }
  const culprits = [...shares]
    .filter(
      ([index, share]) => !verifySignatureShare(suite, key, commitments, message, index, share),
    )
    .map(([index]) => index);
  return { ok: false, culprits: culprits.sort((a, b) => a - b) };
}

/**
 * `verify_signature_share` (§5.3). Checks that
 *
 *     share · G = hiding commitment + binding factor · binding commitment + challenge · λ · verifying share
 *
 * noble-curves checks a message that is in memory, so that blame does not depend on the code in
 * {@link sign}. It cannot check a hashed message. Only `ed25519` has those, so no term is negated here.
 * @throws BAD_MESSAGE for an invalid commitment; INTERNAL if `index` is not a signer.
 */
export function verifySignatureShare<P extends FROSTPoint<P>>(
  suite: Frost<P>,
  key: SigningKey,
  commitments: readonly NonceCommitment[],
  message: Message,
  index: number,
  share: Uint8Array,
): boolean {
  const { group } = suite;
  const { BASE, Fn } = group.Point;
  // This also validates the commitments, for which noble-curves would not throw BAD_MESSAGE.
  const { bindingFactors, challenge } = suite.valuesOf(key, commitments, message);
  const z = decodeScalar(group, share);
  if (z === undefined) return false;
  if (message instanceof Uint8Array) {
    return verifyWithNoble(suite, key, commitments, message, index, share);
  }
  const listed = commitments.find((entry) => entry.index === index);
  const verifyingShare = key.verifyingShares[index - 1];
  assert(listed !== undefined && verifyingShare !== undefined, 'index must belong to a signer');
  const commitmentShare = decodePoint(group, 'binding commitment', listed.binding)
    .multiplyUnsafe(Fn.fromBytes(bindingFactorForParticipant(bindingFactors, index)))
    .add(decodePoint(group, 'hiding commitment', listed.hiding));
  const lambda = deriveInterpolatingValue(
    group,
    participantsFromCommitmentList(commitments),
    index,
  );
  const publicKey = decodePoint(group, 'verifying share', verifyingShare);
  const keyTerm = publicKey.multiplyUnsafe(Fn.mul(Fn.fromBytes(challenge), lambda));
  return BASE.multiplyUnsafe(z).equals(commitmentShare.add(keyTerm));
}

function verifyWithNoble<P extends FROSTPoint<P>>(
  { frost }: Ciphersuite<P>,
  key: SigningKey,
  commitments: readonly NonceCommitment[],
  message: Uint8Array,
  index: number,
  share: Uint8Array,
): boolean {
  const { Identifier } = frost;
  const publicKey: FrostPublic = {
    signers: { min: key.threshold, max: key.parties.length },
    commitments: key.commitments.map((point) => new Uint8Array(point)),
    verifyingShares: Object.fromEntries(
      key.verifyingShares.map((point, i) => [Identifier.fromNumber(i + 1), new Uint8Array(point)]),
    ),
  };
  const list = commitments.map((entry) => ({
    identifier: Identifier.fromNumber(entry.index),
    hiding: new Uint8Array(entry.hiding),
    binding: new Uint8Array(entry.binding),
  }));
  const identifier = Identifier.fromNumber(index);
  return internal(() => frost.verifyShare(publicKey, list, message, identifier, share));
}
