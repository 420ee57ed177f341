/** Uses promtool to test when each alert starts and stops firing. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../../scripts/root.ts';
import { type Scenario, wrongAlerts } from '../support/metrics/promtool.ts';
import { lacks } from '../support/programs.ts';

const on = (instance: string, more = '', job = 'bzzz'): string =>
  `{job="${job}",instance="${instance}"${more}}`;
const A = on('a');
const DHT = on('a', ',component="dht"');
const RUNNING = { [`up${A}`]: '1x300', [`bzzz_info${A}`]: '1x300' };
/** A series that is `good` for ten minutes, `bad` until minute 99, and then `good` again. */
const outage = (good: number, bad: number): string => `${good}x9 ${bad}x89 ${good}x99`;
/** The alerts fire at the end of an {@link outage}, but not before or soon after it. */
const during = (...alerts: string[]) => ({ 9: [], 99: alerts.map((a) => `${a} a`), 120: [] });

const SCENARIOS: readonly Scenario[] = [
  {
    name: 'one of two daemons stops answering its proxy',
    series: {
      ...RUNNING,
      [`up${on('b')}`]: outage(1, 0),
      [`bzzz_info${on('b')}`]: '1x9 stale _x89 1x99',
    },
    firing: { 9: [], 13: ['BzzzDown b'], 99: ['BzzzDown b'], 101: [] },
  },
  {
    name: 'a target of the job bzzz has never reported a daemon',
    series: { ...RUNNING, [`up${on('b')}`]: '1x20', [`up${on('web', '', 'node')}`]: '0x20' },
    firing: { 5: ['BzzzDown b'] },
  },
  {
    name: 'node_exporter stops, or its text file is deleted, in a job with another name',
    series: {
      ...RUNNING,
      [`up${on('b', '', 'node')}`]: '1x9 0x60',
      [`bzzz_info${on('b', '', 'node')}`]: '1x9 stale',
      [`node_textfile_mtime_seconds${on('b', ',file="bzzz.prom"', 'node')}`]: '0+60x9 stale',
      [`up${on('c', '', 'node')}`]: '1x70',
      [`bzzz_info${on('c', '', 'node')}`]: '1x9 stale',
    },
    firing: { 9: [], 14: ['BzzzDown b', 'BzzzDown c'], 60: ['BzzzDown b', 'BzzzDown c'] },
  },
  {
    name: 'one file store grows steadily for four hours, and another by one upload',
    series: {
      ...RUNNING,
      [`bzzz_version_room_used_ratio${A}`]: '0.1+0.0002x240 0.148x60',
      [`bzzz_version_room_used_ratio${on('b')}`]: '0.1x100 0.5x200',
    },
    firing: { 30: [], 160: ['BzzzStoreFilling a'], 240: ['BzzzStoreFilling a'], 300: [] },
  },
  { name: 'no host reports', series: { other: '1x10' }, firing: { 5: ['BzzzDown'] } },
  {
    name: 'a fallback lasts, and then ends',
    series: {
      ...RUNNING,
      [`bzzz_fallback_events_total${DHT}`]: '0x9 1x190',
      [`bzzz_recovery_events_total${DHT}`]: '0x99 1x100',
    },
    firing: during('BzzzFellBack'),
  },
  {
    name: 'a fallback precedes the first scrape, and the operator later selects the local backend',
    series: {
      ...RUNNING,
      [`bzzz_fallback_events_total${DHT}`]: '3x60',
      [`bzzz_recovery_events_total${DHT}`]: '2x60',
      [`bzzz_backend${on('a', ',component="dht",backend="mock"')}`]: '_x30 1x30',
    },
    firing: { 20: ['BzzzFellBack a'], 40: [] },
  },
  {
    name: 'network requests fail after a long healthy period, and then succeed again',
    series: {
      ...RUNNING,
      [`bzzz_real_requests_total${DHT}`]: '1000000+10x200',
      [`bzzz_real_errors_total${DHT}`]: '0x9 0+5x89 445x100',
    },
    firing: during('BzzzNetworkErrors'),
  },
  {
    name: 'the audit log loses rows once, and its disk keeps failing',
    series: {
      ...RUNNING,
      [`bzzz_audit_lost_total${A}`]: '0x9 5x190',
      [`bzzz_audit_waiting${A}`]: outage(0, 4096),
    },
    firing: during('BzzzAuditLost'),
  },
  {
    name: 'a key refuses its first request, and five more an hour later',
    series: {
      ...RUNNING,
      [`bzzz_refused_requests_total${on('a', ',key="pay",rule="total",role="requester"')}`]:
        '_x10 1x59 6x60',
    },
    firing: { 9: [], 11: ['BzzzRefusedByPolicy a'], 30: [], 72: ['BzzzRefusedByPolicy a'], 90: [] },
  },
  {
    name: 'node_exporter uses much memory, but the daemon does not',
    series: {
      ...RUNNING,
      [`process_resident_memory_bytes${A}`]: '700000000x100',
      [`bzzz_process_resident_memory_bytes${A}`]: '100000000x100',
    },
    firing: { 99: [] },
  },
  {
    name: 'a new host is overloaded briefly, and later for two of every three minutes',
    series: {
      ...RUNNING,
      [`bzzz_overload_grace_seconds${A}`]: `2x4 0x44 ${'2 2 0 '.repeat(16)}0x30`,
    },
    firing: { 6: [], 12: [], 80: ['BzzzOverloaded a'], 120: [] },
  },
  {
    name: 'gauges are bad for a long time',
    series: {
      ...RUNNING,
      [`bzzz_ready${A}`]: outage(1, 0),
      [`bzzz_health${DHT}`]: outage(1, 0),
      [`bzzz_health${on('a', ',component="mpc"')}`]: outage(1, 0.5),
      [`bzzz_roster_voters${A}`]: '3x200',
      [`bzzz_voters_connected${A}`]: outage(3, 1),
      [`bzzz_keys_overdue${A}`]: outage(0, 1),
      [`bzzz_keys_without_backup${A}`]: outage(0, 1),
      ...Object.fromEntries(
        ['unusable', 'bad_share', 'no_spare', 'old_shares'].map((problem) => [
          `bzzz_keys_at_risk${on('a', `,problem="${problem}"`)}`,
          outage(0, 1),
        ]),
      ),
      [`bzzz_settings_differing${A}`]: outage(0, 1),
      [`bzzz_audit_used_ratio${A}`]: outage(0.1, 0.95),
      [`bzzz_disk_free_bytes${A}`]: outage(1e10, 1e8),
      [`bzzz_process_resident_memory_bytes${A}`]: outage(1e8, 7e8),
    },
    firing: during(
      'BzzzNotReady',
      'BzzzPartFailed',
      'BzzzPartDegraded',
      'BzzzNoMajority',
      'BzzzOneVoterFromNoMajority',
      'BzzzKeyOverdue',
      'BzzzKeyUnusable',
      'BzzzShareDamaged',
      'BzzzKeyNoSpare',
      'BzzzBackupOutdated',
      'BzzzOldSharesRetained',
      'BzzzSettingsDiffer',
      'BzzzStoreFull',
      'BzzzDiskFull',
      'BzzzMemoryGrows',
    ),
  },
  {
    name: 'snapshots fail, and the recovery lists differ',
    series: {
      ...RUNNING,
      [`bzzz_snapshot_failing${A}`]: outage(0, 1),
      [`bzzz_last_snapshot_timestamp_seconds${A}`]: outage(1, -200_000),
      [`bzzz_keys_at_risk${on('a', ',problem="no_snapshot"')}`]: outage(0, 1),
      [`bzzz_keys_at_risk${on('a', ',problem="recovery_mismatch"')}`]: outage(0, 1),
      [`bzzz_keys_at_risk${on('a', ',problem="unprotected"')}`]: outage(0, 1),
    },
    firing: during(
      'BzzzSnapshotMissing',
      'BzzzSnapshotOld',
      'BzzzSnapshotFailing',
      'BzzzRecoveryKeyMismatch',
      'BzzzKeyUnprotected',
    ),
  },
  {
    name: 'a cluster with recovery keys has never saved a snapshot',
    series: { ...RUNNING, [`bzzz_last_snapshot_timestamp_seconds${A}`]: outage(1, 0) },
    firing: during('BzzzSnapshotMissing'),
  },
  {
    name: 'the access lists fork, and a host is suspended',
    series: {
      ...RUNNING,
      [`bzzz_access_hosts${on('a', ',problem="fork"')}`]: outage(0, 1),
      [`bzzz_access_hosts${on('a', ',problem="suspended"')}`]: outage(0, 1),
    },
    firing: during('BzzzAccessFork', 'BzzzUsersRefused'),
  },
  {
    name: "a CA's list is not renewed and its certificate expires, until both are fixed",
    series: {
      ...RUNNING,
      [`bzzz_ca_problems${on('a', ',problem="list"')}`]: outage(0, 1),
      [`bzzz_ca_problems${on('a', ',problem="certificate"')}`]: outage(0, 1),
    },
    firing: during('BzzzCaProblem', 'BzzzRevocationListOld'),
  },
  {
    name: 'events keep occurring, and then stop',
    series: {
      ...RUNNING,
      [`bzzz_term${A}`]: '0x9 0+1x89 89x100',
      [`bzzz_sign_requests_dropped_total${A}`]: '0x9 0+1x89 89x100',
      [`bzzz_sessions_total${on('a', ',state="failed"')}`]: '0x9 0+1x89 89x100',
      [`bzzz_sessions_total${on('a', ',state="completed"')}`]: '0+5x200',
    },
    firing: {
      9: [],
      99: ['BzzzManyElections a', 'BzzzRequestsRefused a', 'BzzzSessionsFail a'],
      160: [],
    },
  },
  {
    name: 'the text file is no longer updated, on a host whose clock is wrong',
    series: {
      ...RUNNING,
      [`node_textfile_mtime_seconds${on('a', ',file="bzzz.prom"')}`]:
        '90000+60x9 90540x89 96000+60x30',
      [`node_textfile_mtime_seconds${on('a', ',file="/var/lib/apt.prom"')}`]: '1x130',
    },
    firing: { ...during('BzzzMetricsStale'), 17: ['BzzzMetricsStale a'] },
  },
];

it.skipIf(lacks('promtool')).each(SCENARIOS)('the right alerts fire when $name', (scenario) => {
  expect(wrongAlerts(scenario)).toBe('');
});

it('every alert fires in at least one scenario', () => {
  const rules = readFileSync(join(root, 'deploy/alerts.yaml'), 'utf8');
  const fired = SCENARIOS.flatMap(({ firing }) => Object.values(firing).flat());
  const names = new Set(fired.map((alert) => alert.split(' ')[0]));
  expect(names).toEqual(new Set(rules.match(/(?<=alert: )\w+/g)));
});
