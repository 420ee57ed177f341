/**
 * Plans a refresh or reshare, which replaces a key's shares and starts its next epoch. The plan
 * says which holders of the old shares deal the new ones, which take part without getting a new
 * share (the witnesses), and which are left out. The proposer runs this before signing the
 * proposal, and the other participants validate the plan with `checkReshare`.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { compareText } from '../../../../base/bytes.ts';
import { BzzzError } from '../../../../base/errors.ts';
import { nextRequesters } from '../../../key-config.ts';
import { tooFewHolders } from '../../../request-errors.ts';
import type { KeyInfo, Party, ReshareProposal } from '../../../types.ts';

/** The fields of a reshare proposal that assign the roles. */
export type ResharePlan = Pick<
  ReshareProposal,
  'threshold' | 'parties' | 'dealers' | 'witnesses' | 'removed' | 'requesters'
>;

/**
 * Plans a key's next epoch.
 * @param target the threshold and parties of the new epoch.
 * @param present reports whether a holder can take part now.
 * @param rank returns the holders that may deal, best first.
 * @throws INSUFFICIENT_PARTIES if too few holders can deal; INVALID_THRESHOLD.
 */
export function planReshare(
  key: KeyInfo,
  target: { readonly threshold: number; readonly parties: readonly Party[] },
  present: (peer: PeerId) => boolean,
  rank: (holders: readonly PeerId[]) => readonly PeerId[] = (holders) => holders,
  isMember: (peer: PeerId) => boolean = () => true,
): ResharePlan {
  const { threshold, parties } = target;
  if (!Number.isInteger(threshold) || threshold < 2 || threshold > parties.length) {
    throw new BzzzError(
      'INVALID_THRESHOLD',
      `invalid threshold ${threshold} for a key with ${parties.length} holders`,
    );
  }
  const next = new Set(parties.map(({ peerId }) => peerId));
  const holders = key.parties.map(({ peerId }) => peerId).sort(compareText);
  const leaving = holders.filter((peer) => !next.has(peer));
  const witnesses = leaving.filter(present);
  const removed = leaving.filter((peer) => !present(peer));
  const eligible = rank(holders.filter(present));
  if (eligible.length < key.threshold) {
    throw tooFewHolders(
      `only ${eligible.length} of ${key.threshold} required holders are available`,
      {
        why: `refreshing or resharing key ${key.name} requires ${key.threshold} of its current holders`,
        need: key.threshold,
        have: eligible.length,
        missing: holders.filter((peer) => !eligible.includes(peer)),
        isMember,
      },
    );
  }
  const dealers = eligible.slice(0, key.threshold).sort(compareText);
  const requesters = nextRequesters(key, parties);
  return { threshold, parties, dealers, witnesses, removed, requesters };
}
