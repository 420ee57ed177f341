/**
 * Measures what the network costs. One of six daemons switches between the backends `local` (the
 * mock), `hybrid` and `dht` in every round, and makes the same requests on each:
 *
 * - `first-read`: reads a signing result that it has not read before.
 * - `repeated-read`: reads that result again.
 * - `put-256` and `put-40k`: writes a file of that many bytes.
 *
 * Each ratio is the median over the rounds of the time divided by that of `local`, with its 95 %
 * confidence interval. Options: `--hosts N` (6), `--rounds N` (12), and `--settle SECONDS` (10)
 * for the results to be replicated.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../test/support/cluster.ts';
import { bodyOf } from './http.ts';
import { interleave } from './interleave.ts';
import { medianOf, quantiles, report, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    hosts: { type: 'string', default: '6' },
    rounds: { type: 'string', default: '12' },
    settle: { type: 'string', default: '10' },
  },
});
const [hosts, rounds, settle] = [
  Number(values.hosts),
  Number(values.rounds),
  Number(values.settle),
];
if (!Number.isSafeInteger(hosts) || hosts < 3) throw new Error('--hosts takes 3 or more');
if (!Number.isSafeInteger(rounds) || rounds < 1)
  throw new Error('--rounds takes a positive number');
if (!(settle >= 0)) throw new Error('--settle takes a number of seconds');

const BACKENDS = ['local', 'hybrid', 'dht'];
const CALLS_PER_TURN = 5;
/** A switch to the network replicates the local writes, which must not slow the next requests. */
const AFTER_SWITCH_MS = 1_000;

const cluster = await Cluster.start(hosts);
try {
  const node = cluster.founder;
  const key = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
  await node.post('/v1/keys', { ...key, limits: { perMinute: 60_000 } });
  const unread: string[] = [];
  while (unread.length < rounds * BACKENDS.length * CALLS_PER_TURN) {
    const json = { key: 'k', message: randomBytes(32).toString('hex') };
    unread.push((await node.post<{ address: string }>('/v1/sign', json)).address);
  }
  await sleep(1_000 * settle);

  const read = (address = ''): Promise<void> =>
    bodyOf(node, `/v1/records/get?${new URLSearchParams({ address })}`);
  let files = 0;
  const put = (size: number): Promise<void> =>
    bodyOf(node, '/v1/records/put', {
      address: `ucxl://shared:files@lab:bench/${files++}`,
      bytes: randomBytes(size).toString('base64'),
      encoding: 'base64',
    });
  const measurements: Readonly<Record<string, (result: string) => Promise<void>>> = {
    'first-read': read,
    'repeated-read': read,
    'put-256': () => put(256),
    'put-40k': () => put(40_000),
  };
  const names = Object.keys(measurements);

  const medians = await interleave(BACKENDS, rounds, async (backend) => {
    for (const component of ['dht', 'sync', 'resolver']) {
      await node.post(`/v1/backends/${component}`, { backend });
    }
    await sleep(AFTER_SWITCH_MS);
    const results = unread.splice(0, CALLS_PER_TURN);
    const turn: number[] = [];
    for (const work of Object.values(measurements)) {
      const ms: number[] = [];
      for (const result of results) ms.push(await timed(() => work(result)));
      turn.push(quantiles(ms).p50);
    }
    return turn;
  });

  for (const [m, measurement] of names.entries()) {
    const timesOf = (backend: string): readonly number[] =>
      medians.get(backend)!.filter((_, i) => i % names.length === m);
    const local = timesOf('local');
    const results = BACKENDS.map((backend) => {
      const ms = timesOf(backend);
      const ratio = backend !== 'local' && medianOf(ms.map((one, turn) => one / local[turn]!));
      return [backend, { ...ratio, ms: quantiles(ms).p50 }];
    });
    report('backends', { measurement, hosts, ...Object.fromEntries(results) });
  }
} finally {
  await cluster.stop();
}
process.exit();
