/**
 * Grows one cluster of real daemons through the sizes in `--sizes`, and reports for each size:
 *
 * - the time to start the added daemons, `--wave N` at once, until every host sees all others as ready
 * - the CPU time, memory and received frames of an idle host, over `--seconds S`
 * - the latency of a 2-of-3 Ed25519 signature, and of a first read of a record on another host
 *
 * The idle measurement starts `--settle S` after the mesh is complete. Hosts copy records to the new
 * ones for about a minute, so a shorter time overstates the idle cost. If `elections` is not 0, the
 * machine was overloaded and the cluster was not idle.
 *
 * All daemons share this machine's cores, so the times of large clusters are upper bounds. The
 * default sizes take about two minutes. `--sizes 3,5,10,25,50` needs 8 GB of memory.
 *
 * With few cores, repeated elections can keep a large cluster from forming. The daemons inherit the
 * environment, so set `BZZZ_ELECTION_TIMEOUT=20s BZZZ_HEARTBEAT_INTERVAL=1s`. That heartbeat interval
 * is the one of an idle leader.
 */
import { randomBytes } from 'node:crypto';
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { framesReceived } from '../test/support/metrics/frames.ts';
import { cpuMs, watchUsage } from './cpu.ts';
import { createKey } from './signing.ts';
import { mean, quantiles, report, round, timed } from './stats.ts';

const MESH_TIMEOUT_MS = 600_000;
const WARM_UP = 10;
const SAMPLES = 20;

const { values } = parseArgs({
  options: {
    sizes: { type: 'string', default: '3,5,10' },
    wave: { type: 'string', default: '5' },
    settle: { type: 'string', default: '30' },
    seconds: { type: 'string', default: '10' },
  },
});
const sizes = values.sizes.split(',').map(Number);
if (!sizes.every((size, i) => Number.isInteger(size) && size > (sizes[i - 1] ?? 2))) {
  throw new Error('--sizes takes ascending numbers from 3, such as 3,5,10');
}
const seconds = Number(values.seconds);
const settle = Number(values.settle);
const wave = Number(values.wave);
if (!(seconds > 0 && settle > 0 && wave >= 1))
  throw new Error('--seconds, --settle and --wave take a positive number');

/** Waits for one host at a time, because polling all of them would slow a large cluster down. */
async function waitForMesh(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) {
    const seesAll = async (): Promise<boolean> => {
      const peers = await node.get<{ connected: boolean; ready: boolean }[]>('/v1/peers');
      return peers.filter((peer) => peer.connected && peer.ready).length === nodes.length - 1;
    };
    await until(`${node.name} sees all hosts`, seesAll, MESH_TIMEOUT_MS, 20 * nodes.length);
  }
}

async function grow(cluster: Cluster, size: number) {
  const added: TestNode[] = [];
  while (cluster.nodes.length < size) {
    const { invitation } = await cluster.founder.post<{ invitation: string }>('/v1/invitations');
    added.push(await cluster.enlist(invitation));
  }
  const totalCpuMs = (): number =>
    cluster.nodes.reduce((sum, node) => sum + (node.running ? cpuMs(node) : 0), 0);
  const cpuBefore = totalCpuMs();
  const ms = await timed(async () => {
    for (let at = 0; at < added.length; at += wave) {
      for (const node of added.slice(at, at + wave)) node.spawn();
      await waitForMesh(cluster.nodes.filter((node) => node.running));
    }
  });
  return {
    added: added.length,
    seconds: round(ms / 1_000, 1),
    cpu_seconds_of_all_hosts: round((totalCpuMs() - cpuBefore) / 1_000, 1),
  };
}

async function highestTerm([node]: readonly TestNode[]): Promise<number> {
  const peers = (await node?.get<{ term: number | null }[]>('/v1/peers')) ?? [];
  return Math.max(0, ...peers.map(({ term }) => term ?? 0));
}

async function measureIdle(nodes: readonly TestNode[]) {
  const sample = async () => {
    const frames = await Promise.all(nodes.map(framesReceived));
    return { frames: mean(frames.map((one) => one.direct + one.gossip)), at: performance.now() };
  };
  const termBefore = await highestTerm(nodes);
  const before = await sample();
  const usage = watchUsage(nodes);
  await sleep(seconds * 1_000);
  const used = usage();
  const after = await sample();
  const frames = ((after.frames - before.frames) * 1_000) / (after.at - before.at);
  const elections = (await highestTerm(nodes)) - termBefore;
  return { ...used, frames_received_per_second: round(frames, 1), elections };
}

/** @param prepare returns the operation to time. */
async function latency(prepare: () => Promise<() => Promise<unknown>>) {
  const times: number[] = [];
  for (let i = 0; i < WARM_UP + SAMPLES; i++) {
    const operation = await prepare();
    times.push(await timed(async () => void (await operation())));
  }
  const { p50, p95 } = quantiles(times.slice(WARM_UP));
  return { p50, p95 };
}

const signLatency = (node: TestNode, key: string) =>
  latency(
    async () => () => node.post('/v1/sign', { key, message: randomBytes(32).toString('hex') }),
  );

const readLatency = (writer: TestNode, reader: TestNode) =>
  latency(async () => {
    const { address } = await writer.post<{ address: string }>('/v1/records/put', {
      address: `ucxl://self:files@lab:bench/${randomBytes(8).toString('hex')}`,
      bytes: randomBytes(1_024).toString('hex'),
      ack: 'quorum',
    });
    return () => reader.get(`/v1/records/get?address=${encodeURIComponent(address)}`);
  });

const cluster = await Cluster.start(1);
try {
  const { founder, nodes } = cluster;
  let key: string | undefined;
  for (const size of sizes) {
    const mesh = await grow(cluster, size);
    key ??= await createKey(founder, 'ed25519', 2, 3);
    await sleep(settle * 1_000);
    report('scale', {
      hosts: size,
      mesh,
      idle: await measureIdle(nodes),
      sign_ms: await signLatency(founder, key),
      read_ms: await readLatency(founder, cluster.node(size - 1)),
      load: round(loadavg()[0] ?? 0, 1),
    });
  }
} finally {
  await cluster.stop();
}
process.exit();
