/**
 * The cluster's membership and the rules for changing it, as pure functions. The membership results
 * from applying the entries of the roster, a signed log in which each entry starts a new epoch. The
 * leader checks a change before proposing it, and every node checks it again when appending the
 * entry.
 *
 * | change | allowed if |
 * | --- | --- |
 * | admit | the peer is not a member, the roster is not full, and the invitation is unused |
 * | remove | the peer is a member and not the last voter |
 * | promote | the peer is a persistent non-voter that has not opted out, and a voter slot is free |
 * | demote | the peer is a voter and not the last one |
 * | harden | the cluster is not hardened yet |
 * | recover | it names at most `maxVoters` persistent members; a leader can never propose it |
 *
 * Only members with the role `persistent` can vote, and a member can opt out of voting when it is
 * admitted. `recover` is a recovery, in which operators replace the voters after a majority of them
 * is lost. A removed peer can be admitted again with a new invitation.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { compareText, equalBytes, taggedHash, toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import type { Change, RecoverChange } from './entry.ts';
import type { Genesis, Policy } from './genesis.ts';
import type { Member } from './types.ts';

export interface Membership {
  readonly members: ReadonlyMap<PeerId, Member>;
  /** Sorted by peer id. */
  readonly voters: readonly PeerId[];
  /** Former members, with the epoch that removed them. */
  readonly removed: ReadonlyMap<PeerId, Epoch>;
  /** The same hosts, as they were before their removal. The most recently removed is last. */
  readonly formerMembers: ReadonlyMap<PeerId, Member>;
  /** Maps the hex id of each used invitation to the peer that it admitted. */
  readonly invitations: ReadonlyMap<string, PeerId>;
  /** Epochs at which an operator replaced the voters, oldest first. */
  readonly recoveries: readonly Epoch[];
  /** The epoch of the entry `harden`, if there is one. */
  readonly hardenedAt?: Epoch | undefined;
  /** See `RosterView.endorsedHosts`. */
  readonly endorsedHosts?: ReadonlySet<PeerId> | undefined;
}

/**
 * A mutable copy for applying a batch of entries. Do not expose it before the batch is complete.
 */
export interface MutableMembership {
  readonly members: Map<PeerId, Member>;
  voters: readonly PeerId[];
  readonly removed: Map<PeerId, Epoch>;
  readonly formerMembers: Map<PeerId, Member>;
  readonly invitations: Map<string, PeerId>;
  recoveries: readonly Epoch[];
  hardenedAt?: Epoch | undefined;
  endorsedHosts?: ReadonlySet<PeerId> | undefined;
}

/** Returns the initial membership, in which the founder is the only member and voter. */
export function membershipOf(genesis: Genesis): Membership {
  const founder: Member = {
    peerId: genesis.founder,
    role: 'persistent',
    voter: true,
    noVoter: false,
    since: 0 as Epoch,
    ...(genesis.founderName === undefined ? {} : { name: genesis.founderName }),
  };
  return {
    members: new Map([[founder.peerId, founder]]),
    voters: [founder.peerId],
    removed: new Map(),
    formerMembers: new Map(),
    invitations: new Map(),
    recoveries: [],
  };
}

export const mutableCopy = (from: Membership): MutableMembership => ({
  members: new Map(from.members),
  voters: from.voters,
  removed: new Map(from.removed),
  formerMembers: new Map(from.formerMembers),
  invitations: new Map(from.invitations),
  recoveries: from.recoveries,
  hardenedAt: from.hardenedAt,
  endorsedHosts: from.endorsedHosts,
});

/**
 * Checks that the voters may approve this change.
 * @throws CONFLICT if it would change nothing; NOT_FOUND if the peer is not a member;
 * INVITATION_USED; REFUSED_BY_POLICY for the last voter, a full roster, a member that cannot vote,
 * or a recovery.
 */
