/**
 * Measures the cost of the consistency guarantees, on three freshly started daemons with filled
 * stores. Each row alternates between this checkout and its reference. Values have 256 bytes.
 *
 *     Row              Request                                        References
 *     put              Put at a shared address, without options       release, etcd
 *     get              Read on another host, without options          release, etcd
 *     put-conditional  Put with `ifVersion`; a transaction in etcd    release, etcd
 *     get-stale        Read of the local copy; serializable in etcd   release, etcd
 *     sign             2-of-3 Ed25519 signature                       release
 *
 * The references give the same guarantees: the release gets `ack: quorum` and `consistent=true`.
 * The previous release is compared with one client, and etcd with 1 and 16. Reads get settled values.
 * Each client writes four versions of an address and then takes a new one, so clients never compete.
 * etcd gets writes on its leader and reads on a follower.
 *
 * `cpu_ms` is the CPU time per request of all three hosts, including their deferred and idle work.
 * `latency_ms` is the mean of the turns' medians. Ratios have a 95% confidence interval. Options:
 *
 *     --against NAME   `release`, `etcd` or `both`; each takes about three minutes (both)
 *     --only ROW,...   the rows to measure (all of that reference)
 *     --old PATH,...   built checkouts of releases (the previous one, built from the git history).
 *                      All take turns, and each is compared with those after it.
 *     --rounds N       turns of each side (12)
 *     --requests N     writes or signatures per turn; more for reads and for 16 clients (48)
 *     --results N      signing results in each store (10000)
 *     --files N        files in each store (1000)
 *     --settle S       pause between the start and the first request (12)
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bzzzPath } from '../test/support/cluster.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { cpuLaps, type Processes } from './cpu.ts';
import { ETCD_DEFAULTS, EtcdCluster, etcdVersion } from './etcd.ts';
import { bodyOf } from './http.ts';
import { HttpCluster } from './http-cluster.ts';
import { interleave } from './interleave.ts';
import { wholeNumberReader } from './options.ts';
import { fillCluster } from './seed-results.ts';
import { mean, quantiles, ratioOfMeans, report, round, timed } from './stats.ts';

/** Lets one side's background work end before the next side is timed. */
const PAUSE_MS = 250;
/** Longer than any delay before a result is published or a replica is stored. */
const DEFERRED_MS = 3_500;
const VERSIONS_PER_ADDRESS = 4;
const MANY_CLIENTS = 16;
/** Cheap requests need longer turns, or idle work would dominate their CPU time. */
const TURN_FACTOR = { reads: 6, manyClients: 3 };

const { values } = parseArgs({
  options: {
    against: { type: 'string', default: 'both' },
    only: { type: 'string' },
    old: { type: 'string' },
    rounds: { type: 'string', default: '12' },
    requests: { type: 'string', default: '48' },
    results: { type: 'string', default: '10000' },
    files: { type: 'string', default: '1000' },
    settle: { type: 'string', default: '12' },
  },
});

const wholeNumber = wholeNumberReader(values);
const rounds = wholeNumber('rounds', 2);
const requests = wholeNumber('requests', 1);
const results = wholeNumber('results', 0);
const settleMs = 1_000 * wholeNumber('settle', 0);

const randomValue = (): string => randomBytes(256).toString('base64');
const files = Array.from({ length: wholeNumber('files', 1) }, randomValue);

interface Side extends Pick<HttpCluster, 'name' | 'put'> {
  processes(): Processes;
  get(name: string, options: { consistent?: boolean }): Promise<string | undefined>;
}

/** The address and its version are for writes, and the index into `files` is for reads. */
interface Target {
  readonly name: string;
  readonly version: number;
  readonly file: number;
}

type Request<S> = (side: S, target: Target) => Promise<unknown>;
type Rows<S> = Readonly<Record<string, Request<S>>>;

const OURS = 'bzzz';

async function read(side: Side, { file }: Target, options: { consistent?: boolean }) {
  assert.equal(await side.get(`file-${file}`, options), files[file]);
}

const ETCD_ROWS: Rows<Side> = {
  put: (side, { name }) =>
    side.put(name, randomValue(), side.name === OURS ? {} : { ack: 'quorum' }),
  get: (side, target) => read(side, target, side.name === OURS ? {} : { consistent: true }),
  'put-conditional': (side, { name, version }) =>
    side.put(name, randomValue(), { ack: 'quorum', ifVersion: version }),
  'get-stale': (side, target) => read(side, target, { consistent: false }),
};

const RELEASE_ROWS: Rows<HttpCluster> = {
  ...ETCD_ROWS,
  sign: ({ api }) =>
    bodyOf(api, '/v1/transit/sign/ed25519', { input: randomBytes(32).toString('base64') }),
};

function select<S>(rows: Rows<S>): readonly [string, Request<S>][] {
  return (values.only?.split(',') ?? Object.keys(rows)).map((row) => {
    if (Object.hasOwn(rows, row)) return [row, rows[row]!];
    throw new Error(`no row "${row}"; choose from ${Object.keys(rows).join(', ')}`);
  });
}

