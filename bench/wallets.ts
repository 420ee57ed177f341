/**
 * Measures how a production cluster's costs depend on its number of ECDSA keys. Two clusters run side
 * by side and take turns, so that other load on the machine affects both. A user with `keys:customer-`
 * creates and uses the keys through the library. CPU time is the sum of a cluster's daemons.
 *
 * Exits with 1 if signing or creating slows down by more than a quarter, or if another cost grows
 * faster than the number of keys.
 *
 * Options: --counts 100,1000  --rounds 10  --only sign,create  --cache DIR (keeps the filled clusters)
 */
import { statSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import bundle from '../test/support/bundle.ts';
import { replacementGuide, untilSettled } from '../test/support/guide-procedures.ts';
import { cpuOf, statusMb, watchUsage } from './cpu.ts';
import { wholeNumberReader } from './options.ts';
import { mean, report, round, timed } from './stats.ts';
import { WalletCluster } from './wallet-cluster.ts';

const { values } = parseArgs({
  options: {
    counts: { type: 'string', default: '100,1000' },
    rounds: { type: 'string', default: '10' },
    only: { type: 'string' },
    cache: { type: 'string' },
  },
});
const [few = 0, many = 0] = values.counts.split(',').map(Number);
const rounds = wholeNumberReader(values)('rounds', 1);
if (!(few > 0 && many > few)) throw new Error('--counts takes two increasing numbers');
const [CONSTANT, LINEAR] = [1.25, many / few];

type Figures = Readonly<Record<string, number>>;
type Work = (cluster: WalletCluster) => Promise<unknown>;

const clusters: WalletCluster[] = [];

/** Prints the figures of both clusters, and compares the first figure. */
function compare(what: string, target: number, [small = {}, large = {}]: readonly Figures[]): void {
  const ratio = round((Object.values(large)[0] ?? NaN) / (Object.values(small)[0] ?? NaN));
  const met = ratio <= target;
  if (!met) process.exitCode = 1;
  const load = round(loadavg()[0] ?? 0, 1);
  report(`wallet-${what}`, { few: small, many: large, ratio, target, met, load });
}

/**
 * Returns each cluster's mean costs of `work`.
 * @param finish waits for the background work after each turn, which counts only as CPU time.
 */
async function measure(
  turns: number,
  calls: number,
  work: Work,
  finish?: Work,
): Promise<Figures[]> {
  const sums = clusters.map((cluster) => ({ cluster, cpu: 0, wall: 0, client: 0 }));
  for (let turn = 0; turn < turns; turn++) {
    for (const sum of sums) {
      const { cluster } = sum;
      const before = new Map(cluster.hosts.map((host) => [host.pid, cpuOf([host])]));
      const own = cpuOf([process]);
      sum.wall += await timed(async () => {
        for (let call = 0; call < calls; call++) await work(cluster);
      });
      sum.client += cpuOf([process]) - own;
      await finish?.(cluster);
      for (const host of cluster.hosts) sum.cpu += cpuOf([host]) - (before.get(host.pid) ?? 0);
    }
  }
  const each = (total: number): number => round(total / turns / calls, 1);
  return sums.map(({ cpu, wall, client }) => ({
    cpu_ms: each(cpu),
    wall_ms: each(wall),
    client_cpu_ms: each(client),
  }));
}

const atRest: Work = (cluster) => cluster.untilAtRest();
const saved: Work = (cluster) => cluster.untilSaved();
const attic = ({ machines }: WalletCluster) => machines.get('attic');

const memory = ({ hosts }: WalletCluster): Figures => ({
  resident_mb: round(mean(hosts.map(({ pid }) => statusMb(pid, 'VmRSS'))), 0),
  peak_mb: round(Math.max(...hosts.map(({ pid }) => statusMb(pid, 'VmHWM'))), 0),
});

const PHASES: Readonly<Record<string, () => Promise<void>>> = {
  async idle() {
    const watches = clusters.map(({ hosts }) => watchUsage(hosts));
    await sleep(rounds * 6_000);
    compare(
      'idle',
      LINEAR,
      watches.map((usage) => ({ ...usage() })),
    );
    compare('memory', LINEAR, clusters.map(memory));
  },
  async sign() {
    const sign: Work = (cluster) => cluster.sign();
    await measure(1, rounds, sign);
    compare('sign', CONSTANT, await measure(rounds, 15, sign));
  },
  async status() {
    compare('status', LINEAR, await measure(rounds, 1, (one) => attic(one).sh('bzzz status')));
    for (const path of ['status', 'keys']) {
      const get: Work = (one) => attic(one).get(`/v1/${path}`);
      compare(`get-${path}`, LINEAR, await measure(rounds, 3, get));
    }
  },
  async create() {
    const create: Work = (cluster) => cluster.createKey();
    // The first snapshot after a start verifies all keys.
    await measure(1, 1, create, saved);
    compare('create', CONSTANT, await measure(1, 5 * rounds, create, saved));
    // A single key causes as many automatic snapshots as a batch.
    compare('create-single', LINEAR, await measure(2, 1, create, saved));
  },
  async snapshot() {
    const save: Work = (one) => attic(one).sh('bzzz snapshot save lab.snap');
    const costs = await measure(1, 1, save, atRest);
    const sizeOf = (one: WalletCluster) => statSync(join(attic(one).home, 'lab.snap')).size;
    compare(
      'snapshot',
      LINEAR,
      clusters.map((one, i) => ({ ...costs[i], bytes: sizeOf(one) })),
    );
  },
  async restart() {
    const restart: Work = async (cluster) => {
      await attic(cluster).kill('SIGTERM');
      await attic(cluster).start();
      await untilSettled(cluster.machines);
    };
    compare('restart', LINEAR, await measure(1, 1, restart, atRest));
  },
  async replace() {
    const replace: Work = async (cluster) => {
      const { machines } = cluster;
      await machines.get('office').wipe();
      const shed = await machines.addHost('shed');
      await machines.follow(replacementGuide(), 'office');
      await cluster.untilHeldBy(shed);
      report('wallet-moved', { keys: cluster.keys, ...memory(cluster) });
    };
    const costs = await measure(1, 1, replace, atRest);
    // The clusters have grown since they were filled, so compare the cost of one key.
    const perKey = ({ keys }: WalletCluster, i: number): Figures => ({
      cpu_ms_per_key: round((costs[i]?.cpu_ms ?? NaN) / keys, 0),
      ...costs[i],
    });
    compare('replace', CONSTANT, clusters.map(perKey));
    await measure(1, 1, (cluster) => cluster.sign());
  },
};

const phases = (values.only?.split(',') ?? Object.keys(PHASES)).map((name) => {
  const phase = PHASES[name];
  if (phase === undefined) throw new Error(`--only takes ${Object.keys(PHASES).join(', ')}`);
  return phase;
});
bundle();
try {
  for (const count of [few, many]) {
    const cluster = await WalletCluster.start();
    clusters.push(cluster);
    await cluster.fill(count, values.cache && join(values.cache, String(count)));
  }
  for (const phase of phases) await phase();
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
}
