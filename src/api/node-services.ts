/**
 * Implements the calls of the control socket on a running node. `daemon.ts` passes the result to
 * the control server. Calls that change something must check that this host is a member.
 * @module
 */

import { scoreOf } from '../audit/score.ts';
import { accessPointOf } from '../auth/listener/access-point.ts';
import type { KeyId, PeerId } from '../base/brands.ts';
import { compareText } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { type Config, describeConfig, type EffectiveConfig } from '../config/config.ts';
import type { TermRecord } from '../election/history.ts';
import { backupStatus } from '../node/backup/status.ts';
import type { ConfigReloader } from '../node/config-reload.ts';
import { checkRefresher } from '../node/leader-tasks/refreshes.ts';
import { type Node, removedError } from '../node/node.ts';
import { addressServices } from '../node/records/addresses.ts';
import type { InviteRequest } from '../node/schemas/schemas.ts';
import type { NodeServices } from '../node/schemas/services.ts';
import { setupHandlers } from '../node/setup/handlers.ts';
import type { Entry } from '../roster/entry.ts';
import { diagnosisOf } from '../status/doctor-response.ts';
import { healthOf } from '../status/health.ts';
import { leaderOf, peersOf, rosterOf } from '../status/member-views.ts';
import { metricsInput, prometheusText } from '../status/metrics.ts';
import { nodeFacts } from '../status/node-facts.ts';
import { overviewProvider } from '../status/overview-provider.ts';
import { postureOf } from '../status/posture.ts';
import { clusterSettings } from '../status/settings-drift.ts';
import { logWarnings, warningsOf } from '../status/warnings.ts';
import type { LogLosses } from '../system/log/buffer.ts';
import { series } from '../ucxl/address.ts';
import { streamOf } from '../ucxl/content.ts';
import type { KeyUnwrapper } from '../ucxl/encrypted/keys.ts';
import { parseSearchPattern } from '../ucxl/versions/search.ts';
import { tokenServices } from './token-services.ts';

/**
 * @param settings the settings in force, and their changes.
 * @param shutdown stops the daemon in order.
 * @param logLosses returns the log lines lost so far.
 * @param opener opens what was encrypted for this host.
 */
export function nodeServices(
  node: Node,
  settings: Pick<ConfigReloader, 'effective' | 'set'>,
  shutdown: () => void,
  logLosses: () => LogLosses,
  opener: KeyUnwrapper,
): NodeServices {
  const { party, roster, records, leadership, deps } = node;
  const effective = (): EffectiveConfig => settings.effective;
  return {
    events: deps.events,
    tokens: tokenServices({
      book: node.tokens,
      accessPoint: () => accessPointOf(deps.access),
      keyCalled: (name) => party.key(name).keyId as KeyId,
      patternOf: (text) => series(records.resolver.expand(parseSearchPattern(text))),
    }),
    setup: setupHandlers(effective(), () => {
      const isMember = roster.view.members.has(roster.self);
      return isMember ? 'member' : 'guest';
    }),
    status: async () => statusOf(node, effective().config, logLosses()),
    async health() {
      await records.backends.probe();
      return healthOf(node);
    },
    overview: overviewProvider(node, () => effective().config),
    diagnose: () => diagnosisOf(effective().config, deps.log, () => nodeFacts(node)),
    unready: () => node.unready(),
    peers: () => peersOf(node),
    roster: () => rosterOf(node),
    removeMember: (peer) => removeMember(node, peer as PeerId),
    promoteMember: async (peer) => {
      requireConnected(node, peer as PeerId);
      return { epoch: await epochOf(roster.promote(peer as PeerId)) };
    },
    demoteMember: async (peer) => ({ epoch: await epochOf(roster.demote(peer as PeerId)) }),
    recoverRoster: async (voters) => {
      const result = await leadership.recovery.recover(voters as readonly PeerId[]);
      const { state, epoch, waitingFor } = result;
      return { state, epoch, voters: result.voters, waitingFor };
    },
    leader: () => leaderOf(node),
    terms: () =>
      leadership.election
        .history()
        .map((record) => termOf(record, roster.self))
        .reverse(),
    transferLeadership: (to) => leadership.election.transfer(to as PeerId | undefined),
    stepDown: () => leadership.election.stepDown(),
    jobs: () => leadership.jobs.list(),
    async submitJob({ kind, subject, id }) {
      // Checked here too, because a leader accepts every job of its own host.
      if (kind === 'refresh') checkRefresher(party, roster.self, subject);
      return leadership.jobs.submit(kind, subject, id);
    },
    leave: async () => ({ epoch: await node.network.petitions.leave() }),
    invite: (request) => invite(node, request),
    invitations: async () =>
      (await node.invitations.list()).map((invitation) => ({
        ...invitation,
        expiresAt: new Date(invitation.expiresAt).toISOString(),
      })),
    async revokeInvitation(id) {
      await node.invitations.revoke(id);
    },
    party,
    sessions: party.sessions,
    asMember() {
      requireMember(node);
      return party;
    },
    ...addressServices(records, () => roster.view.clusterName, {
      clusterId: roster.view.clusterId,
      opener,
    }),
    async backup(passphrase) {
      const made = await node.backups.make(passphrase);
      if (made.version === 2) {
        made.discard();
        throw backupTooLargeForJson();
      }
      const summary = made.summary();
      await node.backups.confirm(Date.parse(summary.createdAt));
      return { ...summary, backup: Buffer.from(made.file).toString('base64') };
    },
    async backupFile(passphrase) {
      const made = await node.backups.make(passphrase);
      return made.version === 1 ? streamOf(made.file) : made.parts;
    },
    keepBackup: (createdAt) => node.backups.confirm(Date.parse(createdAt)),
    config: () => describeConfig(effective()),
    changeSetting: (change) => settings.set(change),
    settingsEverywhere: () => clusterSettings(node),
    backends: node.backends,
    audit: {
      page: (query) => node.audit.reader.page(query),
      verify: (since) => node.audit.reader.verify(since),
      part: (beforeMs) => node.audit.reader.part(beforeMs),
      archived: (through) => node.audit.log.moveFloor(through),
      score: async () => scoreOf(await postureOf(node, effective().config)),
    },
    metrics() {
      requireMetrics(effective().config);
      return node.backends.metrics();
    },
    async metricsText() {
      requireMetrics(effective().config);
      return prometheusText(metricsInput(node));
    },
    shutdown,
  } satisfies NodeServices & { roster: unknown };

  function requireMember({ roster: { status: standing }, joinRefusal }: Node): void {
    if (standing === 'member') return;
    const { clusterName } = roster.view;
    if (standing === 'removed') throw removedError(clusterName);
    const waits = new BzzzError('NOT_A_MEMBER', `${clusterName} has not admitted this host yet`, {
      hint: 'bzzz status says whether it reaches a member',
    });
    throw joinRefusal ?? waits;
  }
}

