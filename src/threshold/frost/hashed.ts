/**
 * FROST operations on messages that are too large to hold in memory. Such a `HashedMessage` is
 * represented by the digests that signing needs, which the caller computes by streaming. Only some
 * suites support this.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { toHex } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import { decodePoint, decodeScalar } from '../groups/group.ts';
import { lagrange } from '../groups/scalars.ts';
import type { HashedMessage, Message, NonceCommitment, SigningKey } from '../types.ts';
import type { Ciphersuite, HashedParts } from './ciphersuite.ts';
import type { PackageValues } from './package-values.ts';

type Parts<P extends FROSTPoint<P>> = Pick<Ciphersuite<P>, 'hashed' | 'challenge' | 'verify'>;

function digestOf({ challenges }: HashedMessage, groupCommitment: Uint8Array): Uint8Array {
  const digest = challenges.get(toHex(groupCommitment));
  assert(digest !== undefined, 'challenge hash must be computed before signing');
  return digest;
}

function requireHashed({ hashed }: { readonly hashed?: HashedParts }): HashedParts {
  assert(hashed !== undefined, 'suite must support hashed messages');
  return hashed;
}

/** Returns a challenge function that accepts both in-memory and hashed messages. */
export const challengeOfAny =
  <P extends FROSTPoint<P>>(parts: Parts<P>) =>
  (groupCommitment: Uint8Array, groupKey: P, message: Message): bigint =>
    message instanceof Uint8Array
      ? parts.challenge(groupCommitment, groupKey, message)
      : requireHashed(parts).toScalar(digestOf(message, groupCommitment));

/** Returns a verifier that accepts both in-memory and hashed messages. */
export const verifyAny =
  <P extends FROSTPoint<P>>(parts: Parts<P>, pointBytes: number) =>
  (groupKey: Uint8Array, message: Message, signature: Uint8Array): boolean => {
    if (message instanceof Uint8Array) return parts.verify(groupKey, message, signature);
    const digest = digestOf(message, signature.subarray(0, pointBytes));
    return requireHashed(parts).verify(groupKey, digest, signature);
  };

/**
 * Verifies one signature share by checking zB = D + ρE + cλY (RFC 9591 §5.4).
 * @throws INTERNAL if `index` is not a signer.
 */
export function verifyHashedShare<P extends FROSTPoint<P>>(
  { group }: Pick<Ciphersuite<P>, 'group'>,
  key: SigningKey,
  commitments: readonly NonceCommitment[],
  { bindingFactors, challenge }: PackageValues,
  index: number,
  share: Uint8Array,
): boolean {
  const { Point } = group;
  const own = commitments.find((entry) => entry.index === index);
  const factor = bindingFactors.get(index);
  const verifyingShare = key.verifyingShares[index - 1];
  const z = decodeScalar(group, share);
  assert(
    own !== undefined && factor !== undefined && verifyingShare !== undefined,
    'index must belong to a signer',
  );
  if (z === undefined) return false;
  const indices = commitments.map((entry) => entry.index);
  const weight = Point.Fn.mul(challenge, lagrange(group, indices, index, 0));
  const hiding = decodePoint(group, 'hiding commitment', own.hiding);
  const binding = decodePoint(group, 'binding commitment', own.binding).multiplyUnsafe(factor);
  const secret = decodePoint(group, 'verifying share', verifyingShare).multiplyUnsafe(weight);
  return Point.BASE.multiplyUnsafe(z).equals(hiding.add(binding).add(secret));
}
