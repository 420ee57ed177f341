/**
 * Decides whether a host endorses a change of the roster (endorsement.ts). Pure. It relies only on
 * what the host knows itself, because the one that asks may be compromised.
 *
 * | change          | a host endorses it if                                                       |
 * | --------------- | --------------------------------------------------------------------------- |
 * | harden          | its operator has approved it                                                |
 * | admit           | the peer signed the request, and the host invited it or its operator agreed |
 * |                 | to that peer, or to its invitation (see {@link hostsLeft})                  |
 * | remove          | its operator has approved it, or its own rollback excludes the peer         |
 * | promote, demote | its operator has approved it, or it would plan that change as the leader    |
 * | a placeholder   | its own rollback has dropped that peer (exclusions.ts)                      |
 *
 * An admission also needs genuine trust anchors: see {@link hasGenuineAnchors}.
 * An admission restricts the approvals of other new hosts: see {@link approvalOfJoin}.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { equalBytes, toHex } from '../base/bytes.ts';
import { encode } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { type Chain, hasEntry } from './chain.ts';
import type { Proposal } from './endorsement.ts';
import type { Change } from './entry.ts';
import { blockedMembers } from './exclusions.ts';
import { lastHandover } from './handovers.ts';
import type { TokenStatus } from './invitation-wire.ts';
import { decideJoin } from './join-rules.ts';
import type { JoinRequest } from './join-wire.ts';
import { placeholderId } from './membership.ts';
import { seriesOf } from './tickets.ts';
import type { Role } from './types.ts';

/** What an operator can approve. The peer's join request supplies the rest of an admission. */
export type Subject =
  | { readonly kind: 'harden' }
  | { readonly kind: 'admit' | 'remove' | 'promote' | 'demote'; readonly peer: PeerId };

/** An operator's approval, which is stored on that operator's host. */
export interface Approval {
  readonly subject: Subject;
  /** The newest entry at the time of the approval. */
  readonly epoch: Epoch;
  readonly head: Uint8Array;
  /** Unix time in ms. */
  readonly expiresAt: number;
  /** The caller that approved, such as `login ada`. */
  readonly by?: string;
  /** The request to join that this host had received at the time. No other one is approved. */
  readonly applicant?: JoinTerms;
  /** The role that the operator named. */
  readonly role?: Role;
}

/** The name and role with which a host asks to join. */
export interface JoinTerms {
  readonly name?: string;
  readonly role: Role;
}

/**
 * An operator's approval of another host's invitation. The inviter can sign any number of tickets
 * with any role and expiry, so the approval has its own limits for all three.
 */
export interface InvitationApproval extends Pick<Approval, 'epoch' | 'head' | 'expiresAt'> {
  /** The ID of any of its tickets, in hex. */
  readonly id: string;
  /** Every member sees the ID, and could sign a ticket with it. */
  readonly issuer: PeerId;
  readonly role: Role;
  /** The most hosts that may join with the invitation, including those that already have. */
  readonly hosts: number;
}

export const APPROVAL_MS = 24 * 3_600_000;

export const peerOf = (subject: Subject | Change): PeerId | undefined =>
  'peer' in subject ? subject.peer : undefined;

export const isSameSubject = (a: Subject | Change, b: Subject | Change): boolean =>
  a.kind === b.kind && peerOf(a) === peerOf(b);

/**
 * An approval ends with the next entry about its peer, or it could remove a host again that has
 * rejoined since. A recovery or a rollback ends it too.
 */
export function isInForce(chain: Chain, approval: Approval, nowMs: number): boolean {
  const { subject, epoch, head, expiresAt } = approval;
  if (nowMs >= expiresAt || !hasEntry(chain, epoch, head)) return false;
  return chain.links.slice(epoch).every(
    ({
      entry: {
        body: { change },
      },
    }) => {
      if (change.kind === 'recover') return false;
      // The operator has not reviewed that host, which could be the second endorser.
      if (subject.kind === 'harden' && change.kind === 'admit') return false;
      // The leader may promote or demote a host while its removal waits.
      if (subject.kind === 'remove' && change.kind !== 'remove') return true;
      return peerOf(change) !== peerOf(subject);
    },
  );
}

/**
 * How many more hosts an approved invitation may admit. The roster counts them, and an endorsement is
 * valid for one roster only, so simultaneous requests cannot exceed the number. A recovery or a
 * rollback ends the approval, and so does the inviter's departure.
 */
export function hostsLeft(chain: Chain, approval: InvitationApproval, nowMs: number): number {
  const { id, issuer, hosts, epoch, head, expiresAt } = approval;
  const { members, invitations, recoveries } = chain.membership;
  const hasEnded =
    nowMs >= expiresAt ||
    !hasEntry(chain, epoch, head) ||
    recoveries.some((recovery) => recovery > epoch) ||
    (members.get(issuer)?.since ?? Infinity) > epoch;
  if (hasEnded) return 0;
  const used = [...invitations.keys()].filter((other) => seriesOf(other) === seriesOf(id));
  return Math.max(0, hosts - used.length);
}

/**
 * Whether the operator's approval covers a join request. A host that was admitted after the approval
 * may be the same machine under a second peer ID, and would be the other endorser. So that host
 * cannot be the inviter, and as the leader it cannot be trusted to check for a revocation.
 * @returns `if-open` if the inviter must confirm to this host that the invitation is still open.
 */
