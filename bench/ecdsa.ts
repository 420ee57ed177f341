/**
 * Benchmarks ECDSA signing through the control socket of real daemons. Each turn measures both
 * curves, an `ed25519` key on the same daemons, and noble's FROST ed25519 in this process. A ratio is
 * the median of the turns' ratios to noble.
 *
 * It also reports throughput with 8 concurrent requests, the daemons' memory and the first signature
 * after a restart. For each phase, it reports the new election terms and each daemon's longest event
 * loop stall in CPU time. It exits with 1 if a signature fails or a phase has an election. The
 * restarts come last and are not counted, because the restarted daemon may be the leader.
 *
 * Options: `--shapes 2/3,3/5`, `--turns N`, and `--seconds S` for each warm-up and throughput run.
 */
import { loadavg } from 'node:os';
import { parseArgs } from 'node:util';
import { type Cluster, until } from '../test/support/cluster.ts';
import { isConnected } from '../test/support/load/killer.ts';
import { LOOP_PROBE, maxLoopDelayMs } from '../test/support/loop-delay.ts';
import { cpuMs, residentMb } from './cpu.ts';
import { interleave } from './interleave.ts';
import { nobleSigner } from './noble.ts';
import { createKey, type SignedMany, signMany, startSigners } from './signing.ts';
import { medianOf, quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    shapes: { type: 'string', default: '2/3,3/5' },
    turns: { type: 'string', default: '12' },
    seconds: { type: 'string', default: '5' },
  },
});
const turns = Number(values.turns);
const boundMs = Number(values.seconds) * 1_000;
if (!(turns > 0 && boundMs > 0)) throw new Error('--turns and --seconds take positive numbers');

const SUITES = ['ecdsa-secp256k1', 'ecdsa-p256', 'ed25519'] as const;
const PER_TURN = 5;
const IN_FLIGHT = 8;

interface Subject {
  readonly cluster: Cluster;
  readonly shape: string;
  /** Key names by suite. */
  readonly keys: ReadonlyMap<string, string>;
  readonly noble: () => void;
}

/** Signs on the second host. Reports failed signatures. */
async function sign(
  { cluster, shape, keys }: Subject,
  suite: string,
  total: number,
  inFlight: number,
): Promise<SignedMany> {
  const many = await signMany(cluster.node(1), keys.get(suite)!, total, inFlight, boundMs);
  if (Object.keys(many.errors).length > 0) {
    report('failed', { suite, shape, errors: many.errors });
    process.exitCode = 1;
  }
  return many;
}

/** @returns noble's median time in ms. */
async function latency(subject: Subject): Promise<number> {
  const medians = await interleave(['noble', ...SUITES], turns, async (name) => {
    if (name !== 'noble')
      return [quantiles((await sign(subject, name, PER_TURN, 1)).latencies).p50];
    const times: number[] = [];
    for (let i = 0; i < PER_TURN; i++) times.push(await timed(async () => subject.noble()));
    return [quantiles(times).p50];
  });
  const noble = medians.get('noble')!;
  for (const suite of SUITES) {
    const own = medians.get(suite)!;
    report('ecdsa-latency', {
      suite,
      shape: subject.shape,
      p50_ms: quantiles(own).p50,
      noble_ms: quantiles(noble).p50,
      ...medianOf(own.map((ms, turn) => ms / noble[turn]!)),
      load: round(loadavg()[0] ?? 0, 1),
    });
  }
  return quantiles(noble).p50;
}

async function throughput(subject: Subject, suite: string, nobleMs: number): Promise<void> {
  const spentMs = (): number => subject.cluster.nodes.reduce((sum, node) => sum + cpuMs(node), 0);
  const before = spentMs();
  const { signed, attempts, latencies, ms } = await sign(subject, suite, Infinity, IN_FLIGHT);
  report('ecdsa-throughput', {
    suite,
    shape: subject.shape,
    in_flight: IN_FLIGHT,
    per_second: round((signed * 1_000) / ms, 1),
    ratio: round(ms / signed / nobleMs),
    cpu_ms: round((spentMs() - before) / signed),
    attempts: round(attempts / signed),
    ms: quantiles(latencies),
  });
}

/** The first signature on a restarted host waits for its OT setups, and runs unoptimized code. */
async function restart(subject: Subject, suite: string): Promise<void> {
  const node = subject.cluster.node(1);
  await node.kill('SIGKILL');
  const connectedMs = await timed(async () => {
    await node.start();
    await until('reconnected', () => isConnected(node, subject.cluster.nodes), 60_000, 10);
  });
  const [first = Number.NaN] = (await sign(subject, suite, 1, 1)).latencies;
  const { shape } = subject;
  report('ecdsa-restart', {
    suite,
    shape,
    connected_ms: round(connectedMs),
    first_ms: round(first),
  });
}

async function highestTerm({ nodes }: Cluster): Promise<number> {
  const all = await Promise.all(nodes.map((node) => node.get<{ term: number }>('/v1/status')));
  return Math.max(...all.map(({ term }) => term));
}

/** Runs a phase, and reports its elections and stalls. */
async function watch<T>(
  { cluster, shape }: Pick<Subject, 'cluster' | 'shape'>,
  phase: string,
  run: () => Promise<T>,
): Promise<T> {
  const stalls = (): Promise<number[]> => Promise.all(cluster.nodes.map(maxLoopDelayMs));
  const before = await highestTerm(cluster);
  await stalls();
  const result = await run();
  const newTerms = (await highestTerm(cluster)) - before;
  report('ecdsa-election', {
    shape,
    phase,
    new_terms: newTerms,
    longest_stall_ms: await stalls(),
    load: round(loadavg()[0] ?? 0, 1),
  });
  if (newTerms > 0) process.exitCode = 1;
  return result;
}

async function measure(cluster: Cluster, t: number, n: number): Promise<void> {
  const memory = (): number[] => cluster.nodes.map((node) => round(residentMb(node), 0));
  const before = memory();
  const shape = `${t}-of-${n}`;
  const keys = new Map<string, string>();
  const subject = { cluster, shape, keys, noble: nobleSigner('ed25519', t, n) };
  for (const suite of SUITES) {
    const create = () => createKey(cluster.node(1), suite, t, n);
    keys.set(suite, await watch(subject, `keygen ${suite}`, create));
  }
  for (const suite of SUITES)
    await watch(subject, `warm-up ${suite}`, () => sign(subject, suite, 100, IN_FLIGHT));
  const nobleMs = await watch(subject, 'latency', () => latency(subject));
  for (const suite of SUITES)
    await watch(subject, `throughput ${suite}`, () => throughput(subject, suite, nobleMs));
  report('ecdsa-memory', { shape, resident_mb_before: before, resident_mb_after: memory() });
  for (const suite of SUITES) await restart(subject, suite);
}

for (const shape of values.shapes.split(',')) {
  const [t = 2, n = 3] = shape.split('/').map(Number);
  const cluster = await startSigners(n, { NODE_OPTIONS: `--import ${LOOP_PROBE}` });
  try {
    await measure(cluster, t, n);
  } finally {
    await cluster.stop();
  }
}
process.exit();
