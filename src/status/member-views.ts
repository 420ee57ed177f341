/**
 * Builds the API responses that describe the cluster's members: the leader, the peers and the
 * roster (the signed membership log). An epoch is the index of a roster entry.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { decodeLeaderCertificate } from '../election/record/certificate.ts';
import type { ReplacementView } from '../mpc/api/replacements.ts';
import { memberChangesOf, replacementApproval } from '../mpc/replacement/underway.ts';
import type { Announcement } from '../net/announcement.ts';
import { isReady } from '../net/peer-status.ts';
import type { Node } from '../node/node.ts';
import { hostsLeft, type InvitationApproval, peerOf } from '../roster/endorsement-rules.ts';
import type { Change } from '../roster/entry.ts';
import { pendingText } from '../roster/pending-change.ts';
import type { LearnerProgress } from '../roster/quorums.ts';
import type {
  ApprovedInvitation,
  LeaderResponse,
  PeerResponse,
  PendingChangeView,
  RosterResponse,
} from '../schemas/schemas.ts';

/**
 * Describes the current leader.
 * @throws NO_LEADER.
 */
export function leaderOf({ leadership, roster }: Node): LeaderResponse {
  const { election } = leadership;
  const { self, view } = roster;
  const leader = election.leader();
  if (leader === undefined) {
    const { reason } = election.health();
    throw new BzzzError(
      'NO_LEADER',
      'the cluster has no leader',
      reason === undefined ? {} : { why: reason },
    );
  }
  const { peerId, term, sinceMs, votes, certificate } = leader;
  // The leader's certificate (its signed votes) names the epoch of the election. Until the
  // certificate arrives, assume the current epoch.
  const { epoch } = certificate === undefined ? view : decodeLeaderCertificate(certificate);
  return {
    peerId,
    term,
    since: new Date(sinceMs).toISOString(),
    votes,
    epoch,
    self: peerId === self,
  };
}

const capabilitiesOf = (announcement: Announcement | undefined): readonly string[] => {
  const { suites = [], protocols = [] } = announcement?.capabilities ?? {};
  return [...suites, ...protocols];
};

/** A member's progress as it last announced it, if it is a learner. */
export const learnerOf = (node: Node, peer: PeerId): LearnerProgress | undefined =>
  peer === node.roster.self
    ? node.learner
    : node.network.announcer.latest(peer)?.announcement.learner;

/** Describes all members other than this host. */
export function peersOf({ network, roster, leadership, deps }: Node): readonly PeerResponse[] {
  const { isEnabled } = leadership;
  const peers = network.peers();
  const newest = Math.max(
    roster.view.epoch,
    ...peers.flatMap(({ position }) => position?.rosterEpoch ?? []),
  );
  return peers.flatMap((peer) => {
    const member = roster.view.members.get(peer.peerId);
    if (member === undefined) return [];
    const { announcement, position, connected, name } = peer;
    // A voter reports its epoch and term both in acknowledgements to the leader and in its pings
    // and announcements. The acknowledgements are more recent.
    const acked = isEnabled ? leadership.election.positionOf(peer.peerId) : undefined;
    const epoch = Math.max(acked?.epoch ?? -1, position?.rosterEpoch ?? -1);
    return {
      peerId: peer.peerId,
      ...(name === undefined ? {} : { name }),
      addrs: peer.addrs,
      role: member.role,
      voter: member.voter,
      ...(announcement?.learner && { learner: announcement.learner }),
      ready: isReady(peer),
      ...(connected && announcement?.disk && { disk: announcement.disk }),
      connected,
      rttMs: peer.rttMs,
      ...(peer.slow && { slow: true }),
      version: announcement?.version ?? null,
      epoch: epoch < 0 ? null : epoch,
      term: acked?.term ?? position?.term ?? null,
      lag: epoch < 0 ? null : Math.max(0, newest - epoch),
      capabilities: capabilitiesOf(announcement),
      sources: peer.sources,
      violations: deps.recorder.violations.of(peer.peerId),
    };
  });
}

/** The host replacement whose approval includes a change. */
export const replacementOf = (
  { party }: Node,
  change: Change,
): Pick<ReplacementView, 'hosts'> | undefined =>
  party.replacements
    .upcoming()
    .find((one) =>
      memberChangesOf(one).some(
        (its) => its.change === change.kind && its.peerId === peerOf(change),
      ),
    );

/** Describes the changes of the roster that wait for a second host's approval. */
export function pendingChangesOf(node: Node): readonly PendingChangeView[] {
  const { endorsements, network, roster } = node;
  const nameOf = (peer: string): string => network.names.reference(peer as PeerId);
  const hasRecoveryList = node.party.protection.list.length > 0;
  return endorsements.pending().flatMap((pending) => {
    const { change, endorsedBy, waitingFor } = pending;
    if (change.kind === 'recover') return [];
    const name = change.kind === 'admit' && change.name ? { name: change.name } : {};
    const replacement = replacementOf(node, change);
    return {
      change: change.kind,
      ...('peer' in change && { host: { ...network.names.of(change.peer), ...name } }),
      approvedBy: endorsedBy,
      waitingFor,
      ...pendingText(
        pending,
        roster.self,
        nameOf,
        replacement && replacementApproval(replacement, nameOf, hasRecoveryList),
      ),
    };
  });
}

export function approvedInvitationOf(
  { roster, deps }: Node,
  approval: InvitationApproval,
): ApprovedInvitation {
  const { id, issuer: from, role, expiresAt } = approval;
  const left = hostsLeft(roster.chain, approval, deps.clock.wallMs());
  return { id, from, role, hostsLeft: left, expiresAt: new Date(expiresAt).toISOString() };
}

/** Describes all members as the roster records them. */
export function rosterOf(node: Node): RosterResponse {
  const {
    roster: { view },
    network,
  } = node;
  const approvedPeers = node.endorsements.approvedPeers();
  const approvedInvitations = node.endorsements.approvedInvitations
    .list()
    .map((one) => approvedInvitationOf(node, one));
  return {
    cluster: view.clusterName,
    clusterId: view.clusterId,
    epoch: view.epoch,
    term: view.term,
    head: toHex(view.head),
    members: [...view.members.values()].map(({ peerId, role, voter, since }) => ({
      ...network.names.of(peerId),
      role,
      voter,
      since,
    })),
    hardened: view.hardenedAt !== undefined,
    pending: pendingChangesOf(node),
    ...(approvedPeers.length > 0 && { approvedPeers }),
    ...(approvedInvitations.length > 0 && { approvedInvitations }),
    removed: network.names.removed(),
  };
}
