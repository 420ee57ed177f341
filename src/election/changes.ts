/**
 * Two checks on a roster change: whether it would leave the cluster without a quorum, and whether
 * it has already been applied.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Chain } from '../roster/chain.ts';
import { type Change, majority } from '../roster/entry.ts';

/**
 * Returns an error if removing or demoting a voter would leave no connected majority. The roster
 * could not be changed again after that.
 * @param missing the voters that are not connected.
 */
export function quorumLossError(
  voters: readonly PeerId[],
  change: Change,
  missing: readonly PeerId[],
): BzzzError | undefined {
  const removesVoter = change.kind === 'remove' || change.kind === 'demote';
  if (!removesVoter || !voters.includes(change.peer)) return undefined;
  const remaining = voters.filter((voter) => voter !== change.peer);
  const disconnected = remaining.filter((voter) => missing.includes(voter));
  const [first] = disconnected;
  if (first === undefined || remaining.length - disconnected.length >= majority(remaining.length))
    return undefined;
  return new BzzzError('REFUSED_BY_POLICY', `without ${change.peer} the roster has no majority`, {
    why: `voters that are away: ${disconnected.join(', ')}`,
    hint: `start them, or take the vote from one first: \`bzzz roster demote ${first}\``,
  });
}

/** Returns the epoch of the entry that applied this change, or undefined if it is not in effect. */
export function epochOfChange({ view, links }: Chain, change: Change): Epoch | undefined {
  if (change.kind === 'recover') return undefined;
  const member = view.members.get(change.peer);
  const isApplied = {
    admit: () => member !== undefined && change.kind === 'admit' && member.role === change.role,
    remove: () => member === undefined,
    promote: () => member?.voter === true,
    demote: () => member?.voter === false,
  };
  if (!isApplied[change.kind]()) return undefined;
  const link = links.findLast(({ entry: { body } }) => {
    if (body.change.kind === 'recover') return false;
    return body.change.kind === change.kind && body.change.peer === change.peer;
  });
  return link?.entry.body.epoch;
}
