/**
 * Operations on this host: status, health, events, settings and shutdown.
 * @module
 */

import { z } from 'zod';
import { actorOf, allows, limitedReader, maySeeKey } from '../../auth/scope.ts';
import { flagParam } from '../../base/api-input.ts';
import { text } from '../../base/api-schemas.ts';
import type { PeerId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { compareText } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { HIDDEN } from '../../base/setting-values.ts';
import { publicFields, sentenceOf, type Warning, warning } from '../../base/warning.ts';
import { describeConfig } from '../../config/config.ts';
import { healthStatus } from '../../dht/health.ts';
import { keysWithoutSnapshot } from '../../mpc/keys/key-age.ts';
import type { Node } from '../../node/node.ts';
import { matchesMember, resolveCurrentOrFormer } from '../../roster/reference.ts';
import { overview, overviewQuery } from '../../schemas/overview-schemas.ts';
import * as s from '../../schemas/schemas.ts';
import * as settingSchemas from '../../schemas/setting-schemas.ts';
import { diagnosisOf } from '../../status/doctor-response.ts';
import { healthOf, unreadyReasons } from '../../status/health.ts';
import { peersOf } from '../../status/member-views.ts';
import { nodeFacts } from '../../status/node-facts.ts';
import { countPending, pendingApprovalsOf } from '../../status/pending-approvals.ts';
import { restBlockers } from '../../status/rest-blockers.ts';
import { clusterSettings } from '../../status/settings-drift.ts';
import { progressOf } from '../../status/step-facts.ts';
import { warningsOf } from '../../status/warnings.ts';
import type { NodeEvent } from '../../system/log/events.ts';
import {
  NO_CLUSTER,
  NO_CLUSTER_HINT,
  type NodeContext,
  type SetupContext,
} from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';
import { eventFilter, eventQuery, redactEvent } from './event-filter.ts';
import { viewerOf } from './roster-approvals.ts';

const warningFields = (
  all: readonly Warning[],
): Pick<s.StatusResponse, 'warnings' | 'warningDetails'> => ({
  warnings: all.map(sentenceOf),
  warningDetails: all.map(publicFields),
});

function setupStatus({ version, clock, startedAt }: SetupContext): s.SetupStatusResponse {
  return {
    version,
    versions: {},
    peerId: null,
    cluster: null,
    clusterId: null,
    role: null,
    ready: false,
    draining: false,
    epoch: 0,
    leader: null,
    term: 0,
    voters: 0,
    peers: 0,
    keys: 0,
    uptimeMs: clock.now() - startedAt,
    logLinesLost: 0,
    recordStoreUsed: 0,
    storage: { capacity: 0, used: 0, underReplicated: 0, belowQuorum: 0, unchecked: 0 },
    backup: { missing: [] },
    restBlockedBy: [],
    components: [],
    ...warningFields([warning('no-cluster', NO_CLUSTER, NO_CLUSTER_HINT)]),
  };
}

async function nodeStatus(context: NodeContext, lost?: string): Promise<s.StatusResponse> {
  const { node } = context;
  const { roster, network, party, leadership, deps } = node;
  const { view, self } = roster;
  const leader = leadership.isEnabled ? leadership.election.leader() : undefined;
  const progress = progressOf(node, lost === undefined ? [] : resolveLost(node, lost));
  const pending = pendingApprovalsOf(node);
  const counts = countPending(pending);
  return {
    version: deps.version,
    versions: countVersions(node),
    peerId: self,
    cluster: view.clusterName,
    clusterId: view.clusterId,
    hardened: view.hardenedAt !== undefined,
    role: view.members.get(self)?.role ?? null,
    ...(node.learner && { learner: node.learner }),
    ready: node.unready().length === 0,
    draining: node.draining,
    epoch: view.epoch,
    leader: leader === undefined ? null : { peerId: leader.peerId, term: leader.term },
    term: leadership.isEnabled ? leadership.election.term : view.term,
    voters: view.voters.length,
    peers: network.peers().filter((peer) => peer.connected).length,
    keys: party.keyCount,
    uptimeMs: Math.round(deps.clock.now() - node.startedAt),
    logLinesLost: context.logLosses().lines,
    recordStoreUsed: Math.floor(1_000 * node.records.space.fullness.part) / 1_000,
    storage: storageStatus(node),
    backup: backupStatus(node),
    ...(Object.values(counts).some((n) => n > 0) && { pendingApprovals: counts }),
    restBlockedBy: restBlockers(node).map(({ peerId }) => peerId),
    components: healthOf(node),
    ...(progress.steps.length > 0 && { steps: progress.steps }),
    ...warningFields(await warningsOf(context, progress, pending)),
  };
}

function backupStatus({ party }: Node): s.StatusResponse['backup'] {
  const savedMs = party.sealSets.newestSnapshotMs;
  const snapshotAt = savedMs === undefined ? null : new Date(savedMs).toISOString();
  return {
    missing: keysWithoutSnapshot(party.keyAges()),
    ...(party.protection.list.length > 0 && { snapshotAt }),
  };
}

/** @throws NOT_FOUND, CONFLICT; BAD_REQUEST for a host that is online. */
function resolveLost({ network, roster }: Node, references: string): readonly PeerId[] {
  const { names, direct } = network;
  const isOnline = (peer: PeerId): boolean =>
    peer === roster.self || direct.connected().includes(peer);
  const offline = names.list().filter(({ peerId }) => !isOnline(peerId));
  return references.split(',').map((reference) => {
    // The new host may have the name of the lost one.
    const members = matchesMember(offline, reference) ? offline : names.list();
    const peer = resolveCurrentOrFormer(members, names.removed(), reference) as PeerId;
    if (roster.view.statusOf(peer) === 'stranger')
      throw new BzzzError('NOT_FOUND', `host ${reference} not found`, {
        hint: 'run `bzzz roster --full` to list all hosts',
      });
    if (!isOnline(peer)) return peer;
    throw new BzzzError('BAD_REQUEST', `${reference} is online, so it is not lost`, {
      hint: 'if it was stolen, first run `bzzz roster remove HOST --force` on another host',
    });
  });
}

function storageStatus({ records, liveSettings }: Node): s.StatusResponse['storage'] {
  const { usedBytes, underReplicated, belowQuorum, unchecked } = records.content.blocks.status();
  const { usage } = records.versions.stats;
  const used = usedBytes + usage.records.bytes + usage.contents.bytes;
  const capacity = liveSettings.current.storageCapacity;
  return { capacity, used, underReplicated, belowQuorum, unchecked };
}

/** Counts hosts by software version. Hosts whose version is unknown are left out. */
function countVersions({ network, roster, deps }: Node): Readonly<Record<string, number>> {
  const counts = new Map([[deps.version, 1]]);
  for (const { peerId, announcement } of network.peers()) {
    const version = network.versions.refusedVersion(peerId) ?? announcement?.version;
    if (version === undefined || !roster.view.members.has(peerId)) continue;
    counts.set(version, (counts.get(version) ?? 0) + 1);
  }
  return Object.fromEntries([...counts].sort(([a], [b]) => compareText(a, b)));
}

async function probeHealth(node: Node | undefined): Promise<ReturnType<typeof healthOf>> {
  if (node === undefined) return [];
  await node.records.backends.probe();
  return healthOf(node);
}

/** Keeps the peers that have every role or capability in the comma-separated list `can`. */
export function filterPeers(peers: readonly s.PeerResponse[], can = ''): readonly s.PeerResponse[] {
  const required = can.split(',').filter((word) => word !== '');
  return peers.filter(({ role, capabilities }) =>
    required.every((word) => word === role || capabilities.includes(word)),
  );
}

const getStatus = operation({
  summary: 'Get the identity, state, health and warnings of this host',
  scope: 'read',
  users: { with: 'any' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  query: z.strictObject({
    lost: text(1_024).optional().meta({
      description: 'Also list the steps that replace these hosts (comma-separated)',
    }),
  }),
  response: s.status.or(s.setupStatus),
  run: async (context, { grant, query }) => {
    if (context.node === undefined) return setupStatus(context);
    const status = await nodeStatus(context, query.lost);
    if (limitedReader(grant) === undefined) return status;
    // Every client needs the host's identity and state. These fields name keys, tokens and files.
    const backup = { missing: [] };
    const { steps: _, pendingApprovals: _hidden, ...visible } = status;
    return { ...visible, backup, components: [], ...warningFields([]) };
  },
});

const getOverview = operation({
  summary: 'Get the cluster overview for the web UI (`find` filters the keys by name or ID)',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  users: { with: 'any' },
  query: overviewQuery,
  response: overview,
  run: async ({ node, overview }, { query, caller, grant }) => ({
    ...(await overview(
      viewerOf(node, grant),
      query.find,
      limitedReader(grant) && ((keyId) => maySeeKey(grant, keyId)),
    )),
    caller: {
      name: caller,
      isOwner: actorOf(grant) === 'owner',
      ...(typeof grant !== 'string' &&
        caller.startsWith('token ') && {
          scopes: (['read', 'replace', 'operate'] as const).filter((one) => allows(grant, one)),
        }),
    },
  }),
});

const getHealth = operation({
  summary: 'Get the health of each component',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  response: z.array(healthStatus),
  run: ({ node }) => probeHealth(node),
});

const diagnose = operation({
  summary: 'Diagnose problems on this host and test the connection to every other host',
  scope: 'operate',
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  response: s.diagnosis,
  run: async (context) => ({
    ...(await diagnosisOf(
      context.settings.effective.config,
      context.log,
      context.node && (() => nodeFacts(context)),
    )),
    ...(context.node && { auditLog: context.node.audit.log.retention() }),
  }),
});

const listPeers = operation({
  summary: 'List the other hosts and their connection state (`can` filters by role or capability)',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  query: z.strictObject({ can: text(256).optional() }),
  response: z.array(s.peer),
  run: ({ node }, { query }) => filterPeers(peersOf(node), query.can),
});

const getConfig = operation({
  summary: 'List the effective settings and their sources',
  scope: 'operate',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  response: z.array(settingSchemas.setting),
  run: ({ settings }) => describeConfig(settings.effective),
});

const changeSetting = operation({
  summary: 'Change or reset a setting and update the configuration file',
  // Some settings name files that the daemon reads and programs that it runs.
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  whileStalled: true,
  audit: {
    action: 'config.set',
    describe: (call, result) => {
      if (call === undefined) return {};
      const { key: setting, value } = call.body;
      if (value === null) return { action: 'config.unset', details: { setting } };
      // A refused value is not logged: it may be a secret that was pasted by mistake.
      if (result === undefined) return { details: { setting } };
      return { details: { setting, value: result.value === HIDDEN ? HIDDEN : value } };
    },
  },
  body: settingSchemas.settingRequest,
  response: settingSchemas.changedSetting,
  run: ({ settings }, { body }) => settings.set(body),
});

const compareSettings = operation({
  summary: 'Compare the settings that should be the same on all hosts',
  scope: 'operate',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: settingSchemas.clusterSettings,
  run: ({ node }) => clusterSettings(node),
});

const shutDown = operation({
  summary: 'Shut down the daemon gracefully',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  needs: 'daemon',
  audit: 'node.shutdown',
  whileStalled: true,
  response: z.strictObject({ stopping: z.literal(true) }),
  run: ({ shutdown }) => {
    // Send the response before the shutdown closes the socket.
    setImmediate(shutdown);
    return { stopping: true as const };
  },
});

const getLiveness = operation({
  summary: 'Check that the daemon is running (liveness probe)',
  scope: 'open',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  query: z.strictObject({ verbose: flagParam }),
  response: z.strictObject({ live: z.literal(true) }),
  run: () => ({ live: true as const }),
});

/** The readiness probe. Unauthenticated clients learn only whether the node is ready. */
export const getReadiness = operation({
  scope: 'open',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  query: z.strictObject({ verbose: flagParam }),
  response: s.readiness,
  run: async ({ node }, { grant, query }) => {
    const reasons = node === undefined ? [NO_CLUSTER] : unreadyReasons(node);
    const ready = reasons.length === 0;
    if (grant === 'anyone' || limitedReader(grant)) return { ready };
    if (!query.verbose) return { ready, reasons };
    return { ready, reasons, components: await probeHealth(node) };
  },
});

/** Returns the event log, and a function that filters and redacts its events for this client. */
export const followEvents = operation({
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  query: eventQuery.extend({
    /** The front end reads it, as it does `Last-Event-ID`. */
    after: z
      .string()
      .regex(/^\w+\.\d+$/, 'the ID of an event')
      .optional(),
    follow: z.enum(['0', '1']).default('1'),
  }),
  run: ({ node, events }, { grant, query }) => {
    // Roles are looked up for each event, because they can change while the client listens.
    const matches = eventFilter(
      query,
      (peerId = node?.roster.self) => node?.roster.view.members.get(peerId as PeerId)?.role,
    );
    const select = (event: NodeEvent) => (matches(event) ? redactEvent(grant, event) : undefined);
    return { events, select, follow: query.follow === '1' };
  },
});

export const nodeRoutes = {
  'GET /v1/status': { operation: getStatus },
  'GET /v1/overview': { operation: getOverview },
  'GET /v1/health': { operation: getHealth },
  'GET /v1/doctor': { operation: diagnose },
  'GET /v1/peers': { operation: listPeers },
  'GET /v1/config': { operation: getConfig },
  'POST /v1/config': { operation: changeSetting },
  'GET /v1/config/diff': { operation: compareSettings },
  'POST /v1/shutdown': { operation: shutDown, status: 202 },
  'GET /livez': { operation: getLiveness },
} satisfies RouteTable;
