/**
 * The table of simple Prometheus metrics: those with no label or one label. Each entry gives the
 * name, the help text and a function that reads the value from the node. Metrics with several
 * labels are in metrics.ts.
 * @module
 */

import { readdirSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { memoizeWeak } from '../base/memoize.ts';
import { graceMs } from '../base/overload.ts';
import { isOutOfDescriptors } from '../base/system-reason.ts';
import { CA_PROBLEMS } from '../ca/health.ts';
import { type KeyAge, keysWithoutSnapshot, olderThan, oldestAgeMs } from '../mpc/keys/key-age.ts';
import type { Node } from '../node/node.ts';
import { shortNameOf } from '../roster/reference.ts';
import type { VersionStats } from '../ucxl/versions/versions.ts';
import { ACCESS_PROBLEMS } from './access-facts.ts';
import { dueUsers, EXPIRY_STATES, staleKeys } from './access-risks.ts';
import { caProblemsOf } from './ca-facts.ts';
import { keysAtRisk } from './key-risks.ts';
import { countPending, pendingApprovalsOf } from './pending-approvals.ts';
import { accessOf, keysOf, riskFacts } from './risk-facts.ts';
import { differingSettings } from './settings-drift.ts';

/** A single value, or a map from label values to values. Undefined omits the metric. */
type Samples = number | undefined | ReadonlyMap<string, number>;

export interface MetricDefinition {
  readonly name: string;
  readonly type: 'gauge' | 'counter';
  readonly help: string;
  /** The label name, if the metric has one. */
  readonly label?: string;
  read(node: Node): Samples;
}

const gauge = (
  name: string,
  help: string,
  read: MetricDefinition['read'],
  label?: string,
): MetricDefinition => ({
  type: 'gauge',
  name: `bzzz_${name}`,
  help,
  read,
  ...(label === undefined ? {} : { label }),
});
const counter = (
  name: string,
  help: string,
  read: MetricDefinition['read'],
  label?: string,
): MetricDefinition => ({
  ...gauge(name, help, read, label),
  type: 'counter',
});
const processGauge = (name: string, help: string, read: () => number): MetricDefinition => ({
  type: 'gauge',
  name,
  help,
  read() {
    try {
      return read();
    } catch (thrown) {
      // These values come from /proc. The other metrics must still be served.
      if (isOutOfDescriptors(thrown)) return undefined;
      throw thrown;
    }
  },
});

const counts = (all: object): Samples => new Map(Object.entries(all));
const seconds = (ms: number | undefined): number | undefined => ms && ms / 1_000;

const countByStatus = memoizeWeak((keys: readonly KeyAge[]): Samples => {
  const groups = Map.groupBy(keys, ({ status }) => status);
  return new Map([...groups].map(([status, group]) => [status, group.length]));
});

const usageByKind = (
  { usage }: VersionStats,
  read: (use: VersionStats['usage']['records']) => number,
): Samples => new Map(Object.entries(usage).map(([kind, use]) => [kind, read(use)]));

/**
 * The standard process metrics of Prometheus. node_exporter uses these names itself, so its
 * textfile collector rejects them. Each metric is therefore also exported with the prefix `bzzz_`.
 */
const PROCESS_METRICS: readonly MetricDefinition[] = [
  processGauge('process_resident_memory_bytes', 'Resident memory size in bytes', () =>
    process.memoryUsage.rss(),
  ),
  {
    type: 'counter',
    name: 'process_cpu_seconds_total',
    help: 'Total user and system CPU time in seconds',
    read() {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1e6;
    },
  },
  processGauge(
    'process_start_time_seconds',
    'Start time of the daemon in seconds since the Unix epoch',
    () => Math.round(performance.timeOrigin / 1_000),
  ),
  processGauge(
    'process_open_fds',
    'Number of open file descriptors',
    () => readdirSync('/proc/self/fd').length,
  ),
];

/** Metric names must not change, because dashboards and alert rules use them. */
export const METRICS: readonly MetricDefinition[] = [
  gauge('up', 'Always 1 (the textfile script writes 0 if the daemon does not respond)', () => 1),
  gauge('uptime_seconds', 'Time since the daemon started, in seconds', ({ deps, startedAt }) =>
    seconds(Math.round(deps.clock.now() - startedAt)),
  ),
  gauge('ready', 'Whether this host is ready (1) or not (0)', (node) =>
    node.unready().length === 0 ? 1 : 0,
  ),
  // Network
  gauge(
    'peers_connected',
    'Number of other hosts that are connected',
    ({ network }) => network.peers().filter(({ connected }) => connected).length,
  ),
  gauge(
    'peers_away',
    'Number of other hosts that are not connected',
    ({ network }) => network.peers().filter(({ connected }) => !connected).length,
  ),
  gauge(
    'identities_copied',
    'Number of hosts, including this one, whose identity a second machine has used within two minutes',
    ({ network }) => network.duplicateIdentities.confirmed().length,
  ),
  gauge(
    'peers_unready',
    'Number of connected hosts that report that they are not ready',
    ({ network }) =>
      network
        .peers()
        .filter(({ connected, announcement }) => connected && announcement?.partyReady === false)
        .length,
  ),
  gauge(
    'peer_slow',
    'Whether each connected host completes requests much more slowly than the others',
    ({ network }) => {
      const names = network.names.list();
      const connected = network.peers().filter((peer) => peer.connected);
      return new Map(
        connected.map(({ peerId, slow }) => [shortNameOf(names, peerId), slow ? 1 : 0]),
      );
    },
    'peer',
  ),
  gauge(
    'peer_round_trip_seconds',
    'Most recent round-trip time to each connected host, in seconds',
    ({ network }) => {
      const names = network.names.list();
      return new Map(
        network
          .peers()
          .flatMap(({ peerId, rttMs }) =>
            rttMs === null ? [] : [[shortNameOf(names, peerId), rttMs / 1_000] as const],
          ),
      );
    },
    'peer',
  ),
  counter(
    'frames_received_total',
    'Total number of frames received from other hosts on direct and gossip streams',
    ({ network }) =>
      counts({ direct: network.direct.framesReceived, gossip: network.gossip.framesReceived }),
    'stream',
  ),
  counter(
    'direct_events_total',
    'Total number of dropped, duplicate or late direct messages, and of streams closed as a result',
    ({ network }) => counts(network.direct.counters),
    'event',
  ),
  counter(
    'gossip_events_total',
    'Total number of gossip messages that were rejected or ignored',
    ({ network }) => counts(network.gossip.counters),
    'event',
  ),
  counter(
    'real_errors_total',
    'Total number of failed requests to the network backend',
    ({ backends }) => backends.networkErrors(),
    'component',
  ),
  // Discovery and announcements
  counter(
    'announcements_unused_total',
    'Total number of announcements discarded as forged or duplicate',
    ({ network }) => counts(network.announcer.counters),
    'reason',
  ),
  gauge(
    'announce_round_trip_seconds',
    'Round-trip time of the last acknowledged announcement, in seconds',
    ({ network }) => seconds(network.announcer.probe.state.roundTripMs),
  ),
  gauge(
    'announce_last_answer_timestamp_seconds',
    'Unix time at which an announcement was last acknowledged',
    ({ network }) => seconds(network.announcer.probe.state.answeredAt),
  ),
  counter(
    'announce_unanswered_total',
    'Total number of announcements that the probed host did not acknowledge',
    ({ network }) => network.announcer.probe.state.missed,
  ),
  gauge(
    'settings_differing',
    'Number of settings that should be the same on all hosts but differ',
    (node) => differingSettings(node).length,
  ),
  // Roster and election
  gauge('roster_members', 'Number of cluster members', ({ roster }) => roster.view.members.size),
  gauge('roster_epoch', 'Current roster epoch', ({ roster }) => roster.view.epoch),
  gauge('term', 'Highest election term that this host has seen', ({ leadership, roster }) =>
    leadership.isEnabled ? leadership.election.term : roster.view.term,
  ),
  gauge('roster_voters', 'Number of voters', ({ roster }) => roster.view.voters.length),
  gauge(
    'voters_connected',
    'Number of connected voters, including this host if it is a voter',
    (node) => {
      const { roster, network } = node;
      const connected = new Set([roster.self, ...network.direct.connected()]);
      return roster.view.voters.filter((voter) => connected.has(voter)).length;
    },
  ),
  gauge('leader', 'Whether this host is the leader (1) or not (0)', ({ leadership }) =>
    leadership.isEnabled && leadership.election.isLeader ? 1 : 0,
  ),
  gauge('leader_known', 'Whether this host has a leader (1) or not (0)', ({ leadership }) =>
    leadership.isEnabled && leadership.election.leader() !== undefined ? 1 : 0,
  ),
  gauge(
    'election_resting',
    'Whether the leader has slowed its heartbeats because the cluster is idle (1) or not (0)',
    ({ leadership }) => (leadership.isEnabled && leadership.election.isResting ? 1 : 0),
  ),
  counter(
    'duty_errors_total',
    "Total number of errors in the leader's background tasks",
    ({ leadership }) => new Map(leadership.taskHealth().map(({ name, errors }) => [name, errors])),
    'duty',
  ),
  // Records
  gauge(
    'records_pending',
    'Number of under-replicated records from this host that are waiting for a retry',
    ({ records }) => records.backends.dht.backlog,
  ),
  gauge('records', 'Number of records in the record store', ({ records }) => records.space.records),
  gauge(
    'record_store_bytes',
    'Size of the record store in bytes',
    ({ records }) => records.space.bytes,
  ),
  gauge(
    'record_store_used_ratio',
    'Fraction of the record store quota in use (0 to 1)',
    ({ records }) => records.space.fullness.part,
  ),
  counter(
    'resolver_reads_total',
    'Total number of address lookups, by result (cache hit, cache miss or rejected replica)',
    ({ records }) => counts(records.resolver.counters),
    'result',
  ),
  gauge(
    'resolver_cache_bytes',
    'Size of the resolver cache in bytes',
    ({ records }) => records.resolver.cached.bytes,
  ),
  gauge(
    'resolver_cache_entries',
    'Number of records in the resolver cache',
    ({ records }) => records.resolver.cached.entries,
  ),
  // Versioned content
  gauge(
    'versions',
    'Number of stored versions across all addresses',
    ({ records }) => records.versions.stats.versions,
  ),
  gauge(
    'version_addresses',
    'Number of addresses that have at least one version',
    ({ records }) => records.versions.stats.addresses,
  ),
  gauge(
    'version_conflicts',
    'Number of addresses with conflicting versions',
    ({ records }) => records.versions.stats.conflicts,
  ),
  gauge(
    'version_bytes',
    'Bytes used by version records and by content of up to 32 KiB',
    ({ records }) => usageByKind(records.versions.stats, ({ bytes }) => bytes),
    'kind',
  ),
  gauge(
    'version_room_used_ratio',
    'Fraction of the version quota in use, overall or per host, whichever is higher (0 to 1)',
    ({ records }) => usageByKind(records.versions.stats, ({ part }) => part),
    'kind',
  ),
  counter(
    'versions_exchanged_total',
    'Total number of versions received from other hosts and of new-version notifications sent',
    ({ records }) => counts(records.versions.stats.exchanged),
    'direction',
  ),
  gauge(
    'version_members_behind',
    'Number of connected hosts with versions that this host has not received yet',
    ({ records }) => records.versions.stats.behind,
  ),
  // Keys and sessions
  gauge('keys', 'Number of keys known to this host', ({ party }) => party.keyCount),
  gauge('oldest_share_age_seconds', 'Age of the oldest key share in seconds', ({ party }) =>
    seconds(oldestAgeMs(party.keyAges())),
  ),
  gauge(
    'keys_overdue',
    'Number of keys that this host does not sign with because they exceed sessions.key_max_age',
    ({ party, liveSettings }) => olderThan(party.keyAges(), liveSettings.current.keyMaxAge).length,
  ),
  gauge(
    'key_shares',
    "Number of keys, by the state of this host's share",
    ({ party }) => countByStatus(party.keyAges()),
    'state',
  ),
  gauge(
    'keys_at_risk',
    'Number of keys with a problem on any holder or in the snapshots, by problem',
    (node) => {
      const keys = keysAtRisk(keysOf(node));
      return counts({
        unusable: keys.unusable.length,
        no_spare: keys.noSpare.length,
        bad_share: keys.badShare.length,
        no_snapshot: keys.noSnapshot.length,
        recovery_mismatch: keys.mismatched.length,
        unprotected: new Set([...keys.unlisted, ...keys.unsealed]).size,
        old_shares: keys.retaining.length,
        unverified: keys.unverified.length,
      });
    },
    'problem',
  ),
  gauge(
    'keys_without_backup',
    'Number of keys whose current share or rules on this host are in no snapshot',
    ({ party }) => keysWithoutSnapshot(party.keyAges()).length,
  ),
  counter(
    'decryptions_total',
    "Total number of decryptions that this host requested from a key's holders, by outcome",
    ({ party }) => party.decryptionStats().requested,
    'outcome',
  ),
  counter(
    'partial_decryptions_total',
    'Total number of decryption requests that this host answered or refused as a holder',
    ({ party }) => party.decryptionStats().served,
    'outcome',
  ),
  gauge(
    'approvals_waiting',
    "Number of pending approvals that wait for this host's operator",
    ({ party }) => party.pendingApprovals,
  ),
  gauge(
    'approvals_pending',
    'Number of all pending approvals on this host, including those by users and of membership changes',
    (node) => new Map(Object.entries(countPending(pendingApprovalsOf(node)))),
    'kind',
  ),
  gauge(
    'last_snapshot_timestamp_seconds',
    'Unix time of the newest complete snapshot of any host (0 if there is none; absent without recovery keys)',
    ({ party }) =>
      party.protection.list.length === 0
        ? undefined
        : seconds(party.sealSets.newestSnapshotMs ?? 0),
  ),
  gauge(
    'snapshot_failing',
    "Whether this host's last automatic snapshot failed or was incomplete (1) or not (0)",
    ({ snapshotSchedule }) => Number(snapshotSchedule.failure !== undefined),
  ),
  // Users
  gauge(
    'access_list_version',
    "Version of this host's access list (0 if it has none)",
    ({ accessLists }) => accessLists.current?.list.serial ?? 0,
  ),
  gauge(
    'access_hosts',
    'Number of online hosts, including this one, that cannot serve the same users as the others, by problem',
    (node) => {
      const found = [...accessOf(node).problems.values()];
      return new Map(
        ACCESS_PROBLEMS.map((problem) => [problem, found.filter((one) => one === problem).length]),
      );
    },
    'problem',
  ),
  gauge('access_stale_keys', "Number of retired or unknown keys in users' permissions", (node) =>
    node.accessLists.current ? staleKeys(riskFacts(node)).length : 0,
  ),
  gauge(
    'users_expiring',
    'Number of users who expire within 14 days or have expired, by state',
    ({ accessLists: { current }, deps }) =>
      new Map(
        EXPIRY_STATES.map((state) => [
          state,
          dueUsers(current?.list, state, deps.clock.wallMs()).length,
        ]),
      ),
    'state',
  ),
  // Certificate authorities
  gauge(
    'ca_certificates',
    'Number of certificates in the inventories of all managed CAs',
    ({ authorities }) =>
      authorities.list().reduce((sum, { state }) => sum + state.inventory.usage.rows, 0),
  ),
  gauge(
    'ca_revocations',
    'Number of entries in the revocation lists of all managed CAs',
    ({ authorities }) =>
      authorities.list().reduce((sum, { state }) => sum + state.lists.state.entries.size, 0),
  ),
  gauge(
    'ca_problems',
    'Number of warnings about managed CAs, by problem',
    (node) => {
      const found = Map.groupBy(caProblemsOf(node), ({ kind }) => kind);
      return new Map(CA_PROBLEMS.map((kind) => [kind, found.get(kind)?.length ?? 0]));
    },
    'problem',
  ),
  // Audit log
  counter(
    'audit_rows_total',
    'Total number of entries written to the audit log',
    ({ audit }) => audit.log.state.last,
  ),
  gauge(
    'audit_used_ratio',
    'Fraction of the audit log quota in use (0 to 1)',
    ({ audit }) => audit.log.state.used,
  ),
  gauge(
    'audit_waiting',
    'Number of audit log entries waiting to be written to disk',
    ({ audit }) => audit.log.state.waiting,
  ),
  counter(
    'audit_lost_total',
    'Total number of audit log entries that could not be written',
    ({ audit }) => audit.log.state.lost,
  ),
  counter(
    'audit_dropped_total',
    'Total number of audit log entries dropped because the log was full',
    ({ audit }) => audit.log.state.dropped,
  ),
  // Notifications
  counter(
    'notifications_delivered_total',
    'Total number of notifications that the webhook accepted',
    ({ notifications }) => notifications.delivered,
  ),
  counter(
    'notification_failures_total',
    'Total number of failed attempts to deliver a notification',
    ({ notifications }) => notifications.failed,
  ),
  counter(
    'notifications_dropped_total',
    'Total number of notifications that were never delivered',
    ({ notifications }) => notifications.dropped,
  ),
  // Host and process
  gauge(
    'disk_free_bytes',
    'Free disk space for the data directory in bytes',
    ({ readiness }) => readiness.freeBytes,
  ),
  gauge(
    'host_troubles',
    'Number of failing disk, clock and network checks on this host',
    ({ readiness }) => readiness.failedChecks().length,
  ),
  counter(
    'event_loop_busy_seconds_total',
    'Total time that the event loop was busy, in seconds',
    () => seconds(performance.eventLoopUtilization().active),
  ),
  gauge(
    'overload_grace_seconds',
    'Time that this host adds to its timeouts because it is short of CPU time (0 if it is not)',
    ({ deps }) => seconds(graceMs(deps.clock)),
  ),
  ...PROCESS_METRICS.flatMap((metric) => [metric, { ...metric, name: `bzzz_${metric.name}` }]),
  processGauge(
    'nodejs_heap_size_used_bytes',
    'JavaScript heap in use, in bytes',
    () => process.memoryUsage().heapUsed,
  ),
  processGauge(
    'nodejs_external_memory_bytes',
    'Memory used by buffers and native objects, in bytes',
    () => process.memoryUsage().external,
  ),
];

export interface MetricReading extends Pick<MetricDefinition, 'name' | 'type' | 'help' | 'label'> {
  readonly samples: Samples;
}

export const readMetrics = (node: Node): readonly MetricReading[] =>
  METRICS.map(({ read, ...metric }) => ({ ...metric, samples: read(node) }));
