/**
 * Measures the latency, the throughput and the total CPU time of all daemons per signature, against
 * noble in one process. For ECDSA suites, the baseline is FROST with `ed25519`.
 *
 * The speed of a shared machine changes within seconds. The daemons and noble therefore take short
 * turns, and each turn of the daemons is compared with the noble turn that follows it. The daemons
 * are frozen during noble's turns, so that they neither slow it down nor catch up on deferred work.
 *
 * For about a minute after hosts have joined, they check each other's replicas of all records. That
 * work is no part of a signature, so signing starts after `--settle N` seconds.
 *
 * A daemon defers the publication of results during a short burst, so there are two kinds of line:
 *
 * - `sign-sustained` is the rate with 8 in flight over `--sustain N` signatures, which follow
 *   `--warm N` without a break. The daemon must then publish as fast as it signs. If it did,
 *   `deferred_ms`, the time until the daemons are idle, is a few seconds.
 * - `sign-cost` covers bursts: `--total N` signatures in `--rounds N` bursts, for each of
 *   `--in-flight a,b`. The CPU time includes the work until the daemons are idle again.
 *
 * Other options: `--suite` and `--shape t/n`. `--profile DIR` writes a CPU profile of each daemon.
 * `--release` measures the previous release instead of this checkout.
 */
import { loadavg } from 'node:os';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../test/support/cluster.ts';
import { openOldRelease, PREVIOUS_RELEASE } from '../test/support/old-release.ts';
import { cpuMs, residentMb } from './cpu.ts';
import { nobleSigner } from './noble.ts';
import { createKey, type SignedMany, signMany } from './signing.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    suite: { type: 'string', default: 'ed25519' },
    shape: { type: 'string', default: '2/3' },
    'in-flight': { type: 'string', default: '1,8' },
    settle: { type: 'string', default: '60' },
    total: { type: 'string', default: '1200' },
    warm: { type: 'string', default: '3000' },
    sustain: { type: 'string', default: '3000' },
    rounds: { type: 'string', default: '4' },
    profile: { type: 'string' },
    release: { type: 'boolean', default: false },
  },
});
const [t = 2, n = 3] = values.shape.split('/').map(Number);

const sum = (all: readonly number[]): number => all.reduce((total, one) => total + one, 0);

/** The signatures per turn of the daemons. Many in flight need a longer turn to reach their rate. */
const turnSize = (inFlight: number): number => Math.max(50, 25 * inFlight);
/** Noble's signatures per turn. The daemons' pause must be shorter than their election timeout. */
const NOBLE_RUNS = 3;
const SUSTAINED_IN_FLIGHT = 8;
/** The limit for each long phase. */
const BOUND_MS = 600_000;
/** The daemons are busy if together they use more than `BUSY_CPU_MS` within `SAMPLE_MS`. */
const SAMPLE_MS = 250;
const BUSY_CPU_MS = 15 * n;
/** Longer than any pause before a result is published or a replica of it is stored. */
const QUIET_MS = 3_500;

/** A turn of the daemons, with the median time of noble's signatures right after it. */
interface Turn extends SignedMany {
  readonly nobleMs: number;
}

interface Burst {
  readonly turns: readonly Turn[];
  /** The CPU time of each daemon, from the start until the daemons are idle. */
  readonly cpu: readonly number[];
}

function summarize(turns: readonly Turn[]) {
  const total = (pick: (turn: Turn) => number): number => sum(turns.map(pick));
  const signed = total((turn) => turn.signed);
  const errors: Record<string, number> = {};
  for (const [text, count] of turns.flatMap((turn) => Object.entries(turn.errors))) {
    errors[text] = (errors[text] ?? 0) + count;
  }
  // `quantiles` rounds, so give it percentages.
  const percentages = turns.flatMap((turn) =>
    turn.latencies.map((ms) => (100 * ms) / turn.nobleMs),
  );
  return {
    signed,
    errors,
    attempts: round(total((turn) => turn.attempts) / signed),
    ms: quantiles(turns.flatMap((turn) => turn.latencies)),
    per_second: round((signed * 1_000) / total((turn) => turn.ms), 1),
    noble_ms: quantiles(turns.map((turn) => turn.nobleMs)).p50,
    latency_ratio: round(quantiles(percentages).p50 / 100, 3),
    rate_ratio: round(signed / total((turn) => turn.ms / turn.nobleMs)),
  };
}

