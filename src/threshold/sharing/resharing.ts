/**
 * The arithmetic of refresh and resharing: verifiable secret redistribution (Desmedt and Jajodia
 * 1997; Wong, Wang and Wing, https://doi.org/10.1109/SISW.2002.1183515). It gives a key new shares,
 * for any parties and threshold, without ever reconstructing the private key.
 *
 * A threshold of the old parties act as dealers. Each multiplies its share by its Lagrange
 * coefficient at 0 and shares the product using a random polynomial. The products sum to the
 * private key, so each receiver's sum of subshares is a new share of it. The new polynomial is
 * independent of the old one except for its constant term.
 *
 * A dealer's first commitment must equal its old verifying share times its Lagrange coefficient.
 * Everyone can check that, so no proof of knowledge is needed, provided that the old verifying
 * shares are genuine. Dealing does not show that the dealer has a share.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import type { Ciphersuite } from '../frost/ciphersuite.ts';
import { decodePoint, decodeScalar, encodeSum, evaluate, type Group } from '../groups/group.ts';
import { lagrange, randomScalar } from '../groups/scalars.ts';
import { reveal, Secret } from '../secret.ts';
import type { Sharing } from '../types.ts';

type Resharing = Pick<Sharing, 'deal' | 'checkDeal' | 'reshareFinish' | 'resharePublic'>;

/** Implements the refresh and reshare functions of {@link Sharing}. */
export function resharing<P extends FROSTPoint<P>>({ group }: Ciphersuite<P>): Resharing {
  const { Point } = group;
  const { Fn } = Point;
  return {
    deal(share, dealers, threshold, parties, random) {
      const secret = decodeScalar(group, reveal(share.signingShare));
      if (secret === undefined) {
        throw new BzzzError('SHARE_CORRUPT', 'the signing share is not a valid scalar');
      }
      const constant = Fn.mul(secret, lagrange(group, dealers, share.index, 0));
      const polynomial = [constant];
      while (polynomial.length < threshold) polynomial.push(randomScalar(group, random));
      // The coefficients are secret, so avoid `multiplyUnsafe`.
      const commitments = polynomial.map((c) => Point.BASE.multiply(c).toBytes());
      const subshares = new Map<number, Secret>();
      for (let index = 1; index <= parties; index++) {
        subshares.set(index, new Secret(Fn.toBytes(valueAt(group, polynomial, index))));
      }
      return { commitments, subshares };
    },
    checkDeal(key, dealers, dealer, threshold, commitments) {
      if (commitments.length !== threshold) {
        throw bad(`expected ${threshold} commitments, got ${commitments.length}`);
      }
      const [first] = commitments.map((c, k) => decodePoint(group, `commitment ${k}`, c));
      const share = key.verifyingShares[dealer - 1];
      assert(share !== undefined && first !== undefined, 'dealer must hold a share');
      const held = decodePoint(group, 'verifying share', share);
      const expected = held.multiplyUnsafe(lagrange(group, dealers, dealer, 0));
      if (!first.equals(expected))
        throw bad(`the commitments from dealer ${dealer} do not match its share`);
    },
    reshareFinish(index, subshares) {
      const sum = [...subshares.values()].reduce<bigint>((total, subshare) => {
        const scalar = decodeScalar(group, reveal(subshare));
        assert(scalar !== undefined, 'subshares must be valid scalars');
        return Fn.add(total, scalar);
      }, Fn.ZERO);
      return { index, signingShare: new Secret(Fn.toBytes(sum)) };
    },
    resharePublic(key, threshold, parties, deals) {
      const points = Array.from({ length: threshold }, (_, k) =>
        deals
          .map((commitments) => commitments[k] ?? new Uint8Array())
          .map((bytes) => decodePoint(group, `commitment ${k}`, bytes))
          .reduce((sum, point) => sum.add(point), Point.ZERO),
      );
      const commitments = points.map((point, k) => encodeSum(`commitment ${k}`, point));
      const groupKey = commitments[0] ?? new Uint8Array();
      if (!equalBytes(groupKey, key.groupKey))
        throw bad('the new shares do not match the public key');
      const verifyingShares = Array.from({ length: parties }, (_, i) =>
        encodeSum(`verifying share ${i + 1}`, evaluate(group, points, i + 1)),
      );
      return { groupKey, commitments, verifyingShares };
    },
  };
}

const bad = (message: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `failed to generate new shares: ${message}`, {
    hint: 'run the command again; the existing shares remain valid',
  });

/** Evaluates a polynomial at `index` by Horner's rule. */
function valueAt<P extends FROSTPoint<P>>(
  { Point: { Fn } }: Group<P>,
  polynomial: readonly bigint[],
  index: number,
): bigint {
  return polynomial.reduceRight<bigint>(
    (value, coefficient) => Fn.add(Fn.mul(value, BigInt(index)), coefficient),
    Fn.ZERO,
  );
}
