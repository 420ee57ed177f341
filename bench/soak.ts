/**
 * Soak test: five daemons serve a steady mix of requests while they are restarted, killed and
 * frozen and the leader changes. `npm run soak -- --minutes 60`
 *
 * Prints one line per minute to stderr. Ctrl-C ends the run and prints the report. Exits non-zero
 * if fewer than 99.9 % of requests succeed, a daemon does not come back, or the daemon that is
 * never killed leaks memory or files.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createRng } from '../test/sim/random.ts';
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
import { round } from './stats.ts';

const HELP = `npm run soak -- [options]
  --minutes M    how long (60)
  --rate N       requests a second, at random moments (5)
  --seed S       repeats the troubles of a run as far as a real machine can
  --trouble S    mean seconds to the next trouble, for each daemon that may be down (25)
  --at-once N    daemons that may be down at once, 0 to 2 (2)
  --json         the report as JSON
  --verbose      a line for each trouble
  --profile DIR  writes a CPU profile of each daemon that ends in good order there
`;

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    rate: { type: 'string', default: '5' },
    seed: { type: 'string', default: `${Date.now() % 1_000_000}` },
    trouble: { type: 'string', default: '25' },
    'at-once': { type: 'string', default: '2' },
    json: { type: 'boolean', default: false },
    profile: { type: 'string' },
    verbose: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});
if (values.help) {
  process.stdout.write(HELP);
  process.exit();
}

function numberOf(name: 'minutes' | 'rate' | 'seed' | 'trouble' | 'at-once', most: number): number {
  const value = Number(values[name]);
  if (value >= 0 && value <= most) return value;
  throw new Error(`--${name} takes a number from 0 to ${most}`);
}
const minutes = numberOf('minutes', 100_000);
const rate = numberOf('rate', 1_000);
const seed = numberOf('seed', 2 ** 31);
const faultSeconds = numberOf('trouble', 86_400);
const atOnce = numberOf('at-once', 2);

const GOAL = 0.999;
/** The maximum number of requests in flight. A machine that cannot keep up gets a lower rate. */
const MAX_IN_FLIGHT = 24;
const MINUTE = 60_000;

const print = (text: string): void => {
  process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`);
};

const over = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => over.abort());
const pause = (ms: number): Promise<void> =>
  sleep(ms, undefined, { signal: over.signal }).catch(() => {
    // Aborted because the run is ending.
  });

/** Sends requests at random times, without waiting for earlier responses (open loop). */
async function askUntil(end: number, cluster: Cluster, key: SoakKey, tally: Tally): Promise<void> {
  const rng = createRng(seed + 1);
  const requests = new Requests(rng, key);
  const pending = new Set<Promise<void>>();
  while (performance.now() < end && !over.signal.aborted) {
    await pause(rng.exponential(1_000 / rate));
    if (pending.size >= MAX_IN_FLIGHT) await Promise.race(pending);
    const requested = sendWithFailover(requests.next(), rng.shuffled(cluster.nodes), tally).finally(
      () => pending.delete(requested),
    );
    pending.add(requested);
  }
  await Promise.all(pending);
}

async function soak(cluster: Cluster) {
  const spared = cluster.founder;
  const shape = ['--suite', 'ed25519', '--threshold', '3', '--parties', '5'];
  const { publicKey } = await spared.json<SoakKey>(['key', 'create', 'main', ...shape]);
  const key = { name: 'main', publicKey };
  const tally = new Tally();
  const gauges = new Gauges();
  const chaos = new Chaos({
    nodes: cluster.nodes,
    spared,
    atOnce,
    everyMs: faultSeconds * 1_000,
    rng: createRng(seed),
    log: (text) => void (values.verbose && print(text)),
  });
  const total = pressureMeter();
  const latest = pressureMeter();
  const began = performance.now();
  const end = began + minutes * MINUTE;
  print(`seed ${seed}: ${rate} requests a second for ${minutes} minutes in ${cluster.home}`);
  const asking = askUntil(end, cluster, key, tally);
  const heapEvery = Math.max(1, Math.round(minutes / 12));
  const look = async (isHeapTime: boolean): Promise<void> => {
    const isThere = (node: TestNode): boolean => node.running && !chaos.isHeld(node);
    await gauges.look(cluster.nodes, isThere, isHeapTime);
    const minute = Math.round((performance.now() - began) / MINUTE);
    const { asked: requested, ratio, failures } = tally;
    const failed = failures.length === 0 ? '' : `, last failure: ${failures.at(-1)?.cause}`;
    const troubled = Object.values(chaos.counts).reduce((sum, count) => sum + count, 0);
    print(
      `minute ${minute}: ${requested} requests, ${round(100 * ratio, 3)} % answered, ` +
        `${troubled} troubles, MiB: ${gauges.latest().join(', ')}, ` +
        `machine overloaded ${latest() ?? '?'} %${failed}`,
    );
  };
  for (let minute = 0; !over.signal.aborted; minute++) {
    await look(minute % heapEvery === 0);
    const next = began + (minute + 1) * MINUTE;
    if (next > end) break;
    await pause(next - performance.now());
  }
  await asking;
  await chaos.stop();
  const ended = performance.now();
  await look(true);
  return {
    seed,
    rate,
    atOnce,
    minutes: round((ended - began) / MINUTE, 1),
    /** The percentage of time in which some process on the machine was waiting for a CPU. */
    overloaded: total() ?? null,
    asked: tally.asked,
    answered: tally.answeredCount,
    ratio: round(tally.ratio, 6),
    kinds: tally.report(),
    troubles: chaos.counts,
    complaints: chaos.complaints,
    spared: spared.name,
    processes: gauges.report(),
    failures: tally.failures,
  };
}

export type SoakReport = Awaited<ReturnType<typeof soak>>;

/** Returns the problems that the run found. Empty if it passed. */
function faultsOf({ ratio, complaints, processes, spared }: SoakReport): readonly string[] {
  const kept = processes.find(({ node }) => node === spared);
  const grown = (['heapMib', 'buffersMib', 'files'] as const).filter(
    (gauge) => kept?.[gauge]?.flat === false,
  );
  return [
    ...(ratio < GOAL ? [`${round(100 * ratio, 3)} % answered, ${100 * GOAL} % wanted`] : []),
    ...complaints,
    ...grown.map((gauge) => `${gauge} of ${spared} grows`),
  ];
}

const copy = mkdtempSync(join(tmpdir(), 'bzzz-soak-'));
const profiling =
  values.profile === undefined ? '' : ` --cpu-prof --cpu-prof-dir=${resolve(values.profile)}`;
const env = { NODE_OPTIONS: `${GAUGED.NODE_OPTIONS}${profiling}` };
const cluster = await Cluster.start(5, env, () => undefined, copyProgram(copy));
try {
  const report = await soak(cluster);
  const faults = faultsOf(report);
  const document = { ...report, faults };
  process.stdout.write(
    values.json ? `${JSON.stringify(document, undefined, 2)}\n` : soakText(document),
  );
  if (faults.length > 0) process.exitCode = 1;
  if (profiling !== '') await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
} finally {
  await cluster.stop();
  rmSync(copy, { recursive: true, force: true });
}
process.exit();