export function checkChange(
  state: Membership,
  policy: Policy,
  change: Change,
  invitationId: Uint8Array | undefined,
): void {
  if (change.kind === 'recover') {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      'a recovery cannot be proposed as a normal membership change',
      {
        hint: 'run `bzzz roster recover --voters HOST,...` on each remaining host',
      },
    );
  }
  if (change.kind === 'harden') {
    if (state.hardenedAt === undefined) return;
    throw new BzzzError('CONFLICT', 'the cluster is already hardened', {
      hint: 'no action is needed',
    });
  }
  const member = state.members.get(change.peer);
  if (change.kind === 'admit') {
    checkAdmit(state, policy, change.peer, invitationId);
  } else if (member === undefined) {
    throw notMember(state, change.peer);
  } else if (change.kind === 'promote') {
    checkPromote(state, policy, member);
  } else if (change.kind === 'demote' && !member.voter) {
    throw new BzzzError('CONFLICT', `${change.peer} is not a voter`, { hint: NOTHING_TO_DO });
  } else if (member.voter && state.voters.length === 1) {
    throw lastVoter(change);
  }
}

/**
 * Checks that the members named in a recovery can be voters. Operators choose these members
 * explicitly, so it does not matter if a member has opted out of voting.
 * @throws NOT_FOUND for a non-member; REFUSED_BY_POLICY if a named member is not persistent or too
 * many are named.
 */
export function checkRecover(state: Membership, policy: Policy, change: RecoverChange): void {
  for (const peer of change.voters) {
    const member = state.members.get(peer);
    if (member === undefined) throw notMember(state, peer);
    if (member.role !== 'persistent') {
      throw new BzzzError(
        'REFUSED_BY_POLICY',
        `${peer} cannot be a voter because its role is ${member.role}`,
        {
          hint: 'specify only hosts with the persistent role',
        },
      );
    }
  }
  if (change.voters.length > policy.maxVoters) {
    throw new BzzzError('REFUSED_BY_POLICY', `too many voters: ${change.voters.length}`, {
      why: `the cluster can have at most ${policy.maxVoters} voters`,
      hint: 'specify fewer voters, preferably an odd number',
    });
  }
}

/** The invitation ID that marks an admission as a placeholder (exclusions.ts). */
export const placeholderId = (peer: PeerId): Uint8Array =>
  taggedHash('bzzz/roster-placeholder/1', peer).slice(0, 16);

/** Applies a change. {@link checkChange} or {@link checkRecover} must have accepted it. */
export function applyChange(
  membership: MutableMembership,
  epoch: Epoch,
  change: Change,
  invitationId: Uint8Array | undefined,
): void {
  if (change.kind === 'recover') {
    applyRecover(membership, epoch, change);
    return;
  }
  if (change.kind === 'harden') {
    membership.hardenedAt = epoch;
    endorse(membership, [...membership.members.values()]);
    return;
  }
  const { peer } = change;
  if (change.kind === 'admit') {
    const { role, noVoter, name } = change;
    const isPlaceholder = invitationId && equalBytes(invitationId, placeholderId(peer));
    const member: Member = {
      peerId: peer,
      role,
      voter: false,
      noVoter,
      since: epoch,
      ...(isPlaceholder ? { isPlaceholder } : {}),
    };
    membership.members.set(peer, name === undefined ? member : { ...member, name });
    if (membership.hardenedAt !== undefined) endorse(membership, [member]);
    membership.removed.delete(peer);
    membership.formerMembers.delete(peer);
    if (invitationId !== undefined) membership.invitations.set(toHex(invitationId), peer);
  } else if (change.kind === 'remove') {
    const member = membership.members.get(peer);
    if (member !== undefined) membership.formerMembers.set(peer, member);
    membership.members.delete(peer);
    membership.removed.set(peer, epoch);
    membership.voters = membership.voters.filter((voter) => voter !== peer);
  } else {
    const voter = change.kind === 'promote';
    const member = membership.members.get(peer);
    if (member !== undefined) {
      const { wasLeftOut: _, ...rest } = member;
      membership.members.set(peer, { ...rest, voter, wasDemoted: !voter });
    }
    const others = membership.voters.filter((other) => other !== peer);
    membership.voters = voter ? [...others, peer].sort(compareText) : others;
  }
}