function requireMetrics({ metricsEnabled }: Config): void {
  if (metricsEnabled) return;
  throw new BzzzError('NOT_FOUND', 'metrics are switched off', {
    why: 'BZZZ_METRICS_ENABLED is false',
    hint: 'set BZZZ_METRICS_ENABLED=true and start the daemon again',
  });
}

async function statusOf(
  node: Node,
  config: Config,
  logLosses: LogLosses,
): ReturnType<NodeServices['status']> {
  const { roster, network, party, leadership, deps } = node;
  const { view, self } = roster;
  const leader = leadership.isEnabled ? leadership.election.leader() : undefined;
  return {
    version: deps.version,
    versions: versionsOf(node),
    peerId: self,
    cluster: view.clusterName,
    clusterId: view.clusterId,
    role: view.members.get(self)?.role ?? null,
    ready: node.unready().length === 0,
    draining: node.draining,
    epoch: view.epoch,
    leader: leader === undefined ? null : { peerId: leader.peerId, term: leader.term },
    term: leadership.isEnabled ? leadership.election.term : view.term,
    voters: view.voters.length,
    peers: network.peers().filter((peer) => peer.connected).length,
    keys: party.keyCount,
    uptimeMs: Math.round(deps.clock.now() - node.startedAt),
    logLinesLost: logLosses.lines,
    recordStoreUsed: Math.floor(1_000 * node.records.space.fullness.part) / 1_000,
    backup: backupStatus(node),
    components: healthOf(node),
    warnings: [...warningsOf(node, config), ...logWarnings(logLosses)],
  };
}

/** Number of hosts by version, without those that have not announced themselves since the start. */
function versionsOf({ network, roster, deps }: Node): Readonly<Record<string, number>> {
  const counts = new Map([[deps.version, 1]]);
  for (const { peerId, announcement } of network.peers()) {
    if (announcement === undefined || !roster.view.members.has(peerId)) continue;
    counts.set(announcement.version, (counts.get(announcement.version) ?? 0) + 1);
  }
  return Object.fromEntries([...counts].sort(([a], [b]) => compareText(a, b)));
}

const iso = (wallMs: number): string => new Date(wallMs).toISOString();

/** Only the winner of an election knows why it was held. It is empty until that host has told. */
const termOf = (record: TermRecord, self: PeerId): ReturnType<NodeServices['terms']>[number] => ({
  term: record.term,
  leader: record.leader,
  trigger: record.leader === self ? record.trigger : (record.reported ?? ''),
  since: iso(record.since),
  until: record.until === null ? null : iso(record.until),
});

/** A disconnected host must not be promoted: it would count against the majority at once. */
function requireConnected({ roster, network }: Node, peer: PeerId): void {
  const isMember = roster.view.statusOf(peer) === 'member';
  if (!isMember || peer === roster.self || network.direct.connected().includes(peer)) return;
  throw new BzzzError('PEER_UNREACHABLE', `${peer} is not connected`, {
    why: 'with a voter that is away the roster could lose its majority',
    hint: 'start its daemon first; `bzzz peers` shows who is connected',
  });
}

async function removeMember(node: Node, peer: PeerId): ReturnType<NodeServices['removeMember']> {
  // Read before the removal, after which no key lists the host any more.
  const keysStillHeld = node.party.keysHeldBy(peer);
  const epoch = await epochOf(node.roster.remove(peer));
  return { epoch, keysStillHeld };
}

const epochOf = async (entry: Promise<Entry>): Promise<number> => (await entry).body.epoch;

async function invite(node: Node, request: InviteRequest): ReturnType<NodeServices['invite']> {
  const [missing] = node.missingAddresses;
  if (missing !== undefined) {
    throw new BzzzError('PEER_UNREACHABLE', `this host does not have the address ${missing} yet`, {
      hint: '`ip addr`; BZZZ_LISTEN names the addresses',
    });
  }
  // The control socket opens before the network, and an invitation needs this host's addresses.
  await node.listening;
  const addresses = node.network.addresses();
  const { text, expiresAt, id } = await node.invitations.issue({ ...request, addresses });
  return { invitation: text, expiresAt: new Date(expiresAt).toISOString(), id };
}

const backupTooLargeForJson = (): BzzzError =>
  new BzzzError('TOO_LARGE', 'this backup is too large for a JSON document', {
    hint: 'use `bzzz backup`, or POST /v1/backup with Accept: application/octet-stream',
  });
