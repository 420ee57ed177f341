/**
 * The arithmetic of FROST signing (RFC 9591 §5) for all suites. Shares and nonces stay in byte
 * arrays (scalar-field.ts), and every `bigint` is public. The noble-curves library's `signShare` and
 * `aggregate` are not used, because they compute on BigInts and spend most of their time
 * revalidating points. Its `verifyShare` is used to identify the sender of a bad share. The code is
 * tested against the vectors of the RFC and the Zcash Foundation.
 *
 * Nonces stay in a private WeakMap, and are removed from it before they are used, so that none can
 * be used twice (invariant N2 in docs/internals/invariants.md).
 * @module
 */
import type { FROST, FROSTPoint, FrostPublic } from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { memoize } from '../../base/memoize.ts';
import type { Random } from '../../base/ports.ts';
import { checkElement, decodeScalar } from '../groups/group.ts';
import { isNonzeroScalar, isZero, type Scalar, ScalarArena } from '../groups/scalar-field.ts';
import { lagrange } from '../groups/scalars.ts';
import { reveal } from '../secret.ts';
import type {
  Aggregate,
  FrostSuite,
  KeyShare,
  Message,
  NonceCommitment,
  SigningKey,
  SigningNonces,
} from '../types.ts';
import { type Ciphersuite, internal } from './ciphersuite.ts';
import { challengeOfAny, verifyAny, verifyHashedShare } from './hashed.ts';
import { packageValues } from './package-values.ts';

type Signing = Pick<
  FrostSuite,
  | 'streaming'
  | 'commit'
  | 'checkCommitment'
  | 'wipeNonces'
  | 'signShare'
  | 'verifyShare'
  | 'aggregate'
>;

/** A nonce pair. Both encoded scalars are secret and are wiped after use. */
interface Pair {
  readonly hiding: Scalar;
  readonly binding: Scalar;
  readonly commitment: NonceCommitment;
}

