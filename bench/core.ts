/**
 * Measures the core's performance targets in about ten minutes. Daemons are freshly started and have
 * filled stores. Each row alternates between this checkout and its reference, and prints both figures,
 * their ratio with its 95% confidence interval, and the target. CPU times are summed over all hosts.
 *
 *     Row           Figure                                                 Reference
 *     start         CPU time to start three daemons, until all are ready   previous release
 *     sign-cpu      CPU time of a 2-of-3 Ed25519 signature                 previous release
 *     sign-latency  Latency of that signature                              Vault Transit
 *     put-cpu       CPU time of a 256-byte put to a majority               previous release
 *     put-latency   Latency of that put                                    etcd
 *     command       CPU time of the command `bzzz sign`, without daemons   previous release
 *     encrypt       CPU time of `bzzz encrypt`                             age
 *     decrypt       CPU time of `bzzz decrypt`                             age
 *     idle-cpu      CPU time per second of five idle hosts                 etcd
 *     idle-memory   Resident memory per idle host, and its private part    previous release
 *
 * `release_ratio` compares the previous release with the same reference. Options:
 *
 *     --only ROW,...   the rows to measure (all)
 *     --old PATH       a built checkout of the release, or its bin/bzzz (built from the git history)
 *     --rounds N       turns of each side (12)
 *     --requests N     signatures or puts per turn (25)
 *     --results N      signing results in each store (10000)
 *     --mib N          size of the encrypted file (256)
 *     --settle S       pause between a start and the first request (12)
 *     --idle S         duration of the idle measurement, which follows a pause of half as long (120)
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { appendFileSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { bzzzPath, Cluster } from '../test/support/cluster.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { lacks } from '../test/support/programs.ts';
import { anonymousMb, childrenCpuMs, cpuLaps, cpuOf, type Processes, residentMb } from './cpu.ts';
import { ETCD_DEFAULTS, EtcdCluster } from './etcd.ts';
import { bodyOf, type ServerAddress } from './http.ts';
import { HttpCluster } from './http-cluster.ts';
import { interleave } from './interleave.ts';
import { wholeNumberReader } from './options.ts';
import { fillCluster } from './seed-results.ts';
import { createKey } from './signing.ts';
import { mean, quantiles, ratioOfMeans, report, round, timed } from './stats.ts';
import { startVault } from './vault.ts';

const ROWS = {
  start: { unit: 'ms', reference: 'release', target: 1.1 },
  'sign-cpu': { unit: 'ms', reference: 'release', target: 1.1 },
  'sign-latency': { unit: 'ms', reference: 'vault', target: 14 },
  'put-cpu': { unit: 'ms', reference: 'release', target: 1.1 },
  'put-latency': { unit: 'ms', reference: 'etcd', target: 3.5 },
  command: { unit: 'ms', reference: 'release', target: 1.1 },
  encrypt: { unit: 'ms', reference: 'age', target: 2.5 },
  decrypt: { unit: 'ms', reference: 'age', target: 2.5 },
  'idle-cpu': { unit: 'ms/s', reference: 'etcd', target: 0.45 },
  'idle-memory': { unit: 'MiB', reference: 'release', target: 1 },
} as const;
type Row = keyof typeof ROWS;

/** Lets one side's background work end before the next side is timed. */
const PAUSE_MS = 250;
/** Longer than any delay before a result is published or a replica is stored. */
const DEFERRED_MS = 3_500;
const COMMANDS_PER_TURN = 3;
const IDLE_HOSTS = 5;

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: Object.keys(ROWS).join(',') },
    old: { type: 'string' },
    rounds: { type: 'string', default: '12' },
    requests: { type: 'string', default: '25' },
    results: { type: 'string', default: '10000' },
    mib: { type: 'string', default: '256' },
    settle: { type: 'string', default: '12' },
    idle: { type: 'string', default: '120' },
  },
});

const wholeNumber = wholeNumberReader(values);
const rounds = wholeNumber('rounds', 2);
const requests = wholeNumber('requests', 1);
const results = wholeNumber('results', 0);
const fileMib = wholeNumber('mib', 1);
const settleMs = 1_000 * wholeNumber('settle', 0);
const idleMs = 1_000 * wholeNumber('idle', 1);

const selected = values.only.split(',').filter((row): row is Row => {
  if (!Object.hasOwn(ROWS, row)) {
    throw new Error(`no row "${row}"; choose from ${Object.keys(ROWS).join(', ')}`);
  }
  const { reference } = ROWS[row as Row];
  return reference === 'release' || !lacks(reference);
});
const wants = (...rows: readonly Row[]): boolean => rows.some((row) => selected.includes(row));

