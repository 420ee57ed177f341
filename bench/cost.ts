/**
 * Measures the latency, the throughput and the total CPU time of all daemons per signature, against
 * noble in one process. The daemons and noble take turns, so that machine load affects both alike.
 * For ECDSA suites, the baseline is FROST with `ed25519`.
 *
 * A daemon defers the publication of results while it signs, so there are two kinds of line:
 *
 * - `sign-sustained` is the rate with 8 in flight over `--sustain N` signatures, which follow
 *   `--warm N` without a break. The default warm-up fills the publisher's queue, so the daemon must
 *   then publish as fast as it signs.
 * - `sign-cost` covers bursts: `--total N` signatures in `--rounds N` turns, for each of
 *   `--in-flight a,b`. The CPU time and `settled_rate_ratio` include the time until the daemons are
 *   idle again. `burst_rate_ratio` ends with the last response.
 *
 * Other options: `--suite` and `--shape t/n`. Idle CPU usage is measured for `--idle S` seconds and
 * subtracted. `--profile DIR` writes a CPU profile of each daemon. `--release` measures the release
 * 7c34aee0 instead of this checkout.
 */
import { loadavg } from 'node:os';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../test/support/cluster.ts';
import { openOldRelease } from '../test/support/old-release.ts';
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
    total: { type: 'string', default: '900' },
    warm: { type: 'string', default: '4500' },
    sustain: { type: 'string', default: '1500' },
    rounds: { type: 'string', default: '3' },
    idle: { type: 'string', default: '5' },
    profile: { type: 'string' },
    release: { type: 'boolean', default: false },
  },
});
const [t = 2, n = 3] = values.shape.split('/').map(Number);

const sum = (all: readonly number[]): number => all.reduce((total, one) => total + one, 0);

/** Noble's signatures per round. */
const NOBLE_RUNS = 20;
const SUSTAINED_IN_FLIGHT = 8;
/** The limit for each long phase. */
const BOUND_MS = 600_000;
/** The daemons are busy if together they use more than `BUSY_CPU_MS` within `SAMPLE_MS`. */
const SAMPLE_MS = 250;
const BUSY_CPU_MS = 15 * n;
/** Longer than any pause before a result is published or a replica of it is stored. */
const QUIET_MS = 3_500;

interface Batch extends SignedMany {
  /** CPU time of each daemon and of this process, from the start until the daemons have settled. */
  readonly cpu: readonly number[];
  readonly clientCpu: number;
  /** The time from the last response until the daemons' last work. */
  readonly deferredMs: number;
  /** The period that `cpu` covers. */
  readonly watchedMs: number;
}

function ownCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** Waits until the daemons are idle. @returns the time until their last work. */
async function settle({ nodes }: Cluster): Promise<number> {
  const started = performance.now();
  let busyAt = started;
  while (performance.now() - busyAt < QUIET_MS) {
    if (busyAt - started > BOUND_MS) throw new Error('the daemons do not become idle');
    const before = sum(nodes.map(cpuMs));
    await sleep(SAMPLE_MS);
    if (sum(nodes.map(cpuMs)) - before > BUSY_CPU_MS) busyAt = performance.now();
  }
  return busyAt - started;
}

const { profile } = values;
const release = values.release ? openOldRelease('7c34aee0') : undefined;
const subject = {
  program: values.release ? '7c34aee0' : 'checkout',
  suite: values.suite,
  shape: `${t}-of-${n}`,
};
const cluster = await Cluster.start(
  n,
  profile === undefined ? {} : { NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${resolve(profile)}` },
  undefined,
  release?.program,
);
try {
  const target = cluster.node(1);
  const key = await createKey(target, values.suite, t, n);
  const nobleOnce = nobleSigner(values.suite.startsWith('ecdsa-') ? 'ed25519' : values.suite, t, n);
  const timeNoble = async (): Promise<number[]> => {
    const times: number[] = [];
    while (times.length < NOBLE_RUNS) times.push(await timed(async () => nobleOnce()));
    return times;
  };

  // The first runs only warm noble up.
  await timeNoble();
  const nobleBefore = await timeNoble();
  const warm = await signMany(target, key, Number(values.warm), SUSTAINED_IN_FLIGHT, BOUND_MS);
  const long = await signMany(target, key, Number(values.sustain), SUSTAINED_IN_FLIGHT, BOUND_MS);
  await settle(cluster);
  const nobleAround = quantiles([...nobleBefore, ...(await timeNoble())]).p50;
  report('sign-sustained', {
    ...subject,
    in_flight: SUSTAINED_IN_FLIGHT,
    after: warm.signed,
    signed: long.signed,
    errors: long.errors,
    per_second: round((long.signed * 1_000) / long.ms, 1),
    noble_ms: nobleAround,
    rate_ratio: round((long.signed * nobleAround) / long.ms),
    load: round(loadavg()[0] ?? 0, 1),
  });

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
      const started = performance.now();
      if (name === 'noble') {
        const times = await timeNoble();
        nobleCpu += (ownCpuMs() - ownBefore) / NOBLE_RUNS / rounds;
        return times;
      }
      const many = await signMany(target, key, Math.ceil(Number(values.total) / rounds), name);
      const deferredMs = await settle(cluster);
      const watchedMs = performance.now() - started;
      const cpu = cluster.nodes.map((node, i) => cpuMs(node) - (before[i] ?? 0));
      batches
        .get(name)
        ?.push({ ...many, cpu, clientCpu: ownCpuMs() - ownBefore, deferredMs, watchedMs });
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
    const cpu = (sum(spent) - idlePerMs * total((one) => one.watchedMs)) / signed;
    const latency = quantiles(latencies.get(inFlight) ?? []);
    const errors: Record<string, number> = {};
    for (const [text, count] of all.flatMap((one) => Object.entries(one.errors))) {
      errors[text] = (errors[text] ?? 0) + count;
    }
    report('sign-cost', {
      ...subject,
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
      burst_per_second: round((signed * 1_000) / ms, 1),
      ms: latency,
      noble_ms: nobleMs,
      latency_ratio: round(latency.p50 / nobleMs),
      burst_rate_ratio: round((signed * nobleMs) / ms),
      settled_rate_ratio: round((signed * nobleMs) / (ms + total((one) => one.deferredMs))),
      load: round(loadavg()[0] ?? 0, 1),
    });
  }
  // A daemon writes its profile only on a clean exit.
  if (profile !== undefined) await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
} finally {
  await cluster.stop();
  release?.remove();
}
process.exit(0);
