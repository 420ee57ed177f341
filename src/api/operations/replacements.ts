/**
 * Operations on host replacements, which remove lost hosts from the roster and move all their keys
 * to new hosts.
 *
 * Approving a replacement needs the scope `replace`, because it consents to key changes. This host
 * cannot verify that an owner requested it: the voters can remove any host, and any member can
 * report a replacement.
 * @module
 */

import { z } from 'zod';
import { checkScope } from '../../auth/scope.ts';
import type { PeerId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import * as s from '../../mpc/api/replacements.ts';
import type { HostPair } from '../../mpc/replacement/plan.ts';
import { checkMember } from '../../mpc/selection.ts';
import { additionsOf, applyAdditions } from '../../node/new-hosts.ts';
import type { Node } from '../../node/node.ts';
import { endorsersOf, requireHardened } from '../../roster/endorsement.ts';
import { matchesMember, resolvePreferring } from '../../roster/reference.ts';
import { force, loss } from '../../schemas/schemas.ts';
import { memberParty, resolvePeer } from '../core/context.ts';
import { type AuditDescription, type Call, operation, type RouteTable } from '../core/operation.ts';
import { tryApprove } from './roster-approvals.ts';
import { explainingRoster } from './roster-errors.ts';

const badHosts = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { hint });

/** A host that is not a member yet must be waiting for its admission, and be named by peer ID. */
function resolveNewHost(node: Node, reference: string): PeerId {
  const { roster, network, endorsements } = node;
  const applicants = endorsements.applicants();
  if (!matchesMember(network.names.list(), reference) && matchesMember(applicants, reference)) {
    throw badHosts(
      `${reference} has not been admitted yet, so its full peer ID is required`,
      'copy the peer ID that `bzzz join` printed on the new host',
    );
  }
  const peer = resolvePeer(node, reference);
  const role = applicants.find(({ peerId }) => peerId === peer)?.role;
  if (role !== undefined && role !== 'persistent') {
    throw badHosts(
      `${peer} was invited with role ${role}, and cannot replace a host`,
      'join it with an invitation for a persistent host',
    );
  }
  // An approved replacement can still be shown and denied after its new host has gone away.
  const isKnown = role !== undefined || endorsements.isApproved({ kind: 'admit', peer });
  if (isKnown || roster.view.members.has(peer)) return peer;
  throw new BzzzError('NOT_A_MEMBER', `new host ${peer} is not a member of the cluster`, {
    why: 'this host has not received a request to admit it either',
    hint: 'check that the new host is running, and that `bzzz roster --full` there lists this host; if it does not, its inviter gave it a false invitation',
  });
}

/** @throws BAD_REQUEST, NOT_FOUND, NOT_A_MEMBER; CONFLICT for an ambiguous name. */
function resolveHosts(node: Node, names: { old: string; new: string }): readonly HostPair[] {
  const { roster, network } = node;
  const [olds, news] = [names.old.split(','), names.new.split(',')];
  if (olds.length !== news.length || olds.length > s.MAX_REPLACED_HOSTS) {
    throw badHosts(
      `cannot replace ${names.old} with ${names.new}`,
      `specify one new host for each old host, up to ${s.MAX_REPLACED_HOSTS}`,
    );
  }
  const newPeers = news.map((name) => resolveNewHost(node, name.trim()));
  const all = [...network.names.list(), ...network.names.removed()];
  // A new host often takes the name of the host that it replaces.
  const others = all.filter(({ peerId }) => !newPeers.includes(peerId));
  const hosts = newPeers.map((peer, i) => {
    const name = olds[i]?.trim() ?? '';
    const old = resolvePreferring(others, all, name) as PeerId;
    return { old, new: peer };
  });
  if (new Set(hosts.flatMap(Object.values)).size < 2 * hosts.length) {
    throw badHosts('a host is specified twice', 'specify different old and new hosts');
  }
  for (const pair of hosts) {
    checkMember('host', pair.old, () => roster.view.statusOf(pair.old) !== 'stranger');
    if (pair.old === roster.self)
      throw badHosts('a host cannot replace itself', 'run the command on another host');
  }
  return hosts;
}

/**
 * Removes the old hosts after their handover. That takes effect once a second owner has
 * approved the replacement.
 * @returns the hosts that were still members.
 */
