/**
 * The {@link Dealing} (the DKG state machine's strategy) for proactive refresh and resharing. Both
 * replace a key's shares and start its next epoch. A threshold of the old share holders each deal
 * their existing share to the parties of the new epoch. Every participant then signs a statement of
 * the outcome, and all statements together form the epoch's certificate.
 * src/threshold/sharing/resharing.ts has the arithmetic.
 *
 * | key generation                           | refresh and reshare                       |
 * | ---------------------------------------- | ----------------------------------------- |
 * | every party deals and gets a share       | old holders deal, new parties get shares  |
 * | a dealer proves knowledge of its secret  | no proof is needed                        |
 * | key id derives from session id and key   | key id and group key are unchanged        |
 * | the certificate has n statements         | it also links to the previous certificate |
 *
 * No proof is needed because a dealer's constant commitment must equal its old verifying share
 * times its Lagrange coefficient. Old holders that get no new share can still take part: they sign
 * the statement and may deal.
 * @module
 */
import { BzzzError } from '../../../../base/errors.ts';
import type { Deal, DkgSecret, KeyShare } from '../../../../threshold/types.ts';
import { keyOfLink, openLink } from '../../../certificate/link.ts';
import { dkgPeers } from '../../../proposal.ts';
import type { KeyInfo, ReshareProposal, SignedProposal } from '../../../types.ts';
import { type Dealing, type DealingDeps, inOrder } from './dealing.ts';

/** The key in the epoch whose shares are being replaced. */
export interface OldEpoch {
  readonly key: KeyInfo;
  /** Hash of that epoch's certificate. */
  readonly hash: Uint8Array;
  /**
   * This participant's old share, if it is a dealer. `begin` wipes the share. If `begin` is never
   * called, the caller must wipe it.
   */
  readonly share?: KeyShare;
}

const NO_PROOF = new Uint8Array(0);

/** The caller must have validated the proposal with `checkReshare`. */
export function reshareDealing(
  { proposal }: SignedProposal<ReshareProposal>,
  old: OldEpoch,
  { clusterId, open, suite }: DealingDeps,
): Dealing {
  const { key } = old;
  const { threshold, parties } = proposal;
  const participants = dkgPeers(proposal);
  const held = new Map(key.parties.map(({ peerId, index }) => [peerId, index]));
  /**
   * Maps each dealer's index in this session to its old index, which the Lagrange coefficients use.
   */
  const indexAt = new Map(
    participants.flatMap((peer, i) => {
      const index = proposal.dealers.includes(peer) ? held.get(peer) : undefined;
      return index === undefined ? [] : [[i + 1, index] as const];
    }),
  );
  const dealers = [...indexAt.keys()];
  const indices = [...indexAt.values()].sort((a, b) => a - b);
  const deals = new WeakMap<DkgSecret, Deal>();
  const wipeDeal = (secret: DkgSecret): void => {
    for (const subshare of deals.get(secret)?.subshares.values() ?? []) subshare.wipe();
    deals.delete(secret);
  };
  const suites = new Map([[suite.name, suite]]);
  return {
    participants,
    receivers: parties.length,
    dealers,
    begin(_participant, random) {
      const { share } = old;
      if (share === undefined)
        throw new BzzzError('INTERNAL', 'cannot deal new shares without an existing share');
      const deal = suite.deal(share, indices, threshold, parties.length, random);
      share.signingShare.wipe();
      const secret: DkgSecret = { secret: 'dkg' };
      deals.set(secret, deal);
      return { secret, round1: { commitments: deal.commitments, proof: NO_PROOF } };
    },
    check(dealer, { commitments, proof }) {
      const index = indexAt.get(dealer);
      if (index === undefined || proof.length > 0) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `${participants[dealer - 1]} is not a dealer or sent an unexpected proof`,
        );
      }
      suite.checkDeal(key, indices, index, threshold, commitments);
    },
    subshares: (secret) => deals.get(secret)?.subshares ?? new Map(),
    finish(participant, secret, _rounds, subshares) {
      const own = secret === undefined ? undefined : deals.get(secret)?.subshares.get(participant);
      const all = new Map(
        own === undefined ? subshares : [...subshares, [participant, own] as const],
      );
      if (all.size !== dealers.length) throw new BzzzError('INTERNAL', 'a subshare is missing');
      const share = suite.reshareFinish(participant, all);
      if (secret !== undefined) wipeDeal(secret);
      return share;
    },
    outcome: (rounds) =>
      suite.resharePublic(
        key,
        threshold,
        parties.length,
        inOrder(dealers, rounds).map(({ commitments }) => commitments),
      ),
    wipe: wipeDeal,
    keyId: () => key.keyId,
    verify(certificate) {
      const link = openLink(certificate, clusterId, { open, suites });
      return { sid: link.signed.sid, keyInfo: keyOfLink(link, old) };
    },
  };
}
