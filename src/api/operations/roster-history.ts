/**
 * Operations on the roster's history: listing its entries, and undoing them with a rollback
 * (roster/rollback.ts). A rollback overrides the voters, so only the daemon's owner can request it.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import type { Node } from '../../node/node.ts';
import type { Entry } from '../../roster/entry.ts';
import { resolvePreferring } from '../../roster/reference.ts';
import {
  chainAt,
  firstNames,
  planRollback,
  type RollbackRequest,
  storedChain,
} from '../../roster/rollback.ts';
import * as s from '../../schemas/schemas.ts';
import { operation, type RouteTable } from '../core/operation.ts';

/** The most entries in one response. */
const PAGE = 1_000;

function entryView({ network }: Node, { body, hash }: Entry): s.RosterEntryView {
  const { epoch, term, time, change } = body;
  const peers = change.kind === 'recover' ? change.voters : 'peer' in change ? [change.peer] : [];
  return {
    epoch,
    hash: toHex(hash),
    term,
    time: isoTime(time),
    change: change.kind === 'remove' && change.reason === 'left' ? 'leave' : change.kind,
    hosts: peers.map((peer) => network.names.of(peer)),
  };
}

/** @throws BAD_REQUEST unless `confirm` is the cluster's name. */
export function checkConfirmed({ roster }: Node, confirm: string): void {
  const cluster = roster.view.clusterName;
  if (confirm === cluster) return;
  throw new BzzzError('BAD_REQUEST', `confirm value ${confirm} does not match the cluster name`, {
    hint: `confirm with the cluster name, ${cluster}`,
  });
}

/**
 * Prefers the hosts that had joined by the chosen epoch, because a later one may have copied a name.
 * Each of them matches its first name even after a removal, so a name that changed hands is ambiguous.
 */
function resolveHosts({ roster, network }: Node, body: s.RollbackBody): RollbackRequest {
  const { members, formerMembers } = storedChain(roster.chain).view;
  const all = [...members.keys(), ...formerMembers.keys()].map((peer) => network.names.of(peer));
  const atEpoch = [...firstNames(chainAt(roster.chain, body.fromEpoch))].map(
    ([peer, formerName]) => ({ ...network.names.of(peer), formerName }),
  );
  const resolve = (name: string): PeerId => resolvePreferring(atEpoch, all, name) as PeerId;
  const voters = body.voters.map(resolve);
  checkDistinct(voters, body.voters);
  const [without, readmit] = [body.without.map(resolve), body.readmit.map(resolve)];
  return { fromEpoch: body.fromEpoch, voters, without, readmit };
}

/** @throws BAD_REQUEST if two of the `typed` references mean the same voter. */
export function checkDistinct(voters: readonly PeerId[], typed: readonly string[]): void {
  const twice = voters.findIndex((peer, i) => voters.indexOf(peer) < i);
  if (twice >= 0) throw new BzzzError('BAD_REQUEST', `voter ${typed[twice]} is specified twice`);
}

const getHistory = operation({
  summary: 'List up to 1,000 roster entries, oldest first',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  query: s.rosterHistoryQuery,
  response: z.array(s.rosterEntry),
  run: ({ node }, { query: { after = 0 } }) =>
    storedChain(node.roster.chain)
      .links.slice(after, after + PAGE)
      .map(({ entry }) => entryView(node, entry)),
});

const rollBack = operation({
  summary: 'Undo the roster entries after an epoch, and consent to a new set of voters',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: {
    action: 'roster.rollback',
    describe: (_call: unknown, result: s.RollbackResponse | undefined) => {
      if (result === undefined) return {};
      const { state, fromEpoch, voters, without, readmit, undoneCount } = result;
      const details = { fromEpoch, voters, without, readmit, undoneCount };
      return state === 'planned' ? undefined : { details };
    },
  },
  body: s.rosterRollbackRequest,
  response: s.rosterRollback,
  run: async ({ node }, { body }): Promise<s.RollbackResponse> => {
    const { roster, network, invitations, leadership } = node;
    checkConfirmed(node, body.confirm);
    const request = resolveHosts(node, body);
    const { chain, rollback, undone } = planRollback(roster.chain, roster.self, request);
    const { epoch: fromEpoch, voters, without, readmit, dropped } = rollback;
    const excluded = [...without, ...dropped.map(({ peerId }) => peerId)];
    const plan = {
      epoch: fromEpoch + 1,
      fromEpoch,
      voters,
      without,
      readmit,
      undone: undone.slice(0, PAGE).map((entry) => entryView(node, entry)),
      undoneCount: undone.length,
      members: [...chain.view.members.keys()].map((peer) => network.names.of(peer)),
      excluded: excluded
        .filter((peer) => !chain.view.members.has(peer))
        .map((peer) => network.names.of(peer)),
    };
    if (body.dryRun) return { state: 'planned', waitingFor: [], ...plan };
    const waitingFor = await leadership.recovery.rollBack(request, () => invitations.revokeAll());
    return {
      state: waitingFor === undefined ? 'done' : 'waiting',
      waitingFor: waitingFor ?? [],
      ...plan,
    };
  },
});

const cancelRollback = operation({
  summary: 'Cancel a roster rollback that is still waiting for other hosts',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'roster.cancel-rollback',
  response: s.changed,
  run: async ({ node }) => ({ epoch: await node.roster.cancelRollback() }),
});

export const rosterHistoryRoutes = {
  'GET /v1/roster/history': { operation: getHistory },
  'POST /v1/roster/rollback': { operation: rollBack },
  'DELETE /v1/roster/rollback': { operation: cancelRollback },
} satisfies RouteTable;
