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
 * default sizes take about five minutes. `--sizes 3,5,10,25,50` needs 8 GB of memory.
 *
 * Progress goes to standard error. If a step fails or a wave takes longer than `--timeout S`, the
 * row has the results so far and an `error`. The run ends only if the mesh did not form.
 */
import { randomBytes } from 'node:crypto';
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText } from '../src/base/errors.ts';
import { Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { framesReceived } from '../test/support/metrics/frames.ts';
import { cpuMs, watchUsage } from './cpu.ts';
import { createKey } from './signing.ts';
import { mean, quantiles, report, round, timed } from './stats.ts';

const WARM_UP = 10;
const SAMPLES = 20;

const { values } = parseArgs({
  options: {
    sizes: { type: 'string', default: '3,5,10' },
    wave: { type: 'string', default: '5' },
    timeout: { type: 'string', default: '300' },
    settle: { type: 'string', default: '60' },
    seconds: { type: 'string', default: '20' },
  },
});
const sizes = values.sizes.split(',').map(Number);
if (!sizes.every((size, i) => Number.isInteger(size) && size > (sizes[i - 1] ?? 2))) {
  throw new Error('--sizes takes ascending numbers from 3, such as 3,5,10');
}
const seconds = Number(values.seconds);
const settle = Number(values.settle);
const wave = Number(values.wave);
const timeout = Number(values.timeout);
if (!(seconds > 0 && settle > 0 && wave >= 1 && timeout > 0))
  throw new Error('--seconds, --settle, --wave and --timeout take a positive number');

/** Waits for one host at a time, because polling all of them would slow a large cluster down. */
async function waitForMesh(nodes: readonly TestNode[]): Promise<void> {
  const deadline = performance.now() + timeout * 1_000;
  // The newest hosts finish last.
  for (const node of nodes.toReversed()) {
    let seen = 0;
    const seesAll = async (): Promise<boolean> => {
      const peers = await node.get<{ connected: boolean; ready: boolean }[]>('/v1/peers');
      seen = peers.filter((peer) => peer.connected && peer.ready).length;
      return seen === nodes.length - 1;
    };
    const what = (): string =>
      node.running
        ? `${node.name} sees ${seen} of ${nodes.length - 1} hosts`
        : `${node.name} ended`;
    await until(what, seesAll, Math.round(deadline - performance.now()), 20 * nodes.length);
  }
}

async function grow(cluster: Cluster, size: number) {
  const { founder, nodes } = cluster;
  const added = size - nodes.length;
  const totalCpuMs = (): number =>
    nodes.reduce((sum, node) => sum + (node.running ? cpuMs(node) : 0), 0);
  const [cpuBefore, termBefore] = [totalCpuMs(), await highestTerm(nodes)];
  let ms = 0;
  while (nodes.length < size) {
    const joining: TestNode[] = [];
    while (joining.length < wave && nodes.length < size) {
      const { invitation } = await founder.post<{ invitation: string }>('/v1/invitations');
      joining.push(await cluster.enlist(invitation));
    }
    const waveMs = await timed(async () => {
      for (const node of joining) node.spawn();
      await waitForMesh(nodes);
    });
    ms += waveMs;
    process.stderr.write(`${nodes.length} hosts meshed in ${round(waveMs / 1_000, 1)} s\n`);
  }
  return {
    added,
    seconds: round(ms / 1_000, 1),
    cpu_seconds_of_all_hosts: round((totalCpuMs() - cpuBefore) / 1_000, 1),
    elections: (await highestTerm(nodes)) - termBefore,
  };
}

async function highestTerm([node]: readonly TestNode[]): Promise<number> {
  const peers = (await node?.get<{ term: number | null }[]>('/v1/peers')) ?? [];
  // A founder without peers is in term 1.
  return Math.max(1, ...peers.map(({ term }) => term ?? 0));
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

/** Returns the result of one step, or its error, so that the other steps of the row survive. */
const orError = <T>(step: Promise<T>): Promise<T | { error: string }> =>
  step.catch((thrown: unknown) => {
    process.exitCode = 1;
    return { error: errorText(thrown) };
  });

const cluster = await Cluster.start(1);
try {
  const { founder, nodes } = cluster;
  let key: string | undefined;
  for (const size of sizes) {
    const mesh = await orError(grow(cluster, size));
    if ('error' in mesh) {
      report('scale', { hosts: size, mesh });
      break;
    }
    key ??= await createKey(founder, 'ed25519', 2, 3);
    await sleep(settle * 1_000);
    report('scale', {
      hosts: size,
      mesh,
      idle: await orError(measureIdle(nodes)),
      sign_ms: await orError(signLatency(founder, key)),
      read_ms: await orError(readLatency(founder, cluster.node(size - 1))),
      load: round(loadavg()[0] ?? 0, 1),
    });
  }
} finally {
  await cluster.stop();
}
process.exit();