export function approvalOfJoin(
  { peer, name, issuer, token }: JoinRequest,
  facts: Pick<EndorserFacts, 'chain' | 'approvals' | 'approvedInvitations' | 'nowMs'>,
): 'given' | 'if-open' | 'none' {
  const { chain, approvals, approvedInvitations, nowMs } = facts;
  const covers = (one: InvitationApproval): boolean =>
    one.issuer === issuer &&
    seriesOf(one.id) === seriesOf(toHex(token.id)) &&
    one.role === token.role &&
    hostsLeft(chain, one, nowMs) > 0;
  const approval = approvals.find(
    (one) =>
      isSameSubject(one.subject, { kind: 'admit', peer }) &&
      isInForce(chain, one, nowMs) &&
      (one.role ?? token.role) === token.role &&
      (!one.applicant || (one.applicant.name === name && one.applicant.role === token.role)),
  );
  const inviter = chain.membership.members.get(issuer);
  if (approval === undefined || inviter === undefined || inviter.since > approval.epoch)
    return approvedInvitations.some(covers) ? 'if-open' : 'none';
  const later = chain.links.slice(approval.epoch);
  return later.some(({ entry }) => entry.body.change.kind === 'admit') ? 'if-open' : 'given';
}

export interface EndorserFacts {
  readonly self: PeerId;
  readonly chain: Chain;
  /** Unix time in ms. */
  readonly nowMs: number;
  readonly approvals: readonly Approval[];
  readonly approvedInvitations: readonly InvitationApproval[];
  /** The request of the peer to admit, whose signatures have been verified. */
  readonly join?: JoinRequest | undefined;
  /** The status of that request's invitation, if this host issued it or has asked its issuer. */
  readonly tokenStatus?: TokenStatus | undefined;
  /** Whether this host would promote or demote that peer if it were the leader. */
  readonly wouldPlan: (change: Change) => boolean;
  /** Whether the access list with this hash is this host's, or a predecessor of it. */
  readonly hasAccessList: (hash: string) => boolean;
}

/** Whether the join request asks for exactly this admission, with a usable invitation. */
export function isRequested(
  { change, invitationId }: Proposal,
  {
    chain,
    join,
    nowMs,
    tokenStatus = 'issued',
  }: Pick<EndorserFacts, 'chain' | 'join' | 'nowMs' | 'tokenStatus'>,
): boolean {
  if (join === undefined) return false;
  try {
    const decision = decideJoin(chain, join, { nowMs, tokenStatus });
    return (
      decision.kind === 'change' &&
      equalBytes(
        encode([decision.change, decision.invitationId]),
        encode([change, invitationId ?? null]),
      )
    );
  } catch (thrown) {
    if (thrown instanceof BzzzError) return false;
    throw thrown;
  }
}

/**
 * Whether the new host will have this host's roster and users. A compromised inviter could otherwise
 * make itself an administrator there, or give it a forged roster, and so control a second host.
 *
 * The new host must be pinned to the last handover (handovers.ts) or a later entry.
 */
export function hasGenuineAnchors({
  join,
  chain,
  hasAccessList,
}: Pick<EndorserFacts, 'join' | 'chain' | 'hasAccessList'>): boolean {
  // Only a modified host omits them, and it needs no deceiving.
  if (join?.anchors === undefined) return true;
  const { checkpoint, latest, accessList } = join.anchors;
  if (!hasEntry(chain, checkpoint.epoch, checkpoint.head)) return false;
  // A host is a member at a checkpoint before its removal, and would unpin its anchors there.
  const removedAt = chain.membership.removed.get(join.peer) ?? 0;
  if (checkpoint.epoch < Math.max(chain.view.hardenedAt ?? 0, removedAt)) return false;
  if (accessList !== undefined && !hasAccessList(accessList)) return false;
  return hasEntry(chain, latest.epoch, latest.head) && latest.epoch >= lastHandover(chain);
}

/** Whether the new host's anchors are this host's own, but a recovery has followed them. */
export function predatesRecovery({
  join,
  chain,
  hasAccessList,
}: Pick<EndorserFacts, 'join' | 'chain' | 'hasAccessList'>): boolean {
  if (join?.anchors === undefined) return false;
  const { checkpoint, accessList } = join.anchors;
  if (!hasEntry(chain, checkpoint.epoch, checkpoint.head)) return false;
  if (accessList !== undefined && !hasAccessList(accessList)) return false;
  return chain.view.recoveries.some((epoch) => epoch > checkpoint.epoch);
}

const isPlaceholder = ({ change, invitationId }: Proposal): boolean =>
  change.kind === 'admit' &&
  change.role === 'observer' &&
  invitationId !== undefined &&
  equalBytes(invitationId, placeholderId(change.peer));

export function mayEndorse(proposal: Proposal, facts: EndorserFacts): boolean {
  const { self, chain, nowMs, approvals, join } = facts;
  const { change, prev } = proposal;
  if (!equalBytes(prev, chain.view.head) || chain.abandoned !== undefined) return false;
  const isApproved = approvals.some(
    (one) => isSameSubject(one.subject, change) && isInForce(chain, one, nowMs),
  );
  switch (change.kind) {
    case 'harden':
      return isApproved;
    case 'admit': {
      // Unlimited placeholders would let a leader void all other endorsements by changing the head.
      if (isPlaceholder(proposal))
        return chain.rollback?.dropped.some(({ peerId }) => peerId === change.peer) ?? false;
      if (join === undefined) return false;
      const consent = join.issuer === self ? 'if-open' : approvalOfJoin(join, facts);
      const agrees =
        consent === 'given' || (consent === 'if-open' && facts.tokenStatus === 'issued');
      return agrees && isRequested(proposal, facts) && hasGenuineAnchors(facts);
    }
    case 'remove':
      // A host that leaves sends its endorsement with its request.
      if (change.reason === 'left') return false;
      return (
        isApproved ||
        blockedMembers(chain.membership, chain.rollback).some(
          ({ peerId }) => peerId === change.peer,
        )
      );
    case 'promote':
    case 'demote':
      return isApproved || facts.wouldPlan(change);
    case 'recover':
      return false;
  }
}
