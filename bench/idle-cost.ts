/**
 * Compares the CPU time and resident memory of five idle daemons with those of five idle etcd
 * members. Both clusters run side by side with their default settings, and the daemons hold three
 * keys. `--settle S` is the time before the measurement, and `--seconds S` its duration. Use 300 or
 * more to include the rarest periodic work. Exits non-zero if a leader changes.
 */
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../test/support/cluster.ts';
import { agreedLeader } from '../test/support/election.ts';
import { watchUsage } from './cpu.ts';
import { EtcdCluster, etcdVersion } from './etcd.ts';
import { createKey } from './signing.ts';
import { report, round } from './stats.ts';

const HOSTS = 5;
const ETCD_DEFAULTS = { heartbeatMs: 100, electionMs: 1_000 };

const { values } = parseArgs({
  options: {
    settle: { type: 'string', default: '40' },
    seconds: { type: 'string', default: '60' },
  },
});
const [settle, seconds] = [Number(values.settle), Number(values.seconds)];
if (!(settle >= 0 && seconds > 0))
  throw new Error('--settle and --seconds take a number of seconds');
const version = etcdVersion();
if (version === undefined) {
  report('idle-cost', { skipped: 'etcd is not installed' });
  process.exit();
}

const cluster = await Cluster.start(HOSTS);
const etcd = new EtcdCluster(ETCD_DEFAULTS);
try {
  for (const suite of ['ed25519', 'secp256k1-tr', 'ecdsa-p256']) {
    await createKey(cluster.founder, suite, 2, 3);
  }
  await etcd.start(HOSTS);
  const terms = async (): Promise<number> =>
    (await agreedLeader(cluster.nodes)).term + (await etcd.node(0).status()).raftTerm;
  const termsBefore = await terms();
  await sleep(settle * 1_000);

  const [bzzzUsage, etcdUsage] = [watchUsage(cluster.nodes), watchUsage(etcd.nodes)];
  await sleep(seconds * 1_000);
  const [ours, theirs] = [bzzzUsage(), etcdUsage()];
  const elections = (await terms()) - termsBefore;
  report('idle-cost', {
    hosts: HOSTS,
    seconds,
    bzzz: ours,
    etcd: { version, ...theirs },
    cpu_ratio: round(ours.cpu_ms_per_second / theirs.cpu_ms_per_second),
    memory_ratio: round(ours.resident_mb / theirs.resident_mb),
    elections,
    load: round(loadavg()[0] ?? 0, 1),
  });
  if (elections > 0) process.exitCode = 1;
} finally {
  await Promise.all([cluster.stop(), etcd.stop()]);
}
process.exit();