function releaseProgram(): string {
  if (values.old === undefined) return openOldRelease().program;
  return resolve(values.old, statSync(values.old).isDirectory() ? 'bin/bzzz' : '');
}

/** Paired samples by side: `bzzz`, `release`, or another reference. */
type Samples = ReadonlyMap<string, readonly number[]>;

function print(row: Row, samples: Samples, more: object = {}): void {
  if (!wants(row)) return;
  const { unit, reference, target } = ROWS[row];
  const [ours, theirs] = [samples.get('bzzz')!, samples.get(reference)!];
  const release = reference === 'release' ? undefined : samples.get('release');
  const { ratio, interval } = ratioOfMeans(ours, theirs);
  report('core', {
    row,
    unit,
    bzzz: round(mean(ours)),
    [reference]: round(mean(theirs)),
    ratio,
    interval,
    target,
    meets_target: ratio <= target,
    ...(release && { release_ratio: ratioOfMeans(release, theirs).ratio }),
    ...more,
  });
}

/** The clusters of this checkout and of the release, by side. */
type Sides = ReadonlyMap<string, HttpCluster>;

async function measureStart(sides: Sides): Promise<void> {
  const samples = await interleave([...sides.keys()], rounds, async (name) => {
    const side = sides.get(name)!;
    await Promise.all(side.cluster.nodes.map((node) => node.start()));
    const ms = cpuOf(side.processes());
    await side.shutDown();
    return [ms];
  });
  print('start', samples);
}

async function restartAll(sides: Sides): Promise<void> {
  for (const side of sides.values()) await side.restart();
  await sleep(settleMs);
}

/**
 * Measures one kind of request. A cluster's CPU time is sampled once per round, and not per turn, so
 * that it includes deferred work and garbage collection. A latency sample is the median of a turn.
 * @param reference another system that takes turns with the daemons.
 */
async function measureRequests(
  kind: 'sign' | 'put',
  sides: Sides,
  request: (side: HttpCluster) => Promise<unknown>,
  reference: (() => Promise<unknown>) | undefined,
): Promise<void> {
  await restartAll(sides);
  const senders = new Map([...sides].map(([name, side]) => [name, () => request(side)]));
  if (reference !== undefined) senders.set(ROWS[`${kind}-latency`].reference, reference);
  const cpu = cpuLaps(new Map([...sides].map(([name, side]) => [name, side.processes()])));
  let current = 0;
  const latencies = await interleave([...senders.keys()], rounds, async (name, turn) => {
    if (turn > current) cpu.next(requests);
    current = turn;
    const times: number[] = [];
    while (times.length < requests) {
      times.push(await timed(async () => void (await senders.get(name)!())));
    }
    await sleep(PAUSE_MS);
    return [quantiles(times).p50];
  });
  await sleep(DEFERRED_MS);
  cpu.next(requests);
  print(`${kind}-cpu`, cpu.samples);
  print(`${kind}-latency`, latencies);
}

const randomBase64 = (bytes: number): string => randomBytes(bytes).toString('base64');

async function measureSigning(sides: Sides): Promise<void> {
  using cleanup = new DisposableStack();
  const sign = ({ api }: { readonly api: ServerAddress }) =>
    bodyOf(api, '/v1/transit/sign/ed25519', { input: randomBase64(32) });
  if (!wants('sign-latency')) return await measureRequests('sign', sides, sign, undefined);
  const vault = await startVault(sides.get('bzzz')!.cluster.home);
  cleanup.defer(vault.stop);
  await bodyOf(vault.api, '/v1/transit/keys/ed25519', { type: 'ed25519' });
  await measureRequests('sign', sides, sign, () => sign(vault));
}

async function startEtcd(cleanup: AsyncDisposableStack, size: number): Promise<EtcdCluster> {
  const etcd = cleanup.adopt(new EtcdCluster(ETCD_DEFAULTS), (one) => one.stop());
  await etcd.start(size);
  return etcd;
}

async function measurePuts(sides: Sides): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const leader = wants('put-latency') ? await (await startEtcd(cleanup, 3)).settled() : undefined;
  await measureRequests(
    'put',
    sides,
    (side) => side.put(randomUUID(), randomBase64(256)),
    leader && (() => leader.set(randomUUID(), randomBase64(256))),
  );
}

/** Runs a command on the first host of a cluster. @throws if it fails. */
async function runOn({ cluster }: HttpCluster, command: string, args: readonly string[]) {
  const { program, env } = cluster.founder;
  const options = { env: { ...process.env, ...env }, cwd: cluster.home };
  const { stdout } = await promisify(execFile)(
    command === 'bzzz' ? program : command,
    args,
    options,
  );
  return stdout.trim();
}

