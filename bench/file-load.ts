/**
 * Measures files under load, through the client library with a login on a hardened cluster of three
 * hosts. Values have 256 bytes, and each write has a new address. `cpu_ms` is the CPU time per call
 * of all three hosts.
 *
 * `reads` alternates between consistent and stale reads of 1,000 files. Its `ratio` compares their
 * CPU time, and has a 95% confidence interval. The target is at most 1.3.
 *
 * `sustained` writes as fast as the hosts allow, and prints a line for each period. The target is that
 * no write fails, and that the slowest period has at least 0.7 of the fastest one's rate. A million
 * writes take about 3 GB in $TMPDIR.
 *
 * It takes about twelve minutes, and exits with 1 if a target is missed. Options:
 *
 *     --only A,B       any of reads and sustained (both)
 *     --in-flight N    concurrent calls (128)
 *     --rounds N       turns of each kind of read (10)
 *     --reads N        reads per turn (8000)
 *     --periods N      periods of writes (10)
 *     --seconds N      duration of a period (60)
 *     --checkout DIR   built checkout whose daemons and library are measured (this one)
 */
import { parseArgs } from 'node:util';
import { root } from '../scripts/root.ts';
import type { Call } from '../test/blackbox/harness/application.ts';
import { failuresOf, type Sample } from '../test/blackbox/harness/load.ts';
import { startCluster } from './application-cluster.ts';
import { anonymousMb, cpuOf } from './cpu.ts';
import { interleave } from './interleave.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { mean, quantiles, ratioOfMeans, report, round } from './stats.ts';

const TARGET = { reads: 1.3, sustained: 0.7 };
const FILES = 1_000;
/** Only the periods of writes have the default timeout, because only they judge failures. */
const PATIENT = { timeoutMs: 60_000 };
const WARM_UP_ROUNDS = 2;
/** The writes of one load. The calls in flight end together after each. */
const WRITES_PER_LOAD = 4_096;

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    'in-flight': { type: 'string', default: '128' },
    rounds: { type: 'string', default: '10' },
    reads: { type: 'string', default: '8000' },
    periods: { type: 'string', default: '10' },
    seconds: { type: 'string', default: '60' },
    checkout: { type: 'string', default: root },
  },
});
const wholeNumber = wholeNumberReader(values);
const parts = someOf('only', values.only, ['reads', 'sustained']);
const inFlight = wholeNumber('in-flight', 1);
const [rounds, readsPerTurn] = [wholeNumber('rounds', 2), wholeNumber('reads', 1)];
const [periods, seconds] = [wholeNumber('periods', 1), wholeNumber('seconds', 1)];

const cluster = await startCluster(values.checkout);
const application = await cluster.startApplication();
const daemons = cluster.hosts.map(({ pid }) => ({ pid: pid! }));

const run = async (call: Call, count: number, options = {}): Promise<readonly Sample[]> =>
  (await application.run({ calls: [call], pace: { count, inFlight }, ...options })).samples;

const firstError = (samples: readonly Sample[]): string | undefined =>
  samples.find(({ failure }) => failure)?.failure?.error;

/** @returns the CPU time per call. @throws if a call fails. */
async function cpuPerCall(call: Call, count: number): Promise<number> {
  const before = cpuOf(daemons);
  const error = firstError(await run(call, count, PATIENT));
  if (error !== undefined) throw new Error(`${call} failed: ${error}`);
  return (cpuOf(daemons) - before) / count;
}

function judge(isMet: boolean): { meets_target: boolean } {
  if (!isMet) process.exitCode = 1;
  return { meets_target: isMet };
}

async function compareReads(): Promise<void> {
  await cpuPerCall('put-quorum', FILES);
  const calls = ['read', 'read-stale'] as const;
  const cpu = await interleave(calls, WARM_UP_ROUNDS + rounds, async (call, turn) => {
    const ms = await cpuPerCall(call, readsPerTurn);
    return turn < WARM_UP_ROUNDS ? [] : [ms];
  });
  const [consistent, stale] = [cpu.get('read')!, cpu.get('read-stale')!];
  const comparison = ratioOfMeans(consistent, stale);
  report('reads', {
    cpu_ms: { consistent: round(mean(consistent), 3), stale: round(mean(stale), 3) },
    ...comparison,
    ...judge(comparison.ratio <= TARGET.reads),
  });
}

async function writeForPeriod(period: number): Promise<{ perSecond: number; failed: number }> {
  const [startMs, before] = [performance.now(), cpuOf(daemons)];
  const loads: (readonly Sample[])[] = [];
  while (performance.now() < startMs + 1_000 * seconds)
    loads.push(await run('put-quorum', WRITES_PER_LOAD));
  const elapsedMs = performance.now() - startMs;
  const samples = loads.flat();
  const written = samples.filter(({ failure }) => !failure).length;
  const perSecond = (1_000 * written) / elapsedMs;
  const { p50, p99, max } = quantiles(samples.map(({ begin, end }) => end - begin));
  report('sustained', {
    period,
    per_s: round(perSecond, 0),
    cpu_ms: round((cpuOf(daemons) - before) / written, 3),
    latency_ms: { p50, p99, max },
    memory_mb: round(Math.max(...daemons.map(anonymousMb)), 0),
    failures: failuresOf(samples),
    example: firstError(samples),
  });
  return { perSecond, failed: samples.length - written };
}

async function sustainWrites(): Promise<void> {
  await cpuPerCall('put-quorum', WRITES_PER_LOAD);
  const rates: number[] = [];
  let failed = 0;
  for (let period = 1; period <= periods; period++) {
    const result = await writeForPeriod(period);
    rates.push(result.perSecond);
    failed += result.failed;
  }
  const ratio = round(Math.min(...rates) / Math.max(...rates));
  const verdict = judge(failed === 0 && ratio >= TARGET.sustained);
  report('sustained', { per_s: round(mean(rates), 0), ratio, failed, ...verdict });
}

if (parts.includes('reads')) await compareReads();
if (parts.includes('sustained')) await sustainWrites();
process.exit();
