/**
 * Measures the traffic of DHT anti-entropy on `--hosts N` daemons that store `--results N` signing
 * results. One more host joins, and its repair is compared with the bytes that it must hold. Then
 * all hosts run a pass every 10 seconds for `--seconds S`, and a round of passes is compared with
 * the bytes that they store. The traffic is all TCP payload between the daemons, including
 * heartbeats, as `ss` reports it. Exits non-zero if a ratio exceeds its target.
 */
import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { PeerId } from '../src/base/brands.ts';
import { LIMITS } from '../src/base/limits.ts';
import { nearest } from '../src/dht/replica-set.ts';
import { Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { cpuMs } from './cpu.ts';
import { fillCluster, metricOf, REPUBLISHED } from './seed-results.ts';
import { report, round } from './stats.ts';

const TARGETS = { join: 3, pass: 0.05 };
/** Each host runs one repair pass for each rank. */
const RANKS = 3;
const TIMEOUT_MS = 1_800_000;
const STORED = /^bzzz_record_store_bytes /;

const { values } = parseArgs({
  options: {
    hosts: { type: 'string', default: '3' },
    results: { type: 'string', default: '5000' },
    seconds: { type: 'string', default: '30' },
  },
});
const [hosts, results, seconds] = [+values.hosts, +values.results, +values.seconds];
if (![hosts, results].every((n) => Number.isInteger(n) && n > 0) || !(seconds >= 12))
  throw new Error('--hosts and --results take a positive whole number, and --seconds at least 12');

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);
const total = async (nodes: readonly TestNode[], metric: RegExp): Promise<number> =>
  sum(await Promise.all(nodes.map((node) => metricOf(node, metric))));

/** Returns the bytes that the open connections to the daemons' peer ports have carried. */
function traffic(nodes: readonly TestNode[]): number {
  const ports = nodes.map(({ port }) => `sport = :${port}`).join(' or ');
  const text = execFileSync('ss', ['-tinH', 'state', 'established', `( ${ports} )`]).toString();
  return sum([...text.matchAll(/bytes_(?:sent|received):(\d+)/g)].map(([, n]) => Number(n)));
}

async function untilEach(nodes: readonly TestNode[], what: string, metric: RegExp, least: number) {
  for (const node of nodes)
    await until(what, async () => (await metricOf(node, metric)) >= least, TIMEOUT_MS, 1_000);
}

const cluster = await Cluster.start(hosts);
try {
  const { nodes } = cluster;
  const records = await fillCluster(cluster, results);
  await untilEach(nodes, 'the first pass ends', REPUBLISHED, 1);

  const old = [...nodes];
  const repairs = /event="repairPass"/;
  const before = {
    bytes: traffic(old),
    cpu: sum(old.map(cpuMs)),
    repairs: await Promise.all(old.map((node) => metricOf(node, repairs))),
  };
  const joined = await cluster.add();
  const members = nodes.map(({ peerId }) => peerId as PeerId);
  const holdersOf = (key: Uint8Array) => nearest(key, members, LIMITS.replication);
  const owed = records.filter(({ key }) => holdersOf(key).includes(joined.peerId as PeerId));
  const needed = sum(owed.map(({ bytes }) => bytes));
  await untilEach([joined], 'the new host has its replicas', STORED, needed);
  for (const [i, node] of old.entries())
    await untilEach([node], 'the repair ends', repairs, (before.repairs[i] ?? 0) + RANKS);
  await sleep(2_000);
  const moved = traffic(nodes) - before.bytes;
  report('anti-entropy-join', {
    hosts: nodes.length,
    results,
    needed_bytes: needed,
    traffic_bytes: moved,
    ratio: round(moved / needed),
    cpu_ms: sum(nodes.map(cpuMs)) - before.cpu,
  });

  await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
  await Promise.all(nodes.map((node) => node.start({ BZZZ_REPUBLISH_INTERVAL: '10s' })));
  await cluster.meshed();
  await untilEach(nodes, 'the first pass ends', REPUBLISHED, 1);
  const [bytes, checked] = [traffic(nodes), await total(nodes, REPUBLISHED)];
  await sleep(seconds * 1_000);
  const sent = traffic(nodes) - bytes;
  // Hosts keep the replicas that the new host has taken over.
  const replicas = results * Math.min(hosts, LIMITS.replication) + owed.length;
  const rounds = ((await total(nodes, REPUBLISHED)) - checked) / replicas;
  const stored = await total(nodes, STORED);
  const ratio = sent / rounds / stored;
  report('anti-entropy-pass', {
    hosts: nodes.length,
    stored_bytes: stored,
    rounds: round(rounds, 1),
    traffic_bytes: sent,
    ratio: round(ratio, 4),
  });
  if (!(moved / needed <= TARGETS.join && ratio <= TARGETS.pass)) process.exitCode = 1;
} finally {
  await cluster.stop();
}
process.exit();
