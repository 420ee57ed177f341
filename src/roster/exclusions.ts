/**
 * The hosts that a roster rollback (rollback.ts) excludes, as pure functions. They count as removed
 * on this host at once. The new voters then record them with ordinary entries, which every release
 * can read:
 *
 * | host                              | entries                                   |
 * | --------------------------------- | ----------------------------------------- |
 * | named in `--without`              | a removal                                 |
 * | admitted only by an undone entry  | a placeholder admission, then a removal   |
 *
 * Hosts reject keys and records that name a host which their roster has never listed. The
 * placeholder keeps those valid for all hosts, including future ones, and grants no access.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import type { Change } from './entry.ts';
import { type Membership, placeholderId } from './membership.ts';
import type { Member } from './types.ts';

export interface Exclusions {
  /** The last epoch that the rollback kept. */
  readonly epoch: Epoch;
  /** The voters of the recovery that must follow `epoch`. Distinct and sorted. */
  readonly voters: readonly PeerId[];
  /** The members of that epoch that the operator excluded. Distinct and sorted. */
  readonly without: readonly PeerId[];
  /** The hosts that only the undone entries admitted. */
  readonly dropped: readonly Pick<Member, 'peerId' | 'name'>[];
}

/** The members that wait for their removal. A later admission is not affected. */
export const blockedMembers = ({ members }: Membership, by?: Exclusions): readonly Member[] =>
  [...members.values()].filter(
    ({ peerId, since, isPlaceholder }) =>
      isPlaceholder || (by !== undefined && since <= by.epoch && by.without.includes(peerId)),
  );

const unlistedHosts = ({ members, removed }: Membership, by?: Exclusions): readonly Member[] =>
  by?.dropped
    .filter(({ peerId }) => !members.has(peerId) && !removed.has(peerId))
    .map((host) => ({ ...host, role: 'observer', voter: false, noVoter: true, since: by.epoch })) ??
  [];

/**
 * Returns the members and former members, with the excluded hosts among the latter. A kept member
 * may belong to the faulty voter, or still follow its roster. Unless it was named as a voter, it is
 * marked `noVoter`, so that this host never promotes it automatically. An operator still can.
 */
export function applyExclusions(
  membership: Membership,
  by: Exclusions | undefined,
): Pick<Membership, 'members' | 'formerMembers'> {
  const excluded = [...unlistedHosts(membership, by), ...blockedMembers(membership, by)];
  if (excluded.length === 0 && by === undefined) return membership;
  const members = new Map(membership.members);
  const formerMembers = new Map(membership.formerMembers);
  for (const [peer, member] of members) {
    const isUnnamed = by !== undefined && member.since <= by.epoch && !by.voters.includes(peer);
    if (isUnnamed) members.set(peer, { ...member, noVoter: true });
  }
  for (const host of excluded) {
    members.delete(host.peerId);
    formerMembers.set(host.peerId, host);
  }
  return { members, formerMembers };
}

/**
 * Returns the next change from the table above, or undefined if the roster has them all.
 * @param postponed the peers to pass over.
 */
export function nextExclusion(
  membership: Membership,
  by: Exclusions | undefined,
  postponed: ReadonlySet<PeerId> = new Set(),
): { readonly change: Change; readonly invitationId?: Uint8Array } | undefined {
  const blocked = blockedMembers(membership, by).find(({ peerId }) => !postponed.has(peerId));
  if (blocked !== undefined)
    return { change: { kind: 'remove', peer: blocked.peerId, reason: 'removed' } };
  // A faulty voter may have used a placeholder's ID. That host is excluded without an entry.
  const unlisted = unlistedHosts(membership, by).find(
    ({ peerId }) =>
      !postponed.has(peerId) && !membership.invitations.has(toHex(placeholderId(peerId))),
  );
  if (unlisted === undefined) return undefined;
  const { peerId: peer, role, noVoter, name } = unlisted;
  return {
    change: { kind: 'admit', peer, role, noVoter, ...(name === undefined ? {} : { name }) },
    invitationId: placeholderId(peer),
  };
}
