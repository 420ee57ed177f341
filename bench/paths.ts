/**
 * Measures what derivation paths cost, on three daemons with 2-of-3 keys. Every signature with a path
 * uses a new one, `m/0/N`.
 *
 * - CPU time of all daemons per signature, with a path and without, in alternating turns. The target
 *   is a ratio of at most 1.15.
 * - Rows and bytes in the daemons' databases after `--count` signatures, in one new cluster with paths
 *   and in one without. Only the results and audit rows may be longer, by their path.
 * - Addresses per second of CPU time in the client's `deriveAddress`.
 *
 * It exits with 1 if a signature fails or a target is missed. Options: `--turns N`, `--batch N`
 * signatures per turn, and `--count N`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { deriveAddress } from '../src/client/wallets/addresses.ts';
import type { KeyView } from '../src/mpc/api/responses.ts';
import { dataDirPaths } from '../src/storage/datadir.ts';
import { openStore } from '../src/storage/store.ts';
import type { Cluster } from '../test/support/cluster.ts';
import { cpuOf } from './cpu.ts';
import { interleave } from './interleave.ts';
import { createKey, signMany, startSigners } from './signing.ts';
import { mean, ratioOfMeans, report, round } from './stats.ts';

const { values } = parseArgs({
  options: {
    turns: { type: 'string', default: '12' },
    batch: { type: 'string', default: '200' },
    count: { type: 'string', default: '10000' },
  },
});
const [turns, batch, count] = [Number(values.turns), Number(values.batch), Number(values.count)];
if (!(turns > 1 && batch > 0 && count > 0))
  throw new Error('--turns must be at least 2, and --batch and --count at least 1');

const CHAINS = {
  ed25519: 'solana',
  'secp256k1-tr': 'taproot',
  'ecdsa-secp256k1': 'ethereum',
} as const;
const MAX_CPU_RATIO = 1.15;
/** Background work adds a few rows at random. A row for each path would add 1. */
const MAX_EXTRA_ROWS = 0.25;
const IN_FLIGHT = 8;
/** Covers the delays with which results and session events are published and stored. */
const SETTLE_MS = 4_000;

let index = 0;
const nextPath = (): string => `m/0/${index++}`;

/** Signs, and waits for the background work that follows. */
async function sign(cluster: Cluster, key: string, total: number, hasPath: boolean): Promise<void> {
  const paths = hasPath ? nextPath : undefined;
  const { errors } = await signMany(cluster.node(1), key, total, IN_FLIGHT, Infinity, paths);
  if (Object.keys(errors).length > 0) throw new Error(`signing failed: ${JSON.stringify(errors)}`);
  await sleep(SETTLE_MS);
}

async function withCluster<T>(work: (cluster: Cluster) => Promise<T>): Promise<T> {
  const cluster = await startSigners(3);
  try {
    return await work(cluster);
  } finally {
    await cluster.stop();
  }
}

async function measureCpu(cluster: Cluster, suite: string, key: string): Promise<void> {
  // An ECDSA signature takes about ten times as long.
  const total = suite.startsWith('ecdsa') ? Math.ceil(batch / 5) : batch;
  for (const hasPath of [false, true]) await sign(cluster, key, 2 * total, hasPath);
  const spent = await interleave([false, true], turns, async (hasPath) => {
    const before = cpuOf(cluster.nodes);
    await sign(cluster, key, total, hasPath);
    return [(cpuOf(cluster.nodes) - before) / total];
  });
  const [plain, derived] = [spent.get(false)!, spent.get(true)!];
  const compared = ratioOfMeans(derived, plain);
  const times = { plain_ms: round(mean(plain)), path_ms: round(mean(derived)) };
  report('paths-cpu', { suite, ...times, ...compared });
  if (compared.ratio > MAX_CPU_RATIO) process.exitCode = 1;
}

function measureAddresses(chain: (typeof CHAINS)[keyof typeof CHAINS], key: KeyView): void {
  const derive = (total: number): void => {
    for (let i = 0; i < total; i++) deriveAddress(chain, key, nextPath());
  };
  derive(batch);
  const started = process.cpuUsage();
  derive(10 * batch);
  const { user, system } = process.cpuUsage(started);
  const seconds = (user + system) / 1e6;
  report('paths-addresses', { chain, per_second: round((10 * batch) / seconds, 0) });
}

/** Returns the rows and bytes of all hosts, per signature. */
const storedState = (hasPath: boolean): Promise<{ rows: number; bytes: number }> =>
  withCluster(async (cluster) => {
    await sign(cluster, await createKey(cluster.node(1), 'ed25519', 2, 3), count, hasPath);
    await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
    let [rows, bytes] = [0, 0];
    for (const { dataDir } of cluster.nodes) {
      const store = await openStore(dataDirPaths(dataDir).db, 'existing');
      for await (const [key, value] of store.root.entries()) {
        rows++;
        bytes += key.length + value.length;
      }
      await store.close();
    }
    return { rows: round(rows / count), bytes: round(bytes / count, 0) };
  });

await withCluster(async (cluster) => {
  for (const [suite, chain] of Object.entries(CHAINS)) {
    const name = await createKey(cluster.node(1), suite, 2, 3);
    await measureCpu(cluster, suite, name);
    measureAddresses(chain, await cluster.node(1).get<KeyView>(`/v1/keys/${name}`));
  }
});
const [plain, path] = [await storedState(false), await storedState(true)];
report('paths-storage', { count, per_signature: { plain, path } });
if (path.rows - plain.rows > MAX_EXTRA_ROWS) process.exitCode = 1;
process.exit();
