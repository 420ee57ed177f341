/**
 * The table of simple Prometheus metrics: those with no label or one label. Each entry gives the
 * name, the help text and a function that reads the value from the node. Metrics with several
 * labels are in metrics.ts.
 * @module
 */
import { readdirSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { isOverdue } from '../mpc/policy/max-age.ts';
import { shortNameOf } from '../net/members/reference.ts';
import type { Node } from '../node/node.ts';
import type { VersionStats } from '../ucxl/versions/versions.ts';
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
  read,
});

const counts = (all: object): Samples => new Map(Object.entries(all));
const seconds = (ms: number | undefined): number | undefined => ms && ms / 1_000;

const usageByKind = (
  { usage }: VersionStats,
  read: (use: VersionStats['usage']['records']) => number,
): Samples => new Map(Object.entries(usage).map(([kind, use]) => [kind, read(use)]));

/**
 * The standard process metrics of Prometheus. Each is also exported with the prefix `bzzz_` for
 * node_exporter's textfile collector, which rejects the standard names because node_exporter uses
 * them itself.
 */
const PROCESS_METRICS: readonly MetricDefinition[] = [
  processGauge('process_resident_memory_bytes', 'Resident memory', () => process.memoryUsage.rss()),
  {
    type: 'counter',
    name: 'process_cpu_seconds_total',
    help: 'User and system CPU time',
    read() {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1e6;
    },
  },
  processGauge('process_start_time_seconds', 'When the daemon started', () =>
    Math.round(performance.timeOrigin / 1_000),
  ),
  processGauge(
    'process_open_fds',
    'Open files and sockets',
    () => readdirSync('/proc/self/fd').length,
  ),
];

