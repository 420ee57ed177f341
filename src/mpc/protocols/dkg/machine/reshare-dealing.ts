/**
 * What a refresh or a reshare deals. The machine of `keygen/` runs it: as many old holders as the
 * old threshold deal their shares to the parties of the new epoch (suites/resharing.ts).
 *
 * | key generation                          | refresh and reshare                           |
 * | --------------------------------------- | --------------------------------------------- |
 * | every party deals and gets a share      | old holders deal, new parties get shares      |
 * | a dealer proves knowledge of its secret | no proof, see below                           |
 * | key id from session id and group key    | key id and group key stay the same            |
 * | a certificate of n statements           | the same, and it names the certificate before |
 *
 * A dealer needs no proof, because its constant commitment must be the product of its old verifying
 * share and its Lagrange coefficient. Old holders without a new share are witnesses: they agree to
 * the change, and may deal.
 * @module
 */
import { BzzzError } from '../../../../base/errors.ts';
import { keyOfLink, openLink } from '../../../certificate/link.ts';
import { wipe } from '../../../keys/sharefile.ts';
import { dkgPeers } from '../../../proposal.ts';
import type { Deal, DkgSecret } from '../../../suites/types.ts';
import type { KeyInfo, KeyShare, ReshareProposal, SignedProposal } from '../../../types.ts';
import { type Dealing, type DealingDeps, inOrder } from './dealing.ts';

/** The epoch whose shares are replaced. */
export interface OldEpoch {
  readonly key: KeyInfo;
  /** Hash of its certificate. */
  readonly hash: Uint8Array;
  /** This party's old share, if it deals. Wiped after it has dealt; otherwise by the caller. */
  readonly share?: KeyShare;
}

const NO_PROOF = new Uint8Array(0);

/** Creates the dealing of a refresh or reshare. The caller has checked the proposal (rules.ts). */
export function reshareDealing(
  { proposal }: SignedProposal<ReshareProposal>,
  old: OldEpoch,
  { clusterId, open, suite }: DealingDeps,
): Dealing {
  const { key } = old;
  const { threshold, parties } = proposal;
  const seats = dkgPeers(proposal);
  const held = new Map(key.parties.map(({ peerId, index }) => [peerId, index]));
  /** Old index of each dealer, by seat. Lagrange coefficients are those of the old indices. */
  const indexAt = new Map(
    seats.flatMap((peer, i) => {
      const index = proposal.dealers.includes(peer) ? held.get(peer) : undefined;
      return index === undefined ? [] : [[i + 1, index] as const];
    }),
  );
  const dealers = [...indexAt.keys()];
  const indices = [...indexAt.values()].sort((a, b) => a - b);
  const deals = new WeakMap<DkgSecret, Deal>();
  const forget = (secret: DkgSecret): void => {
    wipe(...(deals.get(secret)?.subshares.values() ?? []));
    deals.delete(secret);
  };
  const suites = new Map([[suite.name, suite]]);
  return {
    seats,
    receivers: parties.length,
    dealers,
    begin(_seat, random) {
      const { share } = old;
      if (share === undefined) throw new BzzzError('INTERNAL', 'dealing without a share');
      const deal = suite.deal(share, indices, threshold, parties.length, random);
      wipe(share.signingShare);
      const secret: DkgSecret = { secret: 'dkg' };
      deals.set(secret, deal);
      return { secret, round1: { commitments: deal.commitments, proof: NO_PROOF } };
    },
    check(dealer, { commitments, proof }) {
      const index = indexAt.get(dealer);
      if (index === undefined || proof.length > 0) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `${seats[dealer - 1]} deals new shares unasked, or with a needless proof`,
        );
      }
      suite.checkDeal(key, indices, index, threshold, commitments);
    },
    subshares: (secret) => deals.get(secret)?.subshares ?? new Map(),
    finish(seat, secret, _rounds, subshares) {
      const own = secret === undefined ? undefined : deals.get(secret)?.subshares.get(seat);
      const all = new Map(own === undefined ? subshares : [...subshares, [seat, own] as const]);
      if (all.size !== dealers.length) throw new BzzzError('INTERNAL', 'a subshare is missing');
      const share = suite.reshareFinish(seat, all);
      if (secret !== undefined) forget(secret);
      return share;
    },
    outcome: (rounds) =>
      suite.resharePublic(
        key,
        threshold,
        parties.length,
        inOrder(dealers, rounds).map(({ commitments }) => commitments),
      ),
    wipe: forget,
    keyId: () => key.keyId,
    verify(certificate) {
      const link = openLink(certificate, clusterId, { open, suites });
      return { sid: link.sealed.sid, keyInfo: keyOfLink(link, old) };
    },
  };
}
