/**
 * Computes the public values that every signer derives from a signing package: the binding factors,
 * the group commitment and the challenge (RFC 9591 §4.4 to §4.6).
 *
 * The group commitment dominates the cost of a signature share, and aggregation needs it again, so
 * the values are cached for as long as the array of commitments exists.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import type { Group } from '../groups/group.ts';
import type { Scalar } from '../groups/scalar-field.ts';
import type { Message, NonceCommitment, SigningKey } from '../types.ts';
import {
  type BindingFactors,
  computeBindingFactors,
  computeGroupCommitment,
  hashToBytes,
  type OwnCommitment,
  rhoInputPrefix,
} from './helpers.ts';

interface PackageValues {
  /** The encoded group commitment R. */
  readonly groupCommitment: Uint8Array;
  readonly bindingFactors: BindingFactors;
  readonly challenge: Scalar;
}

/** A cache entry. The challenge is added once it is known. */
interface CacheEntry extends Pick<PackageValues, 'groupCommitment' | 'bindingFactors'> {
  /** Detects that the same commitments are used with another key or message. */
  readonly prefix: Uint8Array;
  challenge?: Scalar;
}

type WithGroupKey = Pick<SigningKey, 'groupKey'>;

/** Functions that share one cache of package values. */
export interface PackageFunctions {
  /** @throws BAD_MESSAGE if a commitment is not a valid point. */
  valuesOf(
    key: WithGroupKey,
    commitments: readonly NonceCommitment[],
    message: Message,
    own?: OwnCommitment,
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

/** @param computeChallenge the suite's challenge function, from RFC 9591 §4.6 or BIP 340. */
export function packageValues<P extends FROSTPoint<P>>(
  group: Group<P>,
  computeChallenge: (groupCommitment: Uint8Array, groupKey: Uint8Array, message: Message) => Scalar,
): PackageFunctions {
  const cache = new WeakMap<readonly NonceCommitment[], CacheEntry>();
  const entryOf = (
    key: WithGroupKey,
    commitments: readonly NonceCommitment[],
    h4: Uint8Array,
    own?: OwnCommitment,
  ): CacheEntry => {
    const prefix = rhoInputPrefix(group, group.normalise(key.groupKey), commitments, h4);
    const cached = cache.get(commitments);
    if (cached !== undefined && equalBytes(cached.prefix, prefix)) return cached;
    const bindingFactors = computeBindingFactors(group, prefix, commitments);
    const groupCommitment = computeGroupCommitment(group, commitments, bindingFactors, own);
    const values: CacheEntry = { prefix, groupCommitment, bindingFactors };
    cache.set(commitments, values);
    return values;
  };
  return {
    valuesOf(key, commitments, message, own) {
      const h4 = message instanceof Uint8Array ? hashToBytes(group, 'H4', message) : message.h4;
      const values = entryOf(key, commitments, h4, own);
      values.challenge ??= computeChallenge(
        values.groupCommitment,
        group.normalise(key.groupKey),
        message,
      );
      return { ...values, challenge: values.challenge };
    },
    groupCommitmentOf: (key, commitments, h4) => entryOf(key, commitments, h4).groupCommitment,
  };
}