/** Returns the CPU time of the commands that `work` runs. */
async function commandCpuMs(work: () => Promise<unknown>): Promise<number> {
  const before = childrenCpuMs();
  await work();
  return childrenCpuMs() - before;
}

async function measureCommand(sides: Sides): Promise<void> {
  const sign = (side: HttpCluster) =>
    runOn(side, 'bzzz', ['sign', 'ed25519', '--message', randomUUID()]);
  // The first run fills the compile cache.
  for (const side of sides.values()) await sign(side);
  const samples = await interleave([...sides.keys()], rounds * COMMANDS_PER_TURN, async (name) => [
    await commandCpuMs(() => sign(sides.get(name)!)),
  ]);
  print('command', samples);
}

async function measureFiles(side: HttpCluster): Promise<void> {
  const { home } = side.cluster;
  const run = (line: string) => {
    const [command = '', ...args] = line.split(' ');
    return runOn(side, command, args);
  };
  for (let i = 0; i < fileMib; i++) appendFileSync(join(home, 'plain'), randomBytes(1_048_576));
  await run('age-keygen -o identity');
  const recipient = await run('age-keygen -y identity');
  const lines = {
    encrypt: {
      bzzz: `bzzz encrypt files --recipient ${recipient} --file plain --out out`,
      age: `age --recipient ${recipient} --output out plain`,
    },
    decrypt: {
      bzzz: 'bzzz decrypt files --file sealed --out out',
      age: 'age --decrypt --identity identity --output out sealed',
    },
  };
  await run(lines.encrypt.bzzz);
  await run('mv out sealed');
  for (const line of Object.values(lines.decrypt)) {
    await run(line);
    assert.equal(await run('cmp out plain'), '');
    rmSync(join(home, 'out'));
  }
  for (const row of ['encrypt', 'decrypt'] as const) {
    if (!wants(row)) continue;
    const samples = await interleave(['bzzz', 'age'] as const, rounds, async (name) => {
      const ms = await commandCpuMs(() => run(lines[row][name]));
      rmSync(join(home, 'out'));
      return [ms];
    });
    print(row, samples);
  }
}

async function measureWork(programs: ReadonlyMap<string, string>): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const keys = [
    { name: 'ed25519', suite: 'ed25519' },
    { name: 'files', suite: 'x25519' },
  ];
  const sides = new Map<string, HttpCluster>();
  for (const [name, program] of programs) {
    const side = cleanup.use(await HttpCluster.start(name, program, keys));
    await fillCluster(side.cluster, results);
    await side.shutDown();
    sides.set(name, side);
  }
  if (wants('start')) await measureStart(sides);
  if (wants('sign-cpu', 'sign-latency')) await measureSigning(sides);
  if (wants('put-cpu', 'put-latency')) await measurePuts(sides);
  if (wants('command', 'encrypt', 'decrypt')) await restartAll(sides);
  if (wants('command')) await measureCommand(sides);
  if (wants('encrypt', 'decrypt')) await measureFiles(sides.get('bzzz')!);
}

/** All clusters run side by side. CPU time is paired by period, and memory by host. */
async function measureIdle(programs: ReadonlyMap<string, string>): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const groups = new Map<string, Processes>();
  for (const [name, program] of programs) {
    const cluster = await Cluster.start(IDLE_HOSTS, {}, undefined, program);
    cleanup.defer(() => cluster.stop());
    await createKey(cluster.founder, 'ed25519', 2, 3);
    await fillCluster(cluster, results);
    groups.set(name, cluster.nodes);
  }
  if (wants('idle-cpu')) groups.set('etcd', (await startEtcd(cleanup, IDLE_HOSTS)).nodes);
  await sleep(idleMs / 2);
  const cpu = cpuLaps(groups);
  for (let i = 0; i < rounds; i++) cpu.next((await timed(() => sleep(idleMs / rounds))) / 1_000);
  print('idle-cpu', cpu.samples);
  const memory = (of: typeof residentMb): Samples =>
    new Map([...groups].map(([name, group]) => [name, group.map(of)]));
  const privateMib = [...memory(anonymousMb)].map(([name, all]) => [name, round(mean(all))]);
  print('idle-memory', memory(residentMb), { private: Object.fromEntries(privateMib) });
}

const programs = new Map([['bzzz', bzzzPath]]);
if (selected.some((row) => ROWS[row].reference !== 'age'))
  programs.set('release', releaseProgram());
if (selected.some((row) => !row.startsWith('idle-'))) await measureWork(programs);
if (wants('idle-cpu', 'idle-memory')) await measureIdle(programs);
process.exit();
