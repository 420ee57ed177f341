/**
 * Threshold Diffie-Hellman. To multiply a point by a private key that nobody has, each holder
 * multiplies the point by its share. That *partial result* comes with a proof against the holder's
 * verifying share. Lagrange interpolation of a threshold of partial results gives the *shared
 * secret*: the product of the private key and the point.
 * @module
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import type { RequestId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import { lagrange } from '../groups/scalars.ts';
import { reveal } from '../secret.ts';
import type { KeyShare, SigningKey } from '../types.ts';
import { prove, type Statement, verify } from './dleq.ts';
import { type DhGroup, hashParts } from './groups.ts';

export interface PartialResult {
  readonly value: Uint8Array;
  readonly proof: Uint8Array;
}

/**
 * The partial results of the requester's own share. They never leave the host, so they need no
 * proof. A wrong share is detected by its public point instead, which is much cheaper.
 */
export interface OwnPartials {
  readonly type: 'own';
  readonly partials: readonly Pick<PartialResult, 'value'>[];
  /** Computed from the share that was used. */
  readonly verifyingShare: Uint8Array;
}

/** The points that one request asks the holders of one epoch to multiply. */
export interface Multiplication {
  readonly group: DhGroup;
  readonly key: Pick<SigningKey, 'groupKey' | 'verifyingShares'> & { readonly epoch: number };
  readonly requestId: RequestId;
  /** The caller must have checked that these are elements of the group. */
  readonly points: readonly Uint8Array[];
}

/** The part of a holder's statements that is the same for all points of a request. */
function holderOf(
  { key, requestId }: Multiplication,
  index: number,
): Pick<Statement, 'context' | 'xG'> {
  const { groupKey, epoch, verifyingShares } = key;
  const xG = verifyingShares[index - 1];
  assert(xG !== undefined, 'every holder must have a verifying share');
  const context = hashParts('bzzz/decrypt/1/partial', groupKey, `${epoch}`, requestId, `${index}`);
  return { context, xG };
}

/** Returns one partial result for each point. */
export function createPartials(
  multiplication: Multiplication,
  { index, signingShare }: KeyShare,
  random: Random,
): readonly PartialResult[] {
  const { group, points } = multiplication;
  const holder = holderOf(multiplication, index);
  return points.map((P) => {
    const value = group.multiply(reveal(signingShare), P);
    return {
      value,
      proof: prove(group, { ...holder, P, xP: value }, reveal(signingShare), random),
    };
  });
}

/** True if `partials` has a valid result of the holder with this index for every point. */
export function verifyPartials(
  multiplication: Multiplication,
  index: number,
  partials: readonly PartialResult[],
): boolean {
  const { group, points } = multiplication;
  const holder = holderOf(multiplication, index);
  return (
    partials.length === points.length &&
    partials.every(({ value, proof }, i) => {
      const P = points[i];
      return P !== undefined && verify(group, { ...holder, P, xP: value }, proof);
    })
  );
}

export const createOwnPartials = (
  { group, points }: Multiplication,
  { signingShare }: KeyShare,
): OwnPartials => ({
  type: 'own',
  partials: points.map((P) => ({ value: group.multiply(reveal(signingShare), P) })),
  verifyingShare: group.multiplyBase(reveal(signingShare)),
});

/** True if the results were computed with the share of the holder with this index. */
export const verifyOwnPartials = (
  multiplication: Multiplication,
  index: number,
  { verifyingShare }: OwnPartials,
): boolean => equalBytes(verifyingShare, holderOf(multiplication, index).xG);

/**
 * Returns the shared secret of each point. The caller must wipe them.
 * @param partials the verified results of a threshold of holders, by index.
 */
export function combinePartials(
  { group, points }: Multiplication,
  partials: ReadonlyMap<number, readonly Pick<PartialResult, 'value'>[]>,
): readonly Uint8Array[] {
  const indices = [...partials.keys()];
  // The coefficients are public, and both groups have the same order.
  const holders = [...partials].map(([index, results]) => ({
    coefficient: ed25519.Point.Fn.toBytes(lagrange(ed25519, indices, index, 0)),
    results,
  }));
  return points.map((_, i) =>
    holders
      .map(({ coefficient, results }) => {
        const result = results[i];
        assert(result !== undefined, 'verified results must cover every point');
        return group.multiply(coefficient, result.value);
      })
      .reduce((sum, term) => group.add(sum, term)),
  );
}