const inParallel = (clients: number, work: (client: number) => Promise<void>): Promise<unknown> =>
  Promise.all(Array.from({ length: clients }, (_, client) => work(client)));

/** CPU time is sampled once per round, so that it includes the work that a turn has deferred. */
async function measure<S extends Side>(
  [row, request]: readonly [string, Request<S>],
  sides: readonly S[],
  clients: number,
): Promise<void> {
  const factor =
    (row.startsWith('get') ? TURN_FACTOR.reads : 1) * (clients > 1 ? TURN_FACTOR.manyClients : 1);
  const perClient = Math.ceil((requests * factor) / clients);
  const cpu = cpuLaps(new Map(sides.map((side) => [side.name, side.processes()])));
  let current = 0;
  const latencies = await interleave(sides, rounds, async (side, turn) => {
    if (turn > current) cpu.next(perClient * clients);
    current = turn;
    const times: number[] = [];
    await inParallel(clients, async (client) => {
      for (let i = turn * perClient; i < (turn + 1) * perClient; i++) {
        const target = {
          name: `${row}-${clients}-${client}-${Math.floor(i / VERSIONS_PER_ADDRESS)}`,
          version: i % VERSIONS_PER_ADDRESS,
          file: (i * clients + client) % files.length,
        };
        times.push(await timed(async () => void (await request(side, target))));
      }
    });
    await sleep(PAUSE_MS);
    return [quantiles(times).p50];
  });
  await sleep(DEFERRED_MS);
  cpu.next(perClient * clients);
  const pairs = sides.flatMap((one, i) => sides.slice(i + 1).map((other) => [one, other] as const));
  for (const pair of pairs) {
    const compare = (samplesOf: (side: S) => readonly number[]) => ({
      ...Object.fromEntries(pair.map((side) => [side.name, round(mean(samplesOf(side)))])),
      ...ratioOfMeans(samplesOf(pair[0]), samplesOf(pair[1])),
    });
    report('consistency', {
      row,
      clients,
      cpu_ms: compare(({ name }) => cpu.samples.get(name)!),
      latency_ms: compare((side) => latencies.get(side)!),
    });
  }
}

const storeFiles = (side: Side): Promise<unknown> =>
  inParallel(MANY_CLIENTS, async (client) => {
    for (let i = client; i < files.length; i += MANY_CLIENTS)
      await side.put(`file-${i}`, files[i]!);
  });

/** Returns a filled cluster whose daemons are stopped. */
async function prepare(
  cleanup: AsyncDisposableStack,
  name: string,
  program: string,
): Promise<HttpCluster> {
  const keys = [{ name: 'ed25519', suite: 'ed25519' }];
  const side = cleanup.use(await HttpCluster.start(name, program, keys));
  await fillCluster(side.cluster, results);
  await side.restart();
  await storeFiles(side);
  await side.shutDown();
  return side;
}

async function compareWithRelease(): Promise<void> {
  const rows = select(RELEASE_ROWS);
  const releases = values.old?.split(',').map((checkout) => ({
    name: JSON.parse(readFileSync(resolve(checkout, 'package.json'), 'utf8')).version as string,
    program: resolve(checkout, 'bin/bzzz'),
  })) ?? [{ name: 'release', program: openOldRelease().program }];
  await using cleanup = new AsyncDisposableStack();
  const sides = [await prepare(cleanup, OURS, bzzzPath)];
  for (const { name, program } of releases) sides.push(await prepare(cleanup, name, program));
  await Promise.all(sides.map((side) => side.restart()));
  await sleep(settleMs);
  for (const row of rows) await measure(row, sides, 1);
}

async function compareWithEtcd(): Promise<void> {
  const rows = select(ETCD_ROWS);
  if (etcdVersion() === undefined) throw new Error('etcd is not on the PATH');
  await using cleanup = new AsyncDisposableStack();
  const ours = await prepare(cleanup, OURS, bzzzPath);
  const etcd = cleanup.adopt(new EtcdCluster(ETCD_DEFAULTS), (one) => one.stop());
  await etcd.start();
  const leader = await etcd.settled();
  const follower = etcd.nodes.find((node) => node !== leader)!;
  const reference: Side = {
    name: 'etcd',
    processes: () => etcd.nodes,
    put: (name, value, { ifVersion } = {}) =>
      ifVersion === undefined ? leader.set(name, value) : leader.setIf(name, value, ifVersion),
    get: (name, options) => follower.get(name, options),
  };
  await storeFiles(reference);
  await ours.restart();
  await sleep(settleMs);
  for (const row of rows) {
    for (const clients of [1, MANY_CLIENTS]) await measure(row, [ours, reference], clients);
  }
}

if (!['release', 'etcd', 'both'].includes(values.against))
  throw new Error('--against takes release, etcd or both');
if (values.against !== 'etcd') await compareWithRelease();
if (values.against !== 'release') await compareWithEtcd();
process.exit();
