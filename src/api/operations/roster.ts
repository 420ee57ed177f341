/**
 * Operations on the roster (the cluster's membership list): members, voters and invitations. Voters
 * are the members that elect the leader and sign changes to the roster.
 * @module
 */

import { z } from 'zod';
import { type Grant, loginOf } from '../../auth/scope.ts';
import { flagParam } from '../../base/api-input.ts';
import type { PeerId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import { learnerText } from '../../base/learner-text.ts';
import { pause } from '../../base/pause.ts';
import { haveVotersSynced } from '../../node/leader-tasks/voters.ts';
import type { Node } from '../../node/node.ts';
import { listToInherit } from '../../node/users/lists.ts';
import { requireHardened } from '../../roster/endorsement.ts';
import * as s from '../../schemas/schemas.ts';
import { learnerOf, rosterOf } from '../../status/member-views.ts';
import { resolvePeer } from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';
import { checkOperator, resolveAny, rosterApprovalRoutes } from './roster-approvals.ts';
import { explainingRoster } from './roster-errors.ts';
import { checkConfirmed, checkDistinct, rosterHistoryRoutes } from './roster-history.ts';

/**
 * Refuses to promote a disconnected host to voter. It would enlarge the quorum without being able
 * to vote.
 */
function requireConnected({ roster, network }: Node, peer: PeerId): void {
  const isMember = roster.view.statusOf(peer) === 'member';
  if (!isMember || peer === roster.self || network.direct.connected().includes(peer)) return;
  throw new BzzzError('PEER_UNREACHABLE', `${peer} is not connected`, {
    why: 'promoting an offline host could cause a loss of quorum',
    hint: 'start the daemon on that host first; run `bzzz peers` to see which hosts are online',
  });
}

/** How long a promotion waits for hosts to sync. A host with few files needs a fraction of this. */
const CATCH_UP = { waitMs: 10_000, pollMs: 100 } as const;

/**
 * Delays a promotion as the leader delays its own, but only for a while.
 * @throws BUSY if the host is still a learner then.
 */
async function awaitCaughtUp(node: Node, peer: PeerId, signal: AbortSignal): Promise<void> {
  const { roster, network, records, deps } = node;
  if (roster.view.members.get(peer)?.voter !== false || !records.transfer.isEnabled) return;
  const observed = { roster, network, transfer: records.transfer };
  for (const endMs = deps.clock.now() + CATCH_UP.waitMs; deps.clock.now() < endMs;) {
    if (await haveVotersSynced(observed, { kind: 'promote', peer })) return;
    await pause(deps.clock, CATCH_UP.pollMs, signal);
    signal.throwIfAborted();
  }
  const progress = learnerOf(node, peer);
  if (progress === undefined) return;
  throw new BzzzError('BUSY', `cannot promote ${network.names.reference(peer)} yet`, {
    why: `it is ${learnerText(progress)}`,
    hint: 'try again when `bzzz peers` no longer shows the host as a learner',
  });
}

/**
 * Records this host's approval of a change, and makes the change if another host has approved it.
 * @throws APPROVAL_REQUIRED until a second host has approved it too.
 */
async function applyChange(
  node: Node,
  grant: Grant,
  caller: string,
  kind: 'remove' | 'promote' | 'demote',
  peer: PeerId,
): Promise<number> {
  const { roster, endorsements } = node;
  checkOperator(node, grant);
  return (await endorsements.approve({ kind, peer }, caller)) ?? roster.view.epoch;
}

const getRoster = operation({
  summary: 'List the cluster members',
  scope: 'read',
  users: { with: 'any' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'listing' },
  response: s.roster,
  run: ({ node }) => rosterOf(node),
});

const promoteMember = operation({
  summary: 'Promote a host to voter',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'roster.promote',
  body: s.memberRequest,
  response: s.changed,
  run: async ({ node }, { body, grant, caller, signal }) => {
    const peer = resolvePeer(node, body.peer);
    requireConnected(node, peer);
    await awaitCaughtUp(node, peer, signal);
    return { epoch: await applyChange(node, grant, caller, 'promote', peer) };
  },
});

const demoteMember = operation({
  summary: 'Demote a voter to a non-voting member',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'roster.demote',
  body: s.memberRequest,
  response: s.changed,
  run: async ({ node }, { body, grant, caller }) => ({
    epoch: await applyChange(node, grant, caller, 'demote', resolvePeer(node, body.peer)),
  }),
});

const removeMember = operation({
  summary: 'Remove a host from the roster and list the keys for which it still holds shares',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'roster.remove',
  body: s.removeMemberRequest,
  response: s.removed,
  run: async ({ node }, { body, grant, caller, signal, onProgress }) => {
    requireHardened(node.roster.view);
    const peer = resolvePeer(node, body.peer);
    // Read this before the removal. Afterwards, no key lists the host as a share holder.
    const keysStillHeld = node.party.keysHeldBy(peer);
    const { roster } = node;
    const wasMember = roster.view.members.has(peer);
    const options = { force: body.force, signal, onProgress };
    const epoch = await node.departures.depart(peer, options, async () =>
      // Another request may have removed the host during the handover.
      wasMember && !roster.view.members.has(peer)
        ? (roster.chain.membership.removed.get(peer) ?? roster.view.epoch)
        : applyChange(node, grant, caller, 'remove', peer),
    );
    return { epoch, keysStillHeld, ...(await node.departures.lossAfter([peer])) };
  },
});

const predictLoss = operation({
  summary: 'Show which data the removal of some hosts would put at risk',
  scope: 'read',
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.contents',
  query: z.strictObject({
    hosts: z.string().max(4_096).meta({ description: 'Names or peer IDs, separated by commas' }),
    force: flagParam,
  }),
  response: z.strictObject({ loss: s.loss }),
  run: ({ node }, { query }) => {
    const peers = query.hosts.split(',').map((host) => resolveAny(node, host));
    return node.departures.predictLoss(peers, query.force === true);
  },
});

const recoverRoster = operation({
  summary: 'Consent to a new set of voters after permanent quorum loss',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'roster.recover',
  body: s.recoverRequest,
  response: s.recovery,
  run: async ({ node }, { body }) => {
    checkConfirmed(node, body.confirm);
    if (node.roster.status === 'removed') {
      throw new BzzzError('NOT_A_MEMBER', 'this host is not a member of the cluster', {
        hint: node.removalRemedy(),
      });
    }
    const peers = body.voters.map((voter) => resolvePeer(node, voter));
    checkDistinct(peers, body.voters);
    const { state, epoch, voters, waitingFor } = await node.leadership.recovery.recover(peers);
    return { state, epoch, voters, waitingFor };
  },
});

const leave = operation({
  summary: 'Hand over the data of this host, and remove it from the cluster',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'roster.leave',
  query: z.strictObject({ force: flagParam }),
  response: s.left,
  run: async ({ node }, { query, signal, onProgress }) => {
    const epoch = await node.departures.leave({ force: query.force, signal, onProgress });
    return { epoch, ...(await node.departures.lossAfter([node.roster.self])) };
  },
});

const createInvitation = operation({
  summary: 'Create an invitation for one or more hosts',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'invitation.make',
  body: s.inviteRequest,
  response: s.inviteResponse,
  run: async ({ node }, { body, grant, signal }) => {
    checkOperator(node, grant);
    const [missing] = node.missingAddresses;
    if (missing !== undefined) {
      throw new BzzzError(
        'PEER_UNREACHABLE',
        `address ${missing} is not available on this host yet`,
        {
          hint: 'compare BZZZ_LISTEN with the output of `ip addr`',
        },
      );
    }
    // The API starts before libp2p listens, and an invitation must contain this host's addresses.
    await node.listening;
    // The founder hardens a new cluster while it starts.
    await node.initialSetup.started;
    requireHardened(node.roster.view);
    const addresses = node.network.addresses();
    const accessList = listToInherit(node.accessLists);
    const login = loginOf(grant);
    const { text, expiresAt, id } = await node.invitations.issue({
      ...body,
      notAfter: login?.user.expires,
      addresses,
      issuerName: node.network.names.of(node.roster.self).name,
      members: node.network.contacts(),
      accessList,
    });
    if (login !== undefined) {
      await node.accessChanges.invitedBy(login.user.name, id);
      // A user who was removed in the meantime must not get the secret.
      signal.throwIfAborted();
    }
    return {
      invitation: text,
      expiresAt: new Date(expiresAt).toISOString(),
      id,
      ...(accessList && { hasAdmins: true as const }),
      ...(node.party.protection.list.length > 0 && { hasRecoveryList: true as const }),
    };
  },
});

const listInvitations = operation({
  summary: 'List the invitations issued by this host, without their secrets',
  scope: 'operate',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(s.invitation),
  run: async ({ node }) =>
    (await node.invitations.list()).map((invitation) => ({
      ...invitation,
      expiresAt: new Date(invitation.expiresAt).toISOString(),
    })),
});

const revokeInvitation = operation({
  summary: "Revoke an invitation, or this host's approval of one, given its ID or a unique prefix",
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'invitation.revoke',
  whileStalled: true,
  response: s.revoked,
  run: async ({ node }, { params: { id = '' } }) => {
    const isWithdrawn = await node.endorsements.approvedInvitations.withdraw(id);
    // A short prefix can also match an invitation of this host.
    const isOwn = (await node.invitations.list()).some((one) =>
      one.id.startsWith(id.toLowerCase()),
    );
    if (isWithdrawn && !isOwn) return { revoked: id, isApprovalOnly: true as const };
    await node.invitations.revoke(id);
    const usedBy = await node.invitations.admittedBy(id);
    return { revoked: id, ...(usedBy.length === 0 ? {} : { usedBy }) };
  },
});

export const rosterRoutes = {
  'GET /v1/roster': { operation: getRoster },
  'POST /v1/roster/promote': { operation: explainingRoster(promoteMember) },
  'POST /v1/roster/demote': { operation: explainingRoster(demoteMember) },
  'POST /v1/roster/remove': { operation: explainingRoster(removeMember) },
  'GET /v1/roster/loss': { operation: predictLoss },
  'POST /v1/roster/recover': { operation: recoverRoster },
  ...rosterHistoryRoutes,
  ...rosterApprovalRoutes,
  'POST /v1/leave': { operation: explainingRoster(leave) },
  'POST /v1/invitations': { operation: createInvitation, status: 201 },
  'GET /v1/invitations': { operation: listInvitations },
  'DELETE /v1/invitations/:id': { operation: revokeInvitation },
} satisfies RouteTable;