/** An observer holds no shares, and may be the placeholder for a host that a rollback has excluded. */
function endorse(membership: MutableMembership, hosts: readonly Member[]): void {
  const peers = hosts.flatMap(({ peerId, role }) => (role === 'observer' ? [] : peerId));
  membership.endorsedHosts = new Set([...(membership.endorsedHosts ?? []), ...peers]);
}

/**
 * Voters that the recovery does not name become ordinary members. In a hardened cluster, only the
 * named hosts remain endorsers, or lost hosts could block every later change.
 */
function applyRecover(membership: MutableMembership, epoch: Epoch, change: RecoverChange): void {
  for (const [peer, member] of membership.members) {
    const voter = change.voters.includes(peer);
    const next = member.voter === voter ? member : { ...member, voter, wasDemoted: false };
    membership.members.set(
      peer,
      membership.hardenedAt === undefined ? next : { ...next, wasLeftOut: !voter },
    );
  }
  membership.voters = [...change.voters];
  membership.recoveries = [...membership.recoveries, epoch];
}

function notMember(state: Membership, peer: PeerId): BzzzError {
  const epoch = state.removed.get(peer);
  const why =
    epoch === undefined
      ? 'the host never joined the cluster'
      : `the host was removed in roster epoch ${epoch}`;
  return new BzzzError('NOT_FOUND', `${peer} is not a member of the cluster`, {
    why,
    hint: 'run `bzzz roster` to list the cluster members',
  });
}

const NOTHING_TO_DO = 'run `bzzz roster` to see the current membership';

function checkAdmit(
  state: Membership,
  policy: Policy,
  peer: PeerId,
  invitationId: Uint8Array | undefined,
): void {
  const usedBy = invitationId && state.invitations.get(toHex(invitationId));
  if (usedBy !== undefined) {
    throw new BzzzError('INVITATION_USED', 'the invitation has already been used', {
      why: `it was used by ${usedBy}`,
    });
  }
  if (state.members.has(peer)) {
    throw new BzzzError('CONFLICT', `${peer} is already a member of the cluster`, {
      hint: NOTHING_TO_DO,
    });
  }
  if (state.members.size >= policy.maxMembers) {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `the cluster has reached its limit of ${policy.maxMembers} members`,
      {
        hint: 'remove an unused host with `bzzz roster remove HOST`',
      },
    );
  }
}

function checkPromote(state: Membership, policy: Policy, member: Member): void {
  const refuse = (message: string, hint: string): never => {
    throw new BzzzError('REFUSED_BY_POLICY', message, { hint });
  };
  if (member.voter) {
    throw new BzzzError('CONFLICT', `${member.peerId} is already a voter`, { hint: NOTHING_TO_DO });
  }
  if (member.role !== 'persistent') {
    refuse(
      `${member.peerId} cannot be a voter because its role is ${member.role}`,
      'promote a host with the persistent role',
    );
  }
  if (member.noVoter) {
    refuse(`${member.peerId} was invited with --no-voter`, 'promote a different host');
  }
  if (state.voters.length >= policy.maxVoters) {
    refuse(
      `the cluster has reached its limit of ${policy.maxVoters} voters`,
      'demote another voter first',
    );
  }
}

function lastVoter(change: Extract<Change, { kind: 'remove' | 'demote' }>): BzzzError {
  const verb = change.kind === 'demote' ? 'demoted' : 'removed';
  return new BzzzError('REFUSED_BY_POLICY', `${change.peer} cannot be ${verb}`, {
    why: 'it is the only voter, and a voter is required to add or remove hosts',
    hint: 'first promote another host with `bzzz roster promote HOST`; if this voter prevents that, run `bzzz roster recover --voters HOST,HOST` on the other hosts',
  });
}
