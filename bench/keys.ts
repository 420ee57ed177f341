/**
 * Measures how the number of keys affects signing, lookup by name, `status` and a restart. Runs
 * three daemons with 400 and then 4,000 keys (`--counts 400,4000`), with a noble baseline.
 */
import { parseArgs } from 'node:util';
import type { ClusterId } from '../src/base/brands.ts';
import { openStore } from '../src/storage/store.ts';
import { manyKeys } from '../test/support/many-keys.ts';
import { testRandom, testSigner } from '../test/support/world.ts';
import { nobleSign } from './noble.ts';
import { createKey, signMany, startSigners } from './signing.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({ options: { counts: { type: 'string', default: '400,4000' } } });
const counts = values.counts.split(',').map(Number);
const RESTARTS = 3;
const CALLS = 100;

/** Writes rows into the key ring of a stopped host. */
async function addKeys(
  path: string,
  rows: readonly (readonly [string, Uint8Array])[],
): Promise<void> {
  const store = await openStore(path, 'existing');
  try {
    const ops = rows.map(([row, value]) => ({ type: 'put' as const, key: row, value }));
    await store.root.sub('keys').batch(ops, { sync: true });
  } finally {
    await store.close();
  }
}

const holders = await Promise.all(['a', 'b', 'c'].map((name) => testSigner(`holder ${name}`)));
const random = testRandom('many keys');
const cluster = await startSigners(3);
const target = cluster.node(1);
try {
  const { clusterId } = await target.get<{ clusterId: ClusterId }>('/v1/status');
  const key = await createKey(target, 'ed25519', 2, 3);
  let known = 1;
  let before: Readonly<Record<string, number>> | undefined;
  for (const count of counts) {
    const rows = [...manyKeys(count - known, clusterId, holders, random)];
    known = count;
    for (const node of cluster.nodes) await node.kill('SIGTERM');
    for (const node of cluster.nodes) await addKeys(`${node.dataDir}/db`, rows);
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.meshed();
    const call = async (path: string): Promise<number> => {
      const times: number[] = [];
      for (let i = 0; i < CALLS; i++)
        times.push(await timed(async () => void (await target.get(path))));
      return quantiles(times).p50;
    };
    await signMany(target, key, 60, 1);
    const noble = await nobleSign('ed25519', 2, 3, 30);
    const { latencies, errors } = await signMany(target, key, 200, 1);
    const ms: Record<string, number> = {
      sign: quantiles(latencies).p50,
      lookup: await call(`/v1/keys/${key}`),
      status: await call('/v1/status'),
    };
    const restarts: number[] = [];
    for (let i = 0; i < RESTARTS; i++) {
      await target.kill();
      restarts.push(await timed(() => target.start()));
    }
    ms.restart = quantiles(restarts).p50;
    const fewer = before;
    const growth =
      fewer === undefined
        ? {}
        : Object.fromEntries(
            Object.entries(ms).map(([what, now]) => [what, round(now / (fewer[what] ?? 0))]),
          );
    const ratio = round((ms.sign ?? 0) / noble.ms);
    report('keys', { keys: count, ms, errors, noble_ms: noble.ms, sign_ratio: ratio, growth });
    before = ms;
  }
} finally {
  await cluster.stop();
}
process.exit();