async function removeOldHosts(
  node: Node,
  hosts: readonly HostPair[],
  {
    body: { force },
    caller,
    signal,
    onProgress,
  }: Call<unknown, { readonly force?: boolean | undefined }>,
): Promise<readonly PeerId[]> {
  const { roster, network, departures } = node;
  const isConnected = (peer: PeerId): number => Number(network.direct.connected().includes(peer));
  const members = hosts.map(({ old }) => old).filter((peer) => roster.view.members.has(peer));
  if (members.length > 0) requireHardened(roster.view);
  const options = { force, together: members, signal, onProgress };
  // A lost host must not wait for the handover of another.
  for (const peer of members.toSorted((a, b) => isConnected(a) - isConnected(b))) {
    await departures.depart(peer, options, async () => {
      if (roster.view.members.has(peer)) await tryApprove(node, { kind: 'remove', peer }, caller);
    });
  }
  return members;
}

const replacementWithLoss = s.replacement.extend({ loss });

const describe = (_call: unknown, result: s.ReplacementView | undefined): AuditDescription =>
  result === undefined
    ? {}
    : {
        details: {
          id: result.id,
          old: result.hosts.map((pair) => pair.old),
          new: result.hosts.map((pair) => pair.new),
          keys: result.keys.filter(({ answer }) => answer === 'approved').length,
        },
      };

const listReplacements = operation({
  summary: 'List the host replacements that have keys left to move',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(s.replacement),
  run: ({ node }) => node.party.replacements.list(),
});

const planReplacement = operation({
  summary: 'Show what replacing a host does to each key, and the progress so far',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  query: s.replacementHosts,
  response: s.replacement,
  run: async ({ node }, { query, grant }) => {
    const hosts = resolveHosts(node, query);
    const view = await node.party.replacements.review(hosts);
    const additions = grant === 'owner' ? additionsOf(node, hosts) : [];
    return { ...view, ...(additions.length > 0 && { additions }) };
  },
});

const startReplacement = operation({
  summary: 'Remove a host from the roster, and request and approve moving its keys to a new host',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: { action: 'replacement.start', describe },
  body: s.startReplacementRequest.extend({ force }),
  response: replacementWithLoss,
  run: async ({ node }, call) => {
    const { body, caller } = call;
    const { replacements } = memberParty(node);
    const hosts = resolveHosts(node, body);
    await applyAdditions(node, hosts, body.additions ?? []);
    const removed = await removeOldHosts(node, hosts, call);
    const view = await replacements.approve(hosts, body.changes, {
      by: caller,
      reason: body.reason,
    });
    return { ...view, ...(await node.departures.lossAfter(removed)) };
  },
});

const approveReplacement = operation({
  summary: 'Approve the listed key changes of a host replacement on behalf of this host',
  scope: 'replace',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: { action: 'replacement.approve', describe },
  body: s.approveReplacementRequest.extend({ force }),
  response: replacementWithLoss,
  run: async ({ node }, call) => {
    const {
      params: { id = '' },
      body,
      caller,
      grant,
    } = call;
    const { changes, additions = [], reason } = body;
    const { replacements } = memberParty(node);
    const hosts = replacements.hostsOf(id);
    if (additions.length > 0) checkScope('owner', grant, 'admitting or listing a new host');
    await applyAdditions(node, hosts, additions);
    const { view, self } = node.roster;
    const endorses = grant === 'owner' && endorsersOf(view).includes(self);
    const removed = endorses ? await removeOldHosts(node, hosts, call) : [];
    const approved = await replacements.approve(hosts, changes, { by: caller, reason });
    return { ...approved, ...(await node.departures.lossAfter(removed)) };
  },
});

const denyReplacement = operation({
  summary: "Deny a host replacement, or withdraw this host's approval",
  scope: 'replace',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: { action: 'replacement.deny', describe },
  body: s.denyReplacementRequest,
  response: s.replacement,
  run: async ({ node }, { params: { id = '' }, body: { reason }, caller }) => {
    const { replacements } = memberParty(node);
    const hosts = replacements.hostsOf(id);
    for (const { old, new: added } of hosts) {
      node.departures.cancel(old);
      await node.endorsements.withdraw(old);
      if (!node.roster.view.members.has(added)) await node.endorsements.withdraw(added);
    }
    return replacements.deny(hosts, { by: caller, reason });
  },
});

export const replacementRoutes = {
  'GET /v1/replacements': { operation: listReplacements },
  'GET /v1/replacements/plan': { operation: explainingRoster(planReplacement) },
  'POST /v1/replacements': { operation: explainingRoster(startReplacement) },
  'POST /v1/replacements/:id/approve': { operation: explainingRoster(approveReplacement) },
  'POST /v1/replacements/:id/deny': { operation: denyReplacement },
} satisfies RouteTable;