/** Waits until the daemons are idle. @returns the time until their last work. */
async function waitUntilIdle({ nodes }: Cluster): Promise<number> {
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
const release = values.release ? openOldRelease() : undefined;
const subject = {
  program: values.release ? PREVIOUS_RELEASE : 'checkout',
  suite: values.suite,
  shape: `${t}-of-${n}`,
};
const cluster = await Cluster.start(
  n,
  profile === undefined ? {} : { NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${resolve(profile)}` },
  undefined,
  release?.program,
);
const signalAll = (signal: NodeJS.Signals) =>
  Promise.all(cluster.nodes.map((node) => node.kill(signal)));
try {
  const target = cluster.node(1);
  const key = await createKey(target, values.suite, t, n);
  const nobleOnce = nobleSigner(values.suite.startsWith('ecdsa-') ? 'ed25519' : values.suite, t, n);
  const timeNoble = async (runs: number): Promise<number> => {
    const times: number[] = [];
    while (times.length < runs) times.push(await timed(async () => nobleOnce()));
    return quantiles(times).p50;
  };
  const takeTurns = async (count: number, inFlight: number): Promise<Turn[]> => {
    const turns: Turn[] = [];
    for (let left = count; left > 0; left -= turnSize(inFlight)) {
      const many = await signMany(target, key, Math.min(left, turnSize(inFlight)), inFlight);
      await signalAll('SIGSTOP');
      turns.push({ ...many, nobleMs: await timeNoble(NOBLE_RUNS) });
      await signalAll('SIGCONT');
    }
    return turns;
  };

  await sleep(1_000 * Number(values.settle));
  // These runs only warm noble up.
  await timeNoble(20);
  const warm = await signMany(target, key, Number(values.warm), SUSTAINED_IN_FLIGHT, BOUND_MS);
  report('sign-sustained', {
    ...subject,
    in_flight: SUSTAINED_IN_FLIGHT,
    after: warm.signed,
    ...summarize(await takeTurns(Number(values.sustain), SUSTAINED_IN_FLIGHT)),
    resident_mb_by_node: cluster.nodes.map((node) => round(residentMb(node), 0)),
    deferred_ms: round(await waitUntilIdle(cluster), 0),
    load: round(loadavg()[0] ?? 0, 1),
  });

  const rounds = Number(values.rounds);
  const bursts = new Map(
    values['in-flight'].split(',').map((text): [number, Burst[]] => [Number(text), []]),
  );
  for (let i = 0; i < rounds; i++) {
    for (const [inFlight, all] of bursts) {
      const before = cluster.nodes.map(cpuMs);
      const turns = await takeTurns(Math.ceil(Number(values.total) / rounds), inFlight);
      await waitUntilIdle(cluster);
      const cpu = cluster.nodes.map((node, at) => cpuMs(node) - (before[at] ?? 0));
      all.push({ turns, cpu });
    }
  }

  for (const [inFlight, all] of bursts) {
    const summary = summarize(all.flatMap(({ turns }) => turns));
    const spent = cluster.nodes.map((_node, i) => sum(all.map(({ cpu }) => cpu[i] ?? 0)));
    const cpu = sum(spent) / summary.signed;
    report('sign-cost', {
      ...subject,
      in_flight: inFlight,
      ...summary,
      cpu_ms: round(cpu),
      cpu_ratio: round(cpu / summary.noble_ms),
      cpu_ms_by_node: spent.map((one) => round(one / summary.signed)),
      load: round(loadavg()[0] ?? 0, 1),
    });
  }
  // A daemon writes its profile only on a clean exit.
  if (profile !== undefined) await signalAll('SIGTERM');
} finally {
  await cluster.stop();
}
process.exit(0);
