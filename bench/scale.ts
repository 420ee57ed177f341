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
 * `--growth-only` reports only the first item, with its CPU time and elections. It still waits
 * `--settle S` between two sizes. `--results N` fills the record store with N signing results at the
 * first size. `--program CHECKOUT` runs the daemons of another built checkout, for example:
 *
 *     npm run bench -- scale --growth-only --sizes 10,25 --program ../bzzz-0.4
 *
 * Progress goes to standard error. If a step fails or a wave takes longer than `--timeout S`, the
 * row has the results so far and an `error`. The run ends only if the mesh did not form.
 */
import { randomBytes } from 'node:crypto';
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText } from '../src/base/errors.ts';
import type { TestNode } from '../test/support/cluster.ts';
import { framesReceived } from '../test/support/metrics/frames.ts';
import { watchUsage } from './cpu.ts';
import { grow, highestTerm, startFounder } from './large-cluster.ts';
import { createKey, signMany } from './signing.ts';
import { mean, quantiles, report, round, timed } from './stats.ts';

const WARM_UP = 10;
const SAMPLES = 20;
const SIGNING_CLIENTS = 8;
const FILL_TIMEOUT_MS = 3_600_000;

const { values } = parseArgs({
  options: {
    sizes: { type: 'string', default: '3,5,10' },
    wave: { type: 'string', default: '5' },
    timeout: { type: 'string', default: '300' },
    settle: { type: 'string', default: '60' },
    seconds: { type: 'string', default: '20' },
    'growth-only': { type: 'boolean', default: false },
    results: { type: 'string', default: '0' },
    program: { type: 'string' },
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
const results = Number(values.results);
if (!Number.isInteger(results) || results < 0) throw new Error('--results takes a whole number');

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

/** Creates the key, and signs with it `--results` times. */
async function fill(node: TestNode): Promise<string> {
  const key = await createKey(node, 'ed25519', 2, 3);
  if (results === 0) return key;
  const { latencies } = await signMany(node, key, results, SIGNING_CLIENTS, FILL_TIMEOUT_MS);
  if (latencies.length < results) throw new Error(`signed only ${latencies.length} of ${results}`);
  return key;
}

const cluster = await startFounder(values.program);
try {
  const { founder, nodes } = cluster;
  let key: string | undefined;
  for (const size of sizes) {
    const mesh = await orError(grow(cluster, size, wave, timeout));
    if ('error' in mesh) {
      report('scale', { hosts: size, mesh });
      break;
    }
    if (values['growth-only']) {
      report('scale', { hosts: size, results: key === undefined ? 0 : results, mesh });
      if (size === sizes.at(-1)) break;
    }
    key ??= await fill(founder);
    await sleep(settle * 1_000);
    if (values['growth-only']) continue;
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
