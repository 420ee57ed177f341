/**
 * Compares this version with the previous release. Two clusters of three daemons run side by side,
 * and each workload alternates between them, so that noise on the machine affects both equally.
 *
 * `npm run build && npm run bench -- regression [--rounds 30] [--only NAME,...] [--old PATH]`
 *
 * `--old` names a built `bin/bzzz` to compare with. By default the release is built from the git
 * history. For each workload the output has the median of the ratios new/old of all rounds, and its
 * 95 % confidence interval. A ratio above 1 means that this version is slower.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bzzzPath, Cluster } from '../test/support/cluster.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { interleave } from './interleave.ts';
import { createKey, signMany } from './signing.ts';
import { medianOf, quantiles, report, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '30' },
    only: { type: 'string' },
    old: { type: 'string' },
  },
});
const WARM_UP_ROUNDS = 3;
/** Lets replication and other background work of one cluster finish before the other is timed. */
const SETTLE_MS = 250;

/** Prepares a cluster, and returns one round of work. */
type Workload = (cluster: Cluster) => Promise<() => Promise<unknown>>;

async function repeat(count: number, work: () => Promise<unknown>): Promise<void> {
  for (let i = 0; i < count; i++) await work();
}

const signing =
  (suite: string, total: number, inFlight: number): Workload =>
  async (cluster) => {
    const key = await createKey(cluster.node(0), suite, 2, 3);
    return async () => {
      const { signed, errors } = await signMany(cluster.node(0), key, total, inFlight);
      if (signed !== total) throw new Error(`signing failed: ${JSON.stringify(errors)}`);
    };
  };

async function put(cluster: Cluster): Promise<string> {
  const address = `ucxl://self:files@lab:bench/${randomBytes(8).toString('hex')}`;
  const bytes = randomBytes(1_024).toString('hex');
  await cluster.node(0).post('/v1/records/put', { address, bytes, ack: 'quorum' });
  return address;
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'sign-ed25519': signing('ed25519', 20, 1),
  'sign-secp256k1-tr': signing('secp256k1-tr', 10, 1),
  'sign-ecdsa-secp256k1': signing('ecdsa-secp256k1', 10, 1),
  'sign-ecdsa-p256': signing('ecdsa-p256', 10, 1),
  'sign-concurrent': signing('ed25519', 64, 32),
  keygen: async (cluster) => () => createKey(cluster.node(0), 'ed25519', 2, 3),
  put: async (cluster) => () => repeat(20, () => put(cluster)),
  get: async (cluster) => {
    const path = `/v1/records/get?address=${encodeURIComponent(await put(cluster))}`;
    return () => repeat(100, () => cluster.node(0).get(path));
  },
  'status-command': async (cluster) => () =>
    repeat(3, () => cluster.node(0).cli(['status', '--json'])),
  restart: async (cluster) => async () => {
    await cluster.node(2).kill('SIGTERM');
    await cluster.node(2).start();
  },
};

async function compare(name: string, workload: Workload, current: Cluster, old: Cluster) {
  const work = { new: await workload(current), old: await workload(old) };
  const rounds = WARM_UP_ROUNDS + Number(values.rounds);
  const times = await interleave(['new', 'old'] as const, rounds, async (side, turn) => {
    await sleep(SETTLE_MS);
    const ms = await timed(async () => void (await work[side]()));
    return turn < WARM_UP_ROUNDS ? [] : [ms];
  });
  const [newTimes, oldTimes] = [times.get('new')!, times.get('old')!];
  report('regression', {
    workload: name,
    newMs: quantiles(newTimes).p50,
    oldMs: quantiles(oldTimes).p50,
    ...medianOf(newTimes.map((ms, i) => ms / oldTimes[i]!)),
  });
}

const names = values.only?.split(',') ?? Object.keys(WORKLOADS);
const unknown = names.find((name) => !Object.hasOwn(WORKLOADS, name));
if (unknown !== undefined) {
  throw new Error(`no workload "${unknown}"; choose from ${Object.keys(WORKLOADS).join(', ')}`);
}

await using cleanup = new AsyncDisposableStack();
const oldProgram = values.old ?? openOldRelease().program;
const start = async (program: string): Promise<Cluster> =>
  cleanup.adopt(await Cluster.start(3, {}, undefined, program), (cluster) => cluster.stop());
const [current, old] = [await start(bzzzPath), await start(oldProgram)];
for (const name of names) await compare(name, WORKLOADS[name]!, current, old);
