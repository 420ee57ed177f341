/**
 * Compares the CPU time and resident memory of five idle daemons with those of five idle etcd
 * members. Both clusters run side by side with their default settings, and the daemons hold three
 * keys. `--settle S` is the time before the measurement, and `--seconds S` its duration. Use 300 or
 * more to include the rarest periodic work. Exits non-zero if a leader changes.
 *
 * `--results N` stores N signing results on every host. `--interval S` shortens the hourly pass over
 * the records, so that a short run includes it, which overstates its cost. The run then exits
 * non-zero if it covered no full pass. Try `--results 50000 --interval 300 --seconds 360`.
 *
 * `--keys N` adds 2-of-3 Ed25519 keys until there are N. Afterwards, every host challenges all
 * holders once, as it does daily. `bzzz doctor` triggers that check, so the reported CPU time
 * includes its other checks and a few idle seconds.
 */

import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { KeyView } from '../src/mpc/api/responses.ts';
import { Cluster, until } from '../test/support/cluster.ts';
import { agreedLeader } from '../test/support/election.ts';
import { holdKeys } from '../test/support/held-keys.ts';
import { cpuMs, watchUsage } from './cpu.ts';
import { ETCD_DEFAULTS, EtcdCluster, etcdVersion } from './etcd.ts';
import { fillCluster, metricOf, REPUBLISHED } from './seed-results.ts';
import { createKey } from './signing.ts';
import { mean, report, round } from './stats.ts';

const HOSTS = 5;
const HOLDERS = 3;
const SUITES = ['ed25519', 'secp256k1-tr', 'ecdsa-p256'];
/** A daemon that uses less CPU time than this per second has finished its checks. */
const QUIET_MS = 30;
const CHECK_TIMEOUT_MS = 300_000;

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: String(SUITES.length) },
    results: { type: 'string', default: '0' },
    interval: { type: 'string' },
    settle: { type: 'string', default: '40' },
    seconds: { type: 'string', default: '60' },
  },
});
const [settle, seconds] = [Number(values.settle), Number(values.seconds)];
if (!(settle >= 0 && seconds > 0))
  throw new Error('--settle and --seconds take a number of seconds');
const keys = Number(values.keys);
if (!Number.isInteger(keys) || keys < SUITES.length)
  throw new Error(`--keys takes a whole number of at least ${SUITES.length}`);
const results = Number(values.results);
if (!Number.isInteger(results) || results < 0) throw new Error('--results takes a whole number');
const { interval } = values;
if (interval !== undefined && !/^[1-9]\d*$/.test(interval))
  throw new Error('--interval takes a whole number of seconds');
const version = etcdVersion();
if (version === undefined) {
  report('idle-cost', { skipped: 'etcd is not installed' });
  process.exit();
}

/** Measures one check of all keys by all hosts, and fails unless it verified every share. */
async function measureCheck({ nodes }: Cluster): Promise<void> {
  // The check may outlast the request. Polling the daemons would add to their CPU time.
  const isQuiet = async (): Promise<boolean> => {
    const usage = watchUsage(nodes);
    await sleep(2_000);
    return usage().max_cpu_ms_per_second < QUIET_MS;
  };
  await until('the daemons are idle', isQuiet, CHECK_TIMEOUT_MS);
  const since = new Date().toISOString();
  const before = nodes.map(cpuMs);
  await Promise.all(nodes.map((node) => node.get('/v1/doctor')));
  await until('the check ends', isQuiet, CHECK_TIMEOUT_MS);
  const used = nodes.map((node, i) => cpuMs(node) - (before[i] ?? 0));
  for (const node of nodes) {
    const verified = (await node.get<KeyView[]>('/v1/keys'))
      .flatMap(({ redundancy }) => redundancy?.holders ?? [])
      .filter(({ share, checkedAt = '' }) => share === 'verified' && checkedAt >= since).length;
    if (verified !== keys * HOLDERS)
      throw new Error(`${node.name} verified ${verified} of ${keys * HOLDERS} shares`);
  }
  report('daily-check', {
    hosts: HOSTS,
    keys,
    cpu_ms_per_host: round(mean(used)),
    max_cpu_ms: Math.max(...used),
  });
}

/** Returns the number of records that each host's passes have covered. */
const republished = ({ nodes }: Cluster): Promise<number[]> =>
  Promise.all(nodes.map((node) => metricOf(node, REPUBLISHED)));

const env = interval === undefined ? {} : { BZZZ_REPUBLISH_INTERVAL: `${interval}s` };
const cluster = await Cluster.start(HOSTS, env);
const etcd = new EtcdCluster(ETCD_DEFAULTS);
try {
  for (const suite of SUITES) await createKey(cluster.founder, suite, 2, HOLDERS);
  if (keys > SUITES.length) await holdKeys(cluster, keys - SUITES.length, HOLDERS);
  if (results > 0) await fillCluster(cluster, results);
  for (const node of cluster.nodes) {
    const isChecked = async (): Promise<boolean> =>
      (await node.get<KeyView[]>('/v1/keys')).every((key) => key.redundancy?.verified === HOLDERS);
    await until('the check after startup ends', isChecked, CHECK_TIMEOUT_MS, 3_000);
  }
  await etcd.start(HOSTS);
  const terms = async (): Promise<number> =>
    (await agreedLeader(cluster.nodes)).term + (await etcd.node(0).status()).raftTerm;
  const termsBefore = await terms();
  await sleep(settle * 1_000);

  const covered = await republished(cluster);
  const [bzzzUsage, etcdUsage] = [watchUsage(cluster.nodes), watchUsage(etcd.nodes)];
  await sleep(seconds * 1_000);
  const [ours, theirs] = [bzzzUsage(), etcdUsage()];
  const elections = (await terms()) - termsBefore;
  const fewest = Math.min(...(await republished(cluster)).map((n, i) => n - (covered[i] ?? 0)));
  report('idle-cost', {
    hosts: HOSTS,
    keys,
    ...(results > 0 && { results, passes: Math.floor(fewest / results) }),
    seconds,
    bzzz: ours,
    etcd: { version, ...theirs },
    cpu_ratio: round(ours.cpu_ms_per_second / theirs.cpu_ms_per_second),
    memory_ratio: round(ours.resident_mb / theirs.resident_mb),
    elections,
    load: round(loadavg()[0] ?? 0, 1),
  });
  if (elections > 0 || (interval !== undefined && fewest < results)) process.exitCode = 1;
  await measureCheck(cluster);
} finally {
  await Promise.all([cluster.stop(), etcd.stop()]);
}
process.exit();
