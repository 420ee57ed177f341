/**
 * Soak test: five daemons serve a steady mix of requests while they are restarted, killed and
 * frozen and the leader changes. `npm run bench -- soak --minutes 60`
 *
 * The daemons first serve a warm-up at full speed. It fills their bounded caches, which at the
 * run's rate would grow for more than an hour and look like a leak. Keys stay in memory, so new ones
 * are generated only in the first quarter of the run, which the leak check ignores. The check is
 * reliable only for a run that is not interrupted and lasts about an hour.
 *
 * Prints progress to stderr each minute. Ctrl-C ends the run and prints the report. Exits non-zero
 * if a request of the warm-up fails, fewer than 99.9 % of the others succeed, a daemon does not
 * come back, or the daemon that is never killed leaks memory or files.
 *
 * Options:
 *   --minutes M         Run for M minutes (default: 60)
 *   --rate N            Send N requests per second, at random times (default: 5)
 *   --warm N            Send N requests at full speed before the run (default: 30000)
 *   --seed S            Seed the choice of requests and faults; timing still varies between runs
 *   --fault-interval S  Pause each fault loop for S seconds on average (default: 25)
 *   --max-down N        Run N fault loops, each taking down one daemon at a time (0 to 2; default: 2)
 *   --json              Print the report as JSON
 *   --verbose           Log each fault
 *   --profile DIR       Write a CPU profile to DIR for each daemon that exits cleanly
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createRng, type Rng } from '../test/sim/random.ts';
import { Cluster, type TestNode } from '../test/support/cluster.ts';
import { GAUGED } from '../test/support/load/gauge.ts';
import { Chaos } from './soak/chaos.ts';
import { sendWithFailover } from './soak/client.ts';
import { Gauges } from './soak/gauges.ts';
import { pressureMeter } from './soak/pressure.ts';
import { copyProgram } from './soak/program.ts';
import { Requests, type SoakKey } from './soak/requests.ts';
import { Tally } from './soak/tally.ts';
import { soakText } from './soak/text.ts';
import { IGNORED_FRACTION } from './soak/trend.ts';
import { round } from './stats.ts';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    rate: { type: 'string', default: '5' },
    warm: { type: 'string', default: '30000' },
    seed: { type: 'string', default: `${Date.now() % 1_000_000}` },
    'fault-interval': { type: 'string', default: '25' },
    'max-down': { type: 'string', default: '2' },
    json: { type: 'boolean', default: false },
    profile: { type: 'string' },
    verbose: { type: 'boolean', default: false },
  },
});

function numberOf(
  name: 'minutes' | 'rate' | 'warm' | 'seed' | 'fault-interval' | 'max-down',
  max: number,
): number {
  const value = Number(values[name]);
  if (value >= 0 && value <= max) return value;
  throw new Error(`--${name} must be a number from 0 to ${max}`);
}
const minutes = numberOf('minutes', 100_000);
const rate = numberOf('rate', 1_000);
const warm = numberOf('warm', 10_000_000);
const seed = numberOf('seed', 2 ** 31);
const faultSeconds = numberOf('fault-interval', 86_400);
const maxDown = numberOf('max-down', 2);

const MIN_SUCCESS_RATIO = 0.999;
/** The maximum number of requests in flight. A machine that cannot keep up gets a lower rate. */
const MAX_IN_FLIGHT = 24;
const WARM_IN_FLIGHT = 8;
const MINUTE = 60_000;