/** Implements the signing functions of {@link FrostSuite}. */
export function signing<P extends FROSTPoint<P>>(parts: Ciphersuite<P>): Signing {
  const { group, frost } = parts;
  const { Identifier } = frost;
  const { scalars, multiplyBase } = group;
  const { Fn } = group.Point;
  const nonceTable = new WeakMap<SigningNonces, Pair>();
  const packages = new WeakMap<SigningKey, FrostPublic>();
  const { valuesOf, groupCommitmentOf } = packageValues(group, challengeOfAny(parts));
  const verify = verifyAny(parts, group.pointBytes);
  const publicOf = (key: SigningKey): FrostPublic => {
    const known = packages.get(key) ?? publicPackage(frost, key);
    packages.set(key, known);
    return known;
  };
  /** Removes a pair so that it cannot be used again. */
  const take = (handle: SigningNonces): Pair | undefined => {
    const pair = nonceTable.get(handle);
    nonceTable.delete(handle);
    return pair;
  };
  const wipePair = (pair: Pair): void => {
    pair.hiding.fill(0);
    pair.binding.fill(0);
  };
  const scalarOf = ({ signingShare }: KeyShare): Scalar => {
    const scalar = reveal(signingShare);
    assert(isNonzeroScalar(scalars, scalar), 'scalar must be nonzero and in range');
    return scalar;
  };
  /** nonce_generate (RFC 9591 §4.1). Hashing in the share protects against a weak random source. */
  const generateNonce = (share: Scalar, random: Random): Scalar => {
    using arena = new ScalarArena(scalars);
    const seed = arena.own(Buffer.concat([random.bytes(32), share]));
    const nonce = scalars.reduce(arena.own(group.wideHash(`${group.context}nonce`, seed)));
    // Zero occurs with probability 2^-252 and has no valid commitment.
    return isZero(nonce) ? generateNonce(share, random) : nonce;
  };
  const verifyShare: FrostSuite['verifyShare'] = (key, commitments, message, index, share) => {
    if (decodeScalar(group, share) === undefined) return false;
    if (!(message instanceof Uint8Array)) {
      const values = valuesOf(key, commitments, message);
      return verifyHashedShare(parts, key, commitments, values, index, share);
    }
    const list = commitments.map((entry) => ({
      identifier: Identifier.fromNumber(entry.index),
      hiding: new Uint8Array(entry.hiding),
      binding: new Uint8Array(entry.binding),
    }));
    const id = Identifier.fromNumber(index);
    return internal(() => frost.verifyShare(publicOf(key), list, message, id, share));
  };
  /**
   * Computes a signature share (RFC 9591 §5.2). For BIP 340, terms are negated so that R and the
   * group key have even y.
   */
  const respond = (
    key: SigningKey,
    share: KeyShare,
    pair: Pair,
    commitments: readonly NonceCommitment[],
    message: Message,
  ): Uint8Array => {
    const { index } = share;
    const own = commitments.find((entry) => entry.index === index);
    const { commitment } = pair;
    const exact =
      own !== undefined &&
      equalBytes(own.hiding, commitment.hiding) &&
      equalBytes(own.binding, commitment.binding);
    assert(exact, "commitment must match this signer's nonces");
    using arena = new ScalarArena(scalars);
    const nonceFor = memoize(
      (factor: bigint): Scalar =>
        arena.add(pair.hiding, arena.mul(pair.binding, Fn.toBytes(factor))),
    );
    const term = (factor: bigint): Uint8Array => multiplyBase(nonceFor(factor));
    const values = valuesOf(key, commitments, message, { index, term });
    const { groupCommitment, bindingFactors, challenge } = values;
    const indices = commitments.map((entry) => entry.index);
    const weight = Fn.mul(lagrange(group, indices, index, 0), challenge);
    const factor = bindingFactors.get(index);
    assert(factor !== undefined, 'every signer must have a binding factor');
    const signedWeight = group.isNormal(key.groupKey) ? weight : Fn.neg(weight);
    const weighted = arena.mul(scalarOf(share), Fn.toBytes(signedWeight));
    return group.isNormal(groupCommitment)
      ? scalars.add(weighted, nonceFor(factor))
      : scalars.sub(weighted, nonceFor(factor));
  };

  const { hashed } = parts;
  return {
    ...(hashed === undefined
      ? {}
      : {
          streaming: {
            h4: hashed.h4,
            challenge: hashed.challenge,
            groupCommitment: groupCommitmentOf,
          },
        }),
    commit: (share, random) =>
      internal(() => {
        const secret = scalarOf(share);
        const [hiding, binding] = [generateNonce(secret, random), generateNonce(secret, random)];
        const points = { hiding: multiplyBase(hiding), binding: multiplyBase(binding) };
        const commitment = { index: share.index, ...points };
        const handle: SigningNonces = Object.freeze({ secret: 'nonces' });
        nonceTable.set(handle, { hiding, binding, commitment });
        return { nonces: handle, commitment };
      }),
    checkCommitment({ hiding, binding }) {
      checkElement(group, 'hiding commitment', hiding);
      checkElement(group, 'binding commitment', binding);
    },
    wipeNonces(handle) {
      const pair = take(handle);
      if (pair !== undefined) wipePair(pair);
    },
    signShare(key, share, handle, commitments, message) {
      const pair = take(handle);
      if (pair === undefined) throw new BzzzError('INTERNAL', 'the nonces have already been used');
      try {
        return internal(() => respond(key, share, pair, commitments, message));
      } finally {
        wipePair(pair);
      }
    },
    verifyShare,
    aggregate(key, commitments, message, shares): Aggregate {
      const indices = commitments.map(({ index }) => index);
      assert(
        shares.size === indices.length && indices.every((index) => shares.has(index)),
        'every commitment must have exactly one signature share',
      );
      const decoded = [...shares.values()].map((share) => decodeScalar(group, share));
      if (!decoded.includes(undefined)) {
        const sum = decoded.reduce<bigint>((z, share) => Fn.add(z, share ?? 0n), Fn.ZERO);
        const { groupCommitment } = valuesOf(key, commitments, message);
        const signature = parts.encodeSignature(groupCommitment, Fn.toBytes(sum));
        if (verify(key.groupKey, message, signature)) return { ok: true, signature };
      }
      const culprits = [...shares]
        .filter(([index, share]) => !verifyShare(key, commitments, message, index, share))
        .map(([index]) => index);
      return { ok: false, culprits: culprits.sort((a, b) => a - b) };
    },
  };
}

function publicPackage({ Identifier }: FROST, key: SigningKey): FrostPublic {
  return {
    signers: { min: key.threshold, max: key.parties.length },
    commitments: key.commitments.map((c) => new Uint8Array(c)),
    verifyingShares: Object.fromEntries(
      key.verifyingShares.map((share, i) => [Identifier.fromNumber(i + 1), new Uint8Array(share)]),
    ),
  };
}