/** Metric names must not change, because dashboards and alert rules use them. */
export const METRICS: readonly MetricDefinition[] = [
  gauge('up', 'Always 1; the textfile script writes 0 if the daemon does not answer', () => 1),
  gauge('uptime_seconds', 'Since the start of the daemon', ({ deps, startedAt }) =>
    seconds(Math.round(deps.clock.now() - startedAt)),
  ),
  gauge('ready', 'Whether this node can do its part', (node) =>
    node.unready().length === 0 ? 1 : 0,
  ),
  // Network
  gauge(
    'peers_connected',
    'Members with an open stream',
    ({ network }) => network.peers().filter(({ connected }) => connected).length,
  ),
  gauge(
    'peers_away',
    'Members without an open stream',
    ({ network }) => network.peers().filter(({ connected }) => !connected).length,
  ),
  gauge(
    'peers_unready',
    'Connected members that say that they cannot do their part',
    ({ network }) =>
      network
        .peers()
        .filter(({ connected, announcement }) => connected && announcement?.partyReady === false)
        .length,
  ),
  gauge(
    'peer_round_trip_seconds',
    'Last round trip to each connected member',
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
    'direct_events_total',
    'Messages between two members that were dropped, repeated or late, and streams closed for them',
    ({ network }) => counts(network.direct.counters),
    'event',
  ),
  counter(
    'gossip_events_total',
    'Messages to all members that were refused or ignored',
    ({ network }) => counts(network.gossip.counters),
    'event',
  ),
  counter(
    'real_errors_total',
    'Failed requests to the network',
    ({ backends }) => backends.networkErrors(),
    'component',
  ),
  // Discovery and announcements
  counter(
    'announcements_unused_total',
    'Announcements that were forged, or known already',
    ({ network }) => counts(network.announcer.counters),
    'reason',
  ),
  gauge(
    'announce_round_trip_seconds',
    'From the last announcement that a member answered to its answer',
    ({ network }) => seconds(network.announcer.probe.state.roundTripMs),
  ),
  gauge(
    'announce_last_answer_timestamp_seconds',
    'When a member last answered an announcement',
    ({ network }) => seconds(network.announcer.probe.state.answeredAt),
  ),
  counter(
    'announce_unanswered_total',
    'Announcements that the named member did not answer',
    ({ network }) => network.announcer.probe.state.missed,
  ),
  gauge(
    'settings_differing',
    'Settings that should be the same on every host and are not',
    (node) => differingSettings(node).length,
  ),
  // Roster and election
  gauge('roster_members', 'Members of the cluster', ({ roster }) => roster.view.members.size),
  gauge('roster_epoch', 'Entries of the roster', ({ roster }) => roster.view.epoch),
  gauge('term', 'The highest term seen', ({ leadership, roster }) =>
    leadership.isEnabled ? leadership.election.term : roster.view.term,
  ),
  gauge('roster_voters', 'Members that vote', ({ roster }) => roster.view.voters.length),
  gauge('voters_connected', 'Voters with an open stream, and this node if it votes', (node) => {
    const { roster, network } = node;
    const connected = new Set([roster.self, ...network.direct.connected()]);
    return roster.view.voters.filter((voter) => connected.has(voter)).length;
  }),
  gauge('leader', 'Whether this node leads', ({ leadership }) =>
    leadership.isEnabled && leadership.election.isLeader ? 1 : 0,
  ),
  gauge('leader_known', 'Whether this node knows who leads', ({ leadership }) =>
    leadership.isEnabled && leadership.election.leader() !== undefined ? 1 : 0,
  ),
  counter(
    'duty_errors_total',
    'Faults in the duties of the leader',
    ({ leadership }) => new Map(leadership.taskHealth().map(({ name, errors }) => [name, errors])),
    'duty',
  ),
  // Records
  gauge(
    'records_pending',
    'Own records with fewer copies than wanted, tried again in the background',
    ({ records }) => records.backends.dht.backlog,
  ),
  gauge('records', 'Records in the store', ({ records }) => records.space.records),
  gauge('record_store_bytes', 'Size of these records', ({ records }) => records.space.bytes),
  gauge(
    'record_store_used_ratio',
    'Used part of the room for records, 0 to 1',
    ({ records }) => records.space.fullness.part,
  ),
  counter(
    'resolver_reads_total',
    'Reads of addresses: from the cache (hits), from the store (misses), and copies refused',
    ({ records }) => counts(records.resolver.counters),
    'result',
  ),
  gauge(
    'resolver_cache_bytes',
    'Size of the cache',
    ({ records }) => records.resolver.cached.bytes,
  ),
  gauge(
    'resolver_cache_entries',
    'Records in the cache',
    ({ records }) => records.resolver.cached.entries,
  ),
  // Versioned content
  gauge('versions', 'Versions at all addresses', ({ records }) => records.versions.stats.versions),
  gauge(
    'version_addresses',
    'Addresses with versions',
    ({ records }) => records.versions.stats.addresses,
  ),
  gauge(
    'version_conflicts',
    'Addresses where versions stand beside each other',
    ({ records }) => records.versions.stats.conflicts,
  ),
  gauge(
    'version_bytes',
    'Room that versions take: their records, and their contents of up to 32 KiB',
    ({ records }) => usageByKind(records.versions.stats, ({ bytes }) => bytes),
    'kind',
  ),
  gauge(
    'version_room_used_ratio',
    'Used part of that room, or of the half that one member may take, 0 to 1',
    ({ records }) => usageByKind(records.versions.stats, ({ part }) => part),
    'kind',
  ),
  counter(
    'versions_exchanged_total',
    'Versions that came from other members, and times that one was told of a new one',
    ({ records }) => counts(records.versions.stats.exchanged),
    'direction',
  ),
  gauge(
    'version_members_behind',
    'Connected members of whom this node does not have all versions yet',
    ({ records }) => records.versions.stats.behind,
  ),
  // Keys and sessions
  gauge('keys', 'Keys that this node knows', ({ party }) => party.keyCount),
  gauge('oldest_share_age_seconds', 'Age of the oldest share of a key', ({ party }) =>
    seconds(Math.max(0, ...party.keyAges().map(({ ageMs }) => ageMs))),
  ),
  gauge('keys_overdue', 'Keys that do not sign here because of sessions.key_max_age', (node) => {
    const { keyMaxAge } = node.liveSettings.current;
    return node.party.keyAges().filter(({ ageMs }) => isOverdue(ageMs, keyMaxAge)).length;
  }),
  gauge(
    'key_shares',
    'Keys by the state of this node’s share',
    ({ party }) => {
      const statuses = party.keyAges().map(({ status: standing }) => standing);
      return new Map(
        [...new Set(statuses)].map((one) => [one, statuses.filter((s) => s === one).length]),
      );
    },
    'state',
  ),
  gauge(
    'approvals_waiting',
    'Questions that wait for the operator of this host',
    ({ party }) => party.pendingApprovals,
  ),
  gauge('last_backup_timestamp_seconds', 'When the last backup was made', ({ backups }) =>
    seconds(backups.last?.createdAtMs),
  ),
  // Audit log
  counter(
    'audit_rows_total',
    'Acts in the audit log since its beginning',
    ({ audit }) => audit.log.state.last,
  ),
  gauge(
    'audit_used_ratio',
    'Used part of the room for the audit log, 0 to 1',
    ({ audit }) => audit.log.state.used,
  ),
  gauge(
    'audit_waiting',
    'Acts that the disk has not taken yet',
    ({ audit }) => audit.log.state.waiting,
  ),
  counter(
    'audit_lost_total',
    'Acts that could not be written',
    ({ audit }) => audit.log.state.lost,
  ),
  counter(
    'audit_dropped_total',
    'Acts dropped because the room was full',
    ({ audit }) => audit.log.state.dropped,
  ),
  // Host and process
  gauge(
    'disk_free_bytes',
    'Free space for the data directory',
    ({ readiness }) => readiness.freeBytes,
  ),
  gauge(
    'host_troubles',
    'Troubles with disk, clock or network of this host',
    ({ readiness }) => readiness.failedChecks().length,
  ),
  counter('event_loop_busy_seconds_total', 'Time in which the event loop was not idle', () =>
    seconds(performance.eventLoopUtilization().active),
  ),
  ...PROCESS_METRICS.flatMap((metric) => [metric, { ...metric, name: `bzzz_${metric.name}` }]),
  processGauge(
    'nodejs_heap_size_used_bytes',
    'Memory of live and dead objects',
    () => process.memoryUsage().heapUsed,
  ),
  processGauge(
    'nodejs_external_memory_bytes',
    'Memory of buffers and native objects',
    () => process.memoryUsage().external,
  ),
];

export interface MetricReading extends Pick<MetricDefinition, 'name' | 'type' | 'help' | 'label'> {
  readonly samples: Samples;
}

export const readMetrics = (node: Node): readonly MetricReading[] =>
  METRICS.map(({ read, ...metric }) => ({ ...metric, samples: read(node) }));
