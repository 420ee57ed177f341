/**
 * Operations with which operators harden a cluster, and approve changes of its members
 * (roster/endorsement.ts).
 * @module
 */

import { z } from 'zod';
import { actorOf, allows, checkScope, type Grant, loginOf } from '../../auth/scope.ts';
import type { PeerId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { fromHex, toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import { unverifiedKey } from '../../mpc/api/responses.ts';
import type { Node } from '../../node/node.ts';
import { epochOfChange } from '../../roster/chain.ts';
import { requireHardened } from '../../roster/endorsement.ts';
import { peerOf, type Subject } from '../../roster/endorsement-rules.ts';
import { rosterField } from '../../roster/fields.ts';
import { resolveCurrentOrFormer } from '../../roster/reference.ts';
import type { Role } from '../../roster/types.ts';
import * as s from '../../schemas/schemas.ts';
import { approvedInvitationOf, pendingChangesOf } from '../../status/member-views.ts';
import type { Viewer } from '../../status/overview/member-changes.ts';
import { resolvePeer } from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';
import { explainingRoster } from './roster-errors.ts';
import { checkConfirmed } from './roster-history.ts';

/** A joining host repeats its request within 2 s, and an administrator asks all hosts at once. */
const WAIT = { ms: 6_000, pollMs: 100 } as const;

/**
 * A user is valid on every host, and could approve for all of them. That is allowed
 * only for an administrator who could also change the access list alone.
 */
const approvesForAll = ({ accessLists }: Node, grant: Grant): boolean =>
  loginOf(grant)?.user.admin === true && accessLists.current?.list.quorum === 1;

/** Classifies a caller of the overview. Local callers have their own rights in a shell. */
export function viewerOf(node: Node, grant: Grant): Viewer {
  const actor = actorOf(grant);
  if (actor === 'owner' || actor === 'group') return actor;
  if (typeof grant === 'string' || !allows(grant, 'operate')) return 'reader';
  if (grant.login === undefined) return 'token';
  return approvesForAll(node, grant) ? 'administrator' : 'user';
}

/** @throws UNAUTHORISED for a user who may not change the members. */
export function checkOperator(node: Node, grant: Grant): void {
  if (loginOf(grant) === undefined || approvesForAll(node, grant)) return;
  throw new BzzzError('UNAUTHORISED', 'a user cannot change the members of this cluster', {
    why: 'only an administrator who can change the access list alone may approve for two hosts',
    hint: 'run the command on two hosts, without a login',
  });
}

/** @throws UNAUTHORISED unless the caller is the owner, or an administrator who counts as such. */
function checkApprover(node: Node, grant: Grant): void {
  checkOperator(node, grant);
  if (loginOf(grant) === undefined) checkScope('owner', grant, 'approving a change of the members');
}

/** Records an approval. @returns false if the change waits for another host. */
export async function tryApprove(
  { endorsements }: Node,
  subject: Subject,
  caller: string,
  role?: Role,
): Promise<boolean> {
  try {
    return (await endorsements.approve(subject, caller, role)) !== undefined;
  } catch (thrown) {
    if (toBzzzError(thrown).code === 'APPROVAL_REQUIRED') return false;
    throw thrown;
  }
}

function stateOf(node: Node, subject: Subject): s.RosterApprovalResponse {
  const { chain, view } = node.roster;
  const epoch =
    subject.kind === 'admit'
      ? view.members.get(subject.peer)?.since
      : epochOfChange(
          chain,
          subject.kind === 'harden'
            ? subject
            : { ...subject, kind: subject.kind, reason: 'removed' },
        );
  if (epoch !== undefined) return { state: 'done', epoch };
  const pending = pendingChangesOf(node).find(
    ({ change, host }) => change === subject.kind && host?.peerId === peerOf(subject),
  );
  const { applicant } = node.endorsements.approvalOf(subject) ?? {};
  return { state: 'waiting', ...(pending && { pending }), ...(applicant && { applicant }) };
}

export const resolveAny = ({ network: { names } }: Node, reference: string): PeerId =>
  resolveCurrentOrFormer(names.list(), names.removed(), reference) as PeerId;

/** A name or a prefix would not do, because a compromised host can create a peer with the same one. */
function newPeerId(text: string): PeerId {
  const { data } = rosterField.peerId.safeParse(text);
  if (data !== undefined) return data;
  throw new BzzzError('BAD_REQUEST', `"${text}" is not a full peer ID`, {
    hint: 'copy the peer ID that `bzzz join` printed on the new host; to approve another change, run its own command, such as `bzzz roster remove HOST`',
  });
}

const approveChange = operation({
  summary: 'Approve a change of the members on behalf of this host',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: { action: 'roster.approve', describe: (call) => ({ details: { ...call?.body } }) },
  body: s.rosterApprovalRequest,
  response: s.rosterApproval,
  run: async ({ node }, { body, grant, caller, signal, onProgress }) => {
    const { change: kind, peer, force, role } = body;
    checkApprover(node, grant);
    if (role !== undefined && kind !== 'admit')
      throw new BzzzError('BAD_REQUEST', '"role" applies only to the change "admit"');
    requireHardened(node.roster.view);
    const subject = { kind, peer: kind === 'admit' ? newPeerId(peer) : resolveAny(node, peer) };
    const isDone = (): boolean => stateOf(node, subject).state === 'done';
    const approve = async (): Promise<void> => {
      if (!isDone()) await tryApprove(node, subject, caller, role);
    };
    if (kind !== 'remove') await approve();
    else await node.departures.depart(subject.peer, { force, signal, onProgress }, approve);
    const { clock } = node.deps;
    const end = clock.now() + WAIT.ms;
    while (!isDone() && clock.now() < end && !signal.aborted) await pause(clock, WAIT.pollMs);
    const isRemoved = kind === 'remove' && isDone();
    return {
      ...stateOf(node, subject),
      ...(isRemoved && (await node.departures.lossAfter([subject.peer]))),
    };
  },
});

const approveInvitation = operation({
  summary: "Approve the hosts that join with another host's invitation, up to a number",
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: {
    action: 'roster.approve',
    describe: (call) => ({ details: { invitation: call?.params.id ?? '', ...call?.body } }),
  },
  body: s.invitationApprovalRequest,
  response: s.approvedInvitation,
  run: async ({ node }, { params: { id = '' }, body: { from, ...limits }, grant }) => {
    checkApprover(node, grant);
    const { data } = rosterField.invitationId.safeParse(fromHex(id.toLowerCase()));
    if (data === undefined) {
      throw new BzzzError('BAD_REQUEST', `"${id}" is not the full ID of an invitation`, {
        hint: 'run `bzzz invite ls --full` on the inviting host',
      });
    }
    const issuer = resolvePeer(node, from);
    return approvedInvitationOf(
      node,
      await node.endorsements.approveInvitation(data, { ...limits, issuer }),
    );
  },
});

const withdrawApproval = operation({
  summary: "Withdraw this host's approval of a change of the members",
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: {
    action: 'roster.deny',
    describe: (call) => ({ details: { peer: call?.body.peer ?? '' } }),
  },
  body: s.rosterDenialRequest,
  response: s.rosterDenial,
  run: async ({ node }, { body: { peer } }) => {
    const host = peer === undefined ? undefined : resolveAny(node, peer);
    const isCanceled = host !== undefined && node.departures.cancel(host);
    const canceled = isCanceled ? ['remove' as const] : [];
    const withdrawn = await node.endorsements.withdraw(host);
    return { withdrawn: [...new Set([...canceled, ...withdrawn.map(({ kind }) => kind)])] };
  },
});

const harden = operation({
  summary: 'Approve that, from now on, two hosts must approve each change of the members',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: { action: 'roster.harden', describe: (call) => (call?.body.dryRun ? undefined : {}) },
  body: s.hardenRequest,
  response: s.rosterApproval.extend({
    unverified: z.array(unverifiedKey).optional().meta({
      description: 'The keys that one compromised host could have created with former members',
    }),
  }),
  run: async ({ node }, { body, caller }) => {
    checkConfirmed(node, body.confirm);
    const subject = { kind: 'harden' } as const;
    if (node.roster.view.hardenedAt === undefined) {
      if (body.head !== undefined && body.head !== toHex(node.roster.view.head)) {
        throw new BzzzError('CONFLICT', 'the members have changed since you reviewed them', {
          hint: 'run the command again',
        });
      }
      if (!body.dryRun) await tryApprove(node, subject, caller);
    }
    const unverified = node.party.unverifiedKeys();
    return { ...stateOf(node, subject), ...(unverified.length > 0 && { unverified }) };
  },
});

export const rosterApprovalRoutes = {
  'POST /v1/roster/approve': { operation: explainingRoster(approveChange) },
  'POST /v1/roster/deny': { operation: withdrawApproval },
  'POST /v1/invitations/:id/approve': { operation: approveInvitation },
  'POST /v1/roster/harden': { operation: harden },
} satisfies RouteTable;
