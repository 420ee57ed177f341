/**
 * Plans a refresh or reshare: which old holders deal, which ones agree without a new share, and
 * which are left out. The proposer calls it before it signs the proposal; the other parties check
 * the result with rules.ts.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { compareText } from '../../../../base/bytes.ts';
import { BzzzError } from '../../../../base/errors.ts';
import { tooFewHolders } from '../../../request-errors.ts';
import type { KeyInfo, Party, ReshareProposal } from '../../../types.ts';
import { nextRequesters } from './reshare-rules.ts';

/** The part of a reshare proposal that says who takes part, and how. */
export type ResharePlan = Pick<
  ReshareProposal,
  'threshold' | 'parties' | 'dealers' | 'witnesses' | 'removed' | 'requesters'
>;

/**
 * Plans the next epoch of a key.
 * @param wish threshold and parties of the new epoch.
 * @param present whether a holder can take part now.
 * @param unfit holders that must not deal, because they broke the protocol in an earlier attempt.
 * @throws INSUFFICIENT_PARTIES when too few can deal; INVALID_THRESHOLD.
 */
export function planReshare(
  key: KeyInfo,
  wish: { readonly threshold: number; readonly parties: readonly Party[] },
  present: (peer: PeerId) => boolean,
  unfit: ReadonlySet<PeerId> = new Set(),
  isMember: (peer: PeerId) => boolean = () => true,
): ResharePlan {
  const { threshold, parties } = wish;
  if (!Number.isInteger(threshold) || threshold < 2 || threshold > parties.length) {
    throw new BzzzError('INVALID_THRESHOLD', `threshold ${threshold} of ${parties.length} parties`);
  }
  const next = new Set(parties.map(({ peerId }) => peerId));
  const holders = key.parties.map(({ peerId }) => peerId).sort(compareText);
  const leaving = holders.filter((peer) => !next.has(peer));
  const witnesses = leaving.filter(present);
  const removed = leaving.filter((peer) => !present(peer));
  const able = holders.filter((peer) => present(peer) && !unfit.has(peer));
  if (able.length < key.threshold) {
    throw tooFewHolders(`${able.length} of ${key.threshold} can deal`, {
      why: `a change of key ${key.name} takes ${key.threshold} of its holders`,
      need: key.threshold,
      have: able.length,
      missing: holders.filter((peer) => !able.includes(peer)),
      isMember,
    });
  }
  const dealers = able.slice(0, key.threshold);
  const requesters = nextRequesters(key, parties);
  return { threshold, parties, dealers, witnesses, removed, requesters };
}
