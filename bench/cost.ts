/**
 * Measures the latency, the throughput and the total CPU time of all daemons per signature, against
 * noble in one process. The daemons and noble take turns, so that machine load affects both alike.
 * For ECDSA suites, the baseline is FROST with `ed25519`.
 *
 * Options: `--suite`, `--shape t/n`, `--in-flight a,b`, and `--total N` signatures for each of these
 * in `--rounds N` turns, after `--warm N`. Idle CPU usage is measured for `--idle S` seconds and
 * subtracted. `--profile DIR` writes a CPU profile of each daemon.
 */
import { loadavg } from 'node:os';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../test/support/cluster.ts';
import { cpuMs } from './cpu.ts';
import { interleave } from './interleave.ts';
import { nobleSigner } from './noble.ts';
import { createKey, type SignedMany, signMany } from './signing.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    suite: { type: 'string', default: 'ed25519' },
    shape: { type: 'string', default: '2/3' },
    'in-flight': { type: 'string', default: '1,8' },
    total: { type: 'string', default: '1500' },
    warm: { type: 'string', default: '2000' },
    rounds: { type: 'string', default: '5' },
    idle: { type: 'string', default: '5' },
    profile: { type: 'string' },
  },
});
const [t = 2, n = 3] = values.shape.split('/').map(Number);

const sum = (all: readonly number[]): number => all.reduce((total, one) => total + one, 0);

/** Noble's signatures per round. */
const NOBLE_RUNS = 20;
/** Daemons publish results after they respond. That work belongs to the batch that caused it. */
const SETTLE_MS = 500;

interface Batch extends SignedMany {
  /** CPU time of each daemon and of this process, from the start until the daemons have settled. */
  readonly cpu: readonly number[];
  readonly clientCpu: number;
}

function ownCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

const { profile } = values;
const cluster = await Cluster.start(
  n,
  profile === undefined ? {} : { NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${resolve(profile)}` },
);
try {
  const target = cluster.node(1);
  const key = await createKey(target, values.suite, t, n);
  const nobleOnce = nobleSigner(values.suite.startsWith('ecdsa-') ? 'ed25519' : values.suite, t, n);
  await signMany(target, key, Number(values.warm), 8);
  await sleep(SETTLE_MS);

  const rounds = Number(values.rounds);
  const batches = new Map(
    values['in-flight'].split(',').map((text): [number, Batch[]] => [Number(text), []]),
  );
  let nobleCpu = 0;
  const latencies = await interleave(
    ['noble' as const, ...batches.keys()],
    rounds,
    async (name) => {
      const [before, ownBefore] = [cluster.nodes.map(cpuMs), ownCpuMs()];
      if (name === 'noble') {
        const times: number[] = [];
        while (times.length < NOBLE_RUNS) times.push(await timed(async () => nobleOnce()));
        nobleCpu += (ownCpuMs() - ownBefore) / NOBLE_RUNS / rounds;
        return times;
      }
      const many = await signMany(target, key, Math.ceil(Number(values.total) / rounds), name);
      await sleep(SETTLE_MS);
      const cpu = cluster.nodes.map((node, i) => cpuMs(node) - (before[i] ?? 0));
      batches.get(name)?.push({ ...many, cpu, clientCpu: ownCpuMs() - ownBefore });
      return many.latencies;
    },
  );

  const idleFrom = sum(cluster.nodes.map(cpuMs));
  const idleMs = await timed(() => sleep(Number(values.idle) * 1_000));
  const idlePerMs = (sum(cluster.nodes.map(cpuMs)) - idleFrom) / idleMs;

  const nobleMs = quantiles(latencies.get('noble') ?? []).p50;
  for (const [inFlight, all] of batches) {
    const total = (pick: (batch: Batch) => number): number => sum(all.map(pick));
    const [signed, ms] = [total((one) => one.signed), total((one) => one.ms)];
    const spent = cluster.nodes.map((_node, i) => total((one) => one.cpu[i] ?? 0));
    const cpu = (sum(spent) - idlePerMs * (ms + rounds * SETTLE_MS)) / signed;
    const latency = quantiles(latencies.get(inFlight) ?? []);
    const errors: Record<string, number> = {};
    for (const [text, count] of all.flatMap((one) => Object.entries(one.errors))) {
      errors[text] = (errors[text] ?? 0) + count;
    }
    report('sign-cost', {
      suite: values.suite,
      shape: `${t}-of-${n}`,
      in_flight: inFlight,
      signed,
      errors,
      attempts: round(total((one) => one.attempts) / signed),
      cpu_ms: round(cpu),
      idle_cpu_ms_per_second: round(idlePerMs * 1_000),
      noble_cpu_ms: round(nobleCpu),
      cpu_ratio: round(cpu / nobleCpu),
      cpu_ms_by_node: spent.map((one) => round(one / signed)),
      cpu_ms_client: round(total((one) => one.clientCpu) / signed),
      per_second: round((signed * 1_000) / ms, 1),
      ms: latency,
      noble_ms: nobleMs,
      latency_ratio: round(latency.p50 / nobleMs),
      rate_ratio: round((signed * nobleMs) / ms),
      load: round(loadavg()[0] ?? 0, 1),
    });
  }
  // A daemon writes its profile only on a clean exit.
  if (profile !== undefined) await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
} finally {
  await cluster.stop();
}
process.exit(0);
