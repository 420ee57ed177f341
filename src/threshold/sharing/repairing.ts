/**
 * The arithmetic of share repair: the repairable threshold scheme of Laing and Stinson
 * (https://eprint.iacr.org/2017/1155), as in frost-core's `repairable` module. A threshold of
 * parties that still have their shares (the helpers) reconstruct a lost share without any of them
 * learning it.
 *
 * 1. Each helper multiplies its share by its Lagrange coefficient at the lost index, and splits the
 *    result into one random part (delta) per helper.
 * 2. Each helper sums the deltas that it received and sends the sum (sigma) to the party that lost
 *    its share.
 * 3. That party sums the sigmas to get its share, and checks it against its verifying share.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Ciphersuite } from '../frost/ciphersuite.ts';
import { decodeScalar, type Group } from '../groups/group.ts';
import { lagrange, randomScalar } from '../groups/scalars.ts';
import { reveal, Secret } from '../secret.ts';
import type { Sharing } from '../types.ts';

type Repairing = Pick<Sharing, 'repairDeltas' | 'repairSigma' | 'repairFinish'>;

/** Implements the repair functions of {@link Sharing}. */
export function repairing<P extends FROSTPoint<P>>({ group }: Ciphersuite<P>): Repairing {
  const { Point } = group;
  const { Fn } = Point;
  const toSecret = (scalar: bigint): Secret => new Secret(Fn.toBytes(scalar));
  const sum = (parts: Iterable<Secret>): bigint =>
    [...parts].reduce<bigint>((total, part) => Fn.add(total, scalarOf(group, part)), Fn.ZERO);
  return {
    repairDeltas(share, helpers, lost, random) {
      const secret = decodeScalar(group, reveal(share.signingShare));
      if (secret === undefined) {
        throw new BzzzError('SHARE_CORRUPT', 'the signing share is not a valid scalar');
      }
      let rest = Fn.mul(secret, lagrange(group, helpers, share.index, lost));
      const deltas = helpers.map((helper, i): [number, Secret] => {
        if (i === helpers.length - 1) return [helper, toSecret(rest)];
        const part = randomScalar(group, random);
        rest = Fn.sub(rest, part);
        return [helper, toSecret(part)];
      });
      return new Map(deltas);
    },
    repairSigma: (deltas) => toSecret(sum(deltas.values())),
    repairFinish(key, lost, sigmas) {
      const secret = sum(sigmas.values());
      const expected = key.verifyingShares[lost - 1];
      const isCorrect =
        secret !== Fn.ZERO &&
        expected !== undefined &&
        equalBytes(Point.BASE.multiply(secret).toBytes(), expected);
      if (isCorrect) return { index: lost, signingShare: toSecret(secret) };
      throw new BzzzError('BAD_MESSAGE', 'the rebuilt share failed verification', {
        why: 'one of the helping holders sent invalid data',
        hint: 'run `bzzz key repair NAME HOST` again',
      });
    },
  };
}

function scalarOf<P extends FROSTPoint<P>>(group: Group<P>, part: Secret): bigint {
  const scalar = decodeScalar(group, reveal(part));
  if (scalar !== undefined) return scalar;
  throw new BzzzError('BAD_MESSAGE', 'repair message contains an out-of-range scalar');
}
