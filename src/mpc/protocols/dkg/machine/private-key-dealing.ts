/**
 * The {@link Dealing} (the DKG state machine's strategy) that imports a private key: Feldman's
 * verifiable secret sharing, with the proposer as the only dealer. The constant term of its
 * polynomial is the private key, so the first commitment is the public key. The phases are those of
 * a key generation, and the other participants have nothing to send in rounds 1 and 2.
 *
 * The dealer signs its commitments and the session id with the private key. Valid subshares alone
 * prove nothing: with fewer honest holders than the threshold, a dealer could produce them for any
 * public key. The proof of an ordinary round 1 would not do either, because it can be replayed.
 * @module
 */
import type { SessionId } from '../../../../base/brands.ts';
import { taggedHash } from '../../../../base/bytes.ts';
import { encode } from '../../../../base/codec.ts';
import { assert, BzzzError } from '../../../../base/errors.ts';
import type { Secret } from '../../../../threshold/secret.ts';
import type { DkgPublic } from '../../../../threshold/types.ts';
import type { KeygenProposal, SignedProposal } from '../../../types.ts';
import { type Dealing, type DealingDeps, inOrder, keygenDealing } from './dealing.ts';

/** The message that the dealer signs with the private key. */
export const possessionDigest = (sid: SessionId, commitments: readonly Uint8Array[]): Uint8Array =>
  taggedHash('bzzz/keygen/possession/1', encode([sid, commitments]));

/**
 * @param scalar the private key, if this participant is the dealer. `begin` wipes it. If `begin` is
 * never called, the caller must wipe it.
 */
export function privateKeyDealing(
  signed: SignedProposal<KeygenProposal>,
  deps: DealingDeps,
  scalar?: Secret,
): Dealing {
  const { sid, proposal } = signed;
  const { parties, proposer, threshold } = proposal;
  const { suite } = deps;
  const dealers = parties.flatMap(({ peerId, index }) => (peerId === proposer ? index : []));
  let dealt: ReadonlyMap<number, Secret> = new Map();
  /** @throws BAD_MESSAGE for an invalid point. */
  const outcomeOf = (commitments: readonly Uint8Array[]): DkgPublic => {
    const [groupKey = new Uint8Array()] = commitments;
    return suite.resharePublic({ groupKey }, threshold, parties.length, [commitments]);
  };
  const wipe = (): void => {
    for (const subshare of dealt.values()) subshare.wipe();
  };
  return {
    ...keygenDealing(signed, deps),
    dealers,
    // The round stops a dealer from choosing the key, which is the purpose of an import.
    commitsFirst: false,
    isImport: true,
    begin(index, random) {
      assert(scalar !== undefined, 'the dealer must have the private key');
      using signingShare = scalar;
      // A private key is the only share of a 1-of-1 key, so importing it is a reshare.
      const whole = { index, signingShare };
      const { commitments, subshares } = suite.deal(
        whole,
        [index],
        threshold,
        parties.length,
        random,
      );
      dealt = subshares;
      const proof = suite.proveShare(whole, possessionDigest(sid, commitments), random);
      return { secret: { secret: 'dkg' }, round1: { commitments, proof } };
    },
    check(dealer, { commitments, proof }) {
      const isValid =
        dealers.includes(dealer) &&
        commitments.length === threshold &&
        suite.verifyShareProof(
          outcomeOf(commitments).groupKey,
          possessionDigest(sid, commitments),
          proof,
        );
      if (isValid) return;
      throw new BzzzError('BAD_MESSAGE', 'the dealer has not proved that it has the private key');
    },
    subshares: () => dealt,
    finish(index, _secret, _rounds, received) {
      const [subshare = dealt.get(index)] = received.values();
      assert(subshare !== undefined, 'every holder must have a subshare');
      const signingShare = subshare.copy();
      wipe();
      return { index, signingShare };
    },
    outcome: (rounds) => outcomeOf(inOrder(dealers, rounds)[0]?.commitments ?? []),
    wipe,
  };
}
