/**
 * FROST operations on messages that are too large to hold in memory. Such a `HashedMessage` is
 * represented by the digests that signing needs, which the caller computes by streaming. Only some
 * suites support this.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { toHex } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import type { Scalar } from '../groups/scalar-field.ts';
import type { HashedMessage, Message } from '../types.ts';
import type { Ciphersuite, HashedParts } from './ciphersuite.ts';

/**
 * Identifies a challenge of one message. It includes the public key, because with the challenge of a
 * related key, anyone could turn that key's signature into one that seems valid for this key.
 */
export const challengeName = (groupCommitment: Uint8Array, groupKey: Uint8Array): string =>
  `${toHex(groupCommitment)} ${toHex(groupKey)}`;

function digestOf(
  { challenges }: HashedMessage,
  groupCommitment: Uint8Array,
  groupKey: Uint8Array,
): Uint8Array {
  const digest = challenges.get(challengeName(groupCommitment, groupKey));
  assert(digest !== undefined, 'challenge hash must be computed before signing');
  return digest;
}

function requireHashed({ hashed }: { readonly hashed?: HashedParts }): HashedParts {
  assert(hashed !== undefined, 'suite must support hashed messages');
  return hashed;
}

/** Returns a challenge function that accepts both in-memory and hashed messages. */
export const challengeOfAny =
  <P extends FROSTPoint<P>>(parts: Ciphersuite<P>) =>
  (groupCommitment: Uint8Array, groupKey: Uint8Array, message: Message): Scalar => {
    if (message instanceof Uint8Array)
      return parts.computeChallenge(groupCommitment, groupKey, message);
    requireHashed(parts);
    return parts.group.scalars.reduce(digestOf(message, groupCommitment, groupKey));
  };

/** Returns a verifier that accepts both in-memory and hashed messages. */
export const verifyAny =
  <P extends FROSTPoint<P>>(parts: Ciphersuite<P>) =>
  (groupKey: Uint8Array, message: Message, signature: Uint8Array): boolean => {
    if (message instanceof Uint8Array) return parts.verify(groupKey, message, signature);
    const digest = digestOf(message, signature.subarray(0, parts.group.pointBytes), groupKey);
    return requireHashed(parts).verify(groupKey, digest, signature);
  };