const print = (text: string): void => {
  process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`);
};

const stopping = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stopping.abort());
const pause = (ms: number): Promise<void> =>
  sleep(ms, undefined, { signal: stopping.signal }).catch(() => {
    // Aborted because the run is ending.
  });

/** Sends the next request to the hosts in random order, until one of them responds. */
type Send = () => Promise<void>;

/** Sends each request as soon as an earlier one has finished (closed loop). */
async function warmUp(send: Send): Promise<void> {
  let left = warm;
  const work = async (): Promise<void> => {
    while (left-- > 0 && !stopping.signal.aborted) await send();
  };
  await Promise.all(Array.from({ length: WARM_IN_FLIGHT }, work));
}

/** Sends requests at random times, without waiting for earlier responses (open loop). */
async function generateLoad(end: number, rng: Rng, send: Send): Promise<void> {
  const pending = new Set<Promise<void>>();
  while (performance.now() < end && !stopping.signal.aborted) {
    await pause(rng.exponential(1_000 / rate));
    if (pending.size >= MAX_IN_FLIGHT) await Promise.race(pending);
    const sent = send().finally(() => pending.delete(sent));
    pending.add(sent);
  }
  await Promise.all(pending);
}

async function soak(cluster: Cluster) {
  // No fault is injected into this daemon, so its memory can be tracked over the entire run.
  const stable = cluster.founder;
  const keyOptions = ['--suite', 'ed25519', '--threshold', '3', '--parties', '5'];
  const { publicKey } = await stable.json<SoakKey>(['key', 'create', 'main', ...keyOptions]);
  const rng = createRng(seed + 1);
  const requests = new Requests(rng, { name: 'main', publicKey });
  const sendInto = (into: Tally) => () =>
    sendWithFailover(requests.next(), rng.shuffled(cluster.nodes), into);
  const [warmTally, tally] = [new Tally(), new Tally()];
  print(`warming up with ${warm} requests`);
  await warmUp(sendInto(warmTally));
  const gauges = new Gauges();
  const chaos = new Chaos({
    nodes: cluster.nodes,
    stable,
    maxDown,
    intervalMs: faultSeconds * 1_000,
    rng: createRng(seed),
    log: (text) => void (values.verbose && print(text)),
  });
  const totalPressure = pressureMeter();
  const recentPressure = pressureMeter();
  const start = performance.now();
  const end = start + minutes * MINUTE;
  print(`seed ${seed}: ${rate} requests per second for ${minutes} minutes in ${cluster.home}`);
  const load = generateLoad(end, rng, sendInto(tally));
  const sample = async (): Promise<void> => {
    const isUp = (node: TestNode): boolean => node.running && !chaos.isDown(node);
    await gauges.sample(cluster.nodes, isUp);
    const minute = Math.round((performance.now() - start) / MINUTE);
    const { ratio, failures } = tally;
    const failed = failures.length === 0 ? '' : `, last failure: ${failures.at(-1)?.cause}`;
    const faults = Object.values(chaos.counts).reduce((sum, count) => sum + count, 0);
    print(
      `minute ${minute}: ${tally.requests} requests, ${round(100 * ratio, 3)} % succeeded, ` +
        `${faults} faults, resident MiB: ${gauges.latest().join(', ')}, ` +
        `CPU pressure ${recentPressure() ?? '?'} %${failed}`,
    );
    print(`${stable.name}: ${gauges.latestMemory(stable.pid)}`);
  };
  for (let minute = 0; !stopping.signal.aborted; minute++) {
    requests.createsKeys = minute < IGNORED_FRACTION * minutes;
    await sample();
    const next = start + (minute + 1) * MINUTE;
    if (next > end) break;
    await pause(next - performance.now());
  }
  await load;
  await chaos.stop();
  const ended = performance.now();
  await sample();
  return {
    seed,
    rate,
    maxDown,
    minutes: round((ended - start) / MINUTE, 1),
    /** The percentage of time in which some process on the machine was waiting for a CPU. */
    cpuPressure: totalPressure() ?? null,
    requests: tally.requests,
    succeeded: tally.succeeded,
    ratio: round(tally.ratio, 6),
    kinds: tally.report(),
    faults: chaos.counts,
    recoveryErrors: chaos.errors,
    stableHost: stable.name,
    processes: gauges.report(),
    failures: tally.failures,
    warmUpFailures: warmTally.failures,
  };
}

export type SoakReport = Awaited<ReturnType<typeof soak>>;

/** Returns the problems that the run found. Empty if it passed. */
function problemsOf({
  requests,
  ratio,
  recoveryErrors,
  processes,
  stableHost,
  warmUpFailures,
}: SoakReport): readonly string[] {
  const stable = processes.find(({ host }) => host === stableHost);
  // Resident memory also counts the mapped files of the database, which grows throughout the run.
  const growing = (['anonymousMib', 'heapMib', 'buffersMib', 'files'] as const).filter(
    (gauge) => stable?.[gauge]?.flat === false,
  );
  return [
    ...(ratio < MIN_SUCCESS_RATIO
      ? [
          `${round(100 * ratio, 3)} % of requests succeeded; the target is ${100 * MIN_SUCCESS_RATIO} %`,
        ]
      : []),
    ...(requests === 0 ? ['the run ended before its first request'] : []),
    ...warmUpFailures.map(({ kind, cause }) => `${kind} failed during the warm-up: ${cause}`),
    ...recoveryErrors,
    ...growing.map((gauge) => `${gauge} keeps growing on ${stableHost}`),
  ];
}

const copy = mkdtempSync(join(tmpdir(), 'bzzz-soak-'));
const profiling =
  values.profile === undefined ? '' : ` --cpu-prof --cpu-prof-dir=${resolve(values.profile)}`;
const env = { NODE_OPTIONS: `${GAUGED.NODE_OPTIONS}${profiling}` };
const cluster = await Cluster.start(5, env, () => undefined, copyProgram(copy));
try {
  const report = await soak(cluster);
  const problems = problemsOf(report);
  const document = { ...report, problems };
  process.stdout.write(
    values.json ? `${JSON.stringify(document, undefined, 2)}\n` : soakText(document),
  );
  if (problems.length > 0) process.exitCode = 1;
  if (profiling !== '') await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
} finally {
  await cluster.stop();
  rmSync(copy, { recursive: true, force: true });
}
process.exit();
