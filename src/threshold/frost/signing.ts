/**
 * Binds the functions of rounds.ts to a ciphersuite, and enforces that nonces are used only once
 * (RFC 9591 §7.3, and invariant N2 in src/INVARIANTS.md). Callers get an opaque handle. The
 * nonces stay in a private WeakMap, and are removed from it before they are used.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { BzzzError } from '../../base/errors.ts';
import type { FrostSuite, Sharing, SigningNonces } from '../types.ts';
import { type Ciphersuite, internal } from './ciphersuite.ts';
import { deriving } from './derived.ts';
import { challengeOfAny } from './hashed.ts';
import { checkCommitment } from './helpers.ts';
import { packageValues } from './package-values.ts';
import { aggregate, commit, type NoncePair, sign, verifySignatureShare } from './rounds.ts';

type Signing = Omit<FrostSuite, keyof Sharing | 'use' | 'verify'>;

function wipe(pair: NoncePair): void {
  pair.hiding.fill(0);
  pair.binding.fill(0);
}

/** Implements the signing functions of {@link FrostSuite}. */
export function signing<P extends FROSTPoint<P>>(parts: Ciphersuite<P>): Signing {
  const { group, hashed } = parts;
  const suite = { ...parts, ...packageValues(group, challengeOfAny(parts)) };
  const unused = new WeakMap<SigningNonces, NoncePair>();
  /** Removes a pair so that it cannot be used again. */
  const take = (handle: SigningNonces): NoncePair | undefined => {
    const pair = unused.get(handle);
    unused.delete(handle);
    return pair;
  };

  return {
    ...(hashed && {
      streaming: {
        h4: hashed.h4,
        challenge: hashed.challenge,
        groupCommitment: suite.groupCommitmentOf,
      },
    }),
    ...deriving(group),
    commit(share, random) {
      const pair = internal(() => commit(group, share, random));
      const handle: SigningNonces = Object.freeze({ secret: 'nonces' });
      unused.set(handle, pair);
      return { nonces: handle, commitment: pair.commitment };
    },
    checkCommitment: (commitment) => checkCommitment(group, commitment),
    wipeNonces(handle) {
      const pair = take(handle);
      if (pair !== undefined) wipe(pair);
    },
    sign(key, share, handle, commitments, message) {
      const pair = take(handle);
      if (pair === undefined) throw new BzzzError('INTERNAL', 'the nonces have already been used');
      try {
        return internal(() => sign(suite, key, share, pair, commitments, message));
      } finally {
        wipe(pair);
      }
    },
    verifySignatureShare: (...args) => verifySignatureShare(suite, ...args),
    aggregate: (...args) => aggregate(suite, ...args),
  };
}
