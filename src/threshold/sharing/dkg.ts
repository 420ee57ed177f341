/**
 * The arithmetic of Pedersen's DKG for all suites, implemented with the noble-curves library.
 *
 * Secret polynomials stay in a private WeakMap. Callers get an opaque handle, with which they can
 * use a polynomial but cannot print or send it.
 * @module
 */
import type {
  DKG_Round1,
  DKG_Secret,
  FROST,
  FROSTPoint,
  FrostPublic,
} from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { type Ciphersuite, internal, rng } from '../frost/ciphersuite.ts';
import {
  checkRound1,
  decodePoint,
  decodeScalar,
  encodeSum,
  evaluate,
  type Group,
} from '../groups/group.ts';
import { isNonzeroScalar } from '../groups/scalar-field.ts';
import { reveal, Secret } from '../secret.ts';
import type { DkgPublic, DkgRound1, DkgSecret, Sharing } from '../types.ts';

type KeyGeneration = Pick<
  Sharing,
  | 'dkgRound1'
  | 'checkRound1'
  | 'dkgRound2'
  | 'verifySubshare'
  | 'dkgFinish'
  | 'dkgPublic'
  | 'wipeDkg'
  | 'checkPublic'
  | 'verifyingShareOf'
>;

/** Implements the key generation functions of {@link Sharing}. */
export function keyGeneration<P extends FROSTPoint<P>>(parts: Ciphersuite<P>): KeyGeneration {
  const { group, frost } = parts;
  const { Identifier, DKG } = frost;
  const secrets = new WeakMap<DkgSecret, DKG_Secret>();
  const polynomialOf = (secret: DkgSecret): DKG_Secret => {
    const found = secrets.get(secret);
    if (found === undefined)
      throw new BzzzError('INTERNAL', 'the secret polynomial has already been erased');
    return found;
  };
  const packages = (others: ReadonlyMap<number, DkgRound1>): DKG_Round1[] =>
    [...others].map(([index, { commitments, proof }]) => ({
      identifier: Identifier.fromNumber(index),
      commitment: commitments.map((c) => new Uint8Array(c)),
      proofOfKnowledge: new Uint8Array(proof),
    }));
  const wipeDkg = (secret: DkgSecret): void => {
    const found = secrets.get(secret);
    secrets.delete(secret);
    if (found !== undefined) DKG.clean(found);
  };

  return {
    dkgRound1: (index, threshold, parties, random) =>
      internal(() => {
        const id = Identifier.fromNumber(index);
        const signers = { min: threshold, max: parties };
        const output = DKG.round1(id, signers, undefined, rng(random));
        const secret: DkgSecret = Object.freeze({ secret: 'dkg' });
        secrets.set(secret, output.secret);
        const { commitment, proofOfKnowledge } = output.public;
        return { secret, round1: { commitments: commitment, proof: proofOfKnowledge } };
      }),
    checkRound1: (index, threshold, round1) => checkRound1(group, index, threshold, round1),
    dkgRound2: (secret, others) =>
      internal(() => {
        const shares = new Map(Object.entries(DKG.round2(polynomialOf(secret), packages(others))));
        const byIndex = [...others.keys()].map((index): [number, Secret] => {
          const output = shares.get(Identifier.fromNumber(index));
          assert(output !== undefined, 'every other participant must have a subshare');
          // No copy, so that wiping the subshare also wipes it in the library's cache.
          return [index, new Secret(output.signingShare)];
        });
        return new Map(byIndex);
      }),
    verifySubshare(commitments, receiver, subshare) {
      const scalar = decodeScalar(group, reveal(subshare));
      // An honest dealer's subshare is zero with probability 2^-252.
      if (scalar === undefined || scalar === 0n) return false;
      const points = commitments.map((c) => decodePoint(group, 'commitment', c));
      // The subshare is secret, so avoid `multiplyUnsafe`.
      return group.Point.BASE.multiply(scalar).equals(evaluate(group, points, receiver));
    },
    dkgFinish: (secret, others, subshares) =>
      internal(() => {
        const received = [...subshares].map(([index, signingShare]) => ({
          identifier: Identifier.fromNumber(index),
          signingShare: new Uint8Array(reveal(signingShare)),
        }));
        try {
          const mine = polynomialOf(secret);
          const own = Number(mine.identifier);
          const key = DKG.round3(mine, packages(others), received);
          return {
            share: { index: own, signingShare: new Secret(key.secret.signingShare) },
            public: outcomeOf(frost, key.public),
          };
        } finally {
          for (const { signingShare } of received) signingShare.fill(0);
          wipeDkg(secret);
        }
      }),
    dkgPublic(threshold, round1) {
      const { ZERO } = group.Point;
      const sums = Array.from({ length: threshold }, (_, k) =>
        round1
          .map(({ commitments }) => commitments[k] ?? new Uint8Array())
          .map((bytes) => decodePoint(group, `commitment ${k}`, bytes))
          .reduce((sum, point) => sum.add(point), ZERO),
      );
      for (const [k, sum] of sums.entries()) encodeSum(`commitment ${k}`, sum);
      const points = parts.adjustOutcome(sums);
      const commitments = points.map((point, k) => encodeSum(`commitment ${k}`, point));
      const verifyingShares = round1.map((_, i) =>
        encodeSum(`verifying share ${i + 1}`, evaluate(group, points, i + 1)),
      );
      return { groupKey: commitments[0] ?? new Uint8Array(), commitments, verifyingShares };
    },
    wipeDkg,
    checkPublic: (threshold, parties, outcome) => checkPublic(group, threshold, parties, outcome),
    // Signing checks a returned share with this, so it must not convert the share to a BigInt.
    verifyingShareOf({ signingShare }) {
      const scalar = reveal(signingShare);
      if (!isNonzeroScalar(group.scalars, scalar)) {
        throw new BzzzError('SHARE_CORRUPT', 'the signing share is not a valid scalar');
      }
      return group.multiplyBase(scalar);
    },
  };
}

function outcomeOf({ Identifier }: FROST, key: FrostPublic): DkgPublic {
  const shares = new Map(Object.entries(key.verifyingShares));
  const verifyingShares = Array.from({ length: key.signers.max }, (_, i) => {
    const share = shares.get(Identifier.fromNumber(i + 1));
    assert(share !== undefined, 'every holder must have a verifying share');
    return share;
  });
  const [groupKey] = key.commitments;
  assert(groupKey !== undefined, 'group key must be present');
  return { groupKey, commitments: key.commitments, verifyingShares };
}

function checkPublic<P extends FROSTPoint<P>>(
  group: Group<P>,
  threshold: number,
  parties: number,
  { groupKey, commitments, verifyingShares }: DkgPublic,
): void {
  const refuse = (why: string): BzzzError =>
    new BzzzError('BAD_MESSAGE', `inconsistent public key data: ${why}`, {
      hint: 'if you were creating this key, try again; other keys are not affected',
    });
  if (commitments.length !== threshold)
    throw refuse(`unexpected number of commitments (${commitments.length})`);
  if (verifyingShares.length !== parties)
    throw refuse(`unexpected number of verifying shares (${verifyingShares.length})`);
  const points = commitments.map((c, k) => decodePoint(group, `commitment ${k}`, c));
  if (!equalBytes(groupKey, commitments[0] ?? new Uint8Array())) {
    throw refuse('the public key does not match the first commitment');
  }
  verifyingShares.forEach((share, i) => {
    if (!equalBytes(evaluate(group, points, i + 1).toBytes(), share)) {
      throw refuse(`verifying share ${i + 1} does not match the commitments`);
    }
  });
}
