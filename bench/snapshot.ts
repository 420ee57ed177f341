/**
 * Measures `snapshot save`, `verify` and `restore` on three freshly started daemons, with 100 keys
 * and 100 MB of files, and then with ten times both (`--keys 100 --megabytes 100 --file-kb 1000`).
 * A restore includes the daemon's first start, until every key is usable. Exits with 1 if a step
 * takes over 12 times as long, or a process exceeds 400 MiB. Needs GNU time and about 6 GB of disk.
 */
import { randomBytes } from 'node:crypto';
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { ClusterId, KeyId } from '../src/base/brands.ts';
import { compareText } from '../src/base/bytes.ts';
import { createSigner } from '../src/base/envelope.ts';
import { assert } from '../src/base/errors.ts';
import { Keystore } from '../src/mpc/keys/keystore.ts';
import { prepareDataDir } from '../src/storage/datadir.ts';
import { loadIdentity } from '../src/storage/identity.ts';
import { keySource } from '../src/storage/shares.ts';
import { openStore } from '../src/storage/store.ts';
import { systemRandom as random } from '../src/system/system.ts';
import { addressOfPath } from '../src/ucxl/file-paths.ts';
import { Cluster, run, type TestNode, until } from '../test/support/cluster.ts';
import { dealKey, manyKeys } from '../test/support/many-keys.ts';
import { protect } from '../test/support/recovery.ts';
import { statusMb } from './cpu.ts';
import { report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '100' },
    megabytes: { type: 'string', default: '100' },
    'file-kb': { type: 'string', default: '1000' },
  },
});
const FILE_BYTES = Number(values['file-kb']) * 1_000;
const TARGET = { ratio: 12, peak_mib: 400 };
const TIMEOUT_MS = 900_000;

/** Writes keys and shares into the stores of stopped hosts, which is faster than running DKGs. */
async function addKeys({ nodes }: Cluster, clusterId: ClusterId, count: number): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const hosts = [];
  for (const node of nodes.toSorted((a, b) => compareText(a.peerId, b.peerId))) {
    const paths = await prepareDataDir(node.dataDir);
    const identity = await loadIdentity(paths);
    assert(identity !== undefined, 'the host has an identity');
    const signer = createSigner(identity);
    const { root } = cleanup.adopt(await openStore(paths.db, 'existing'), (store) => store.close());
    const source = keySource(paths, undefined, random);
    const deps = { kv: root.sub('shares'), clusterId, self: signer.peerId, random, source };
    hosts.push({ signer, root, keystore: await Keystore.open(deps) });
  }
  const signers = hosts.map(({ signer }) => signer);
  for (let n = 0; n < count; n++) {
    const { outcome, shares } = dealKey(hosts.length, random);
    for (const [row, value] of manyKeys(1, clusterId, signers, random, { outcome })) {
      const writes = hosts.map(async ({ root, keystore }, i) => {
        const share = shares[i];
        assert(share !== undefined, 'each host has a share');
        await root.sub('keys').put(row, value);
        const stored = { share, epoch: 0, attached: new Uint8Array() };
        await keystore.restore(row.slice('c/'.length) as KeyId, stored, () => true);
      });
      await Promise.all(writes);
    }
  }
}

/** All hosts write, because each has a quota. */
async function addFiles({ nodes }: Cluster, count: number): Promise<void> {
  const writers = nodes.map(async (node, first) => {
    for (let n = first; n < count; n += nodes.length) {
      const call = {
        query: { address: addressOfPath(`bench/${n}`) },
        octets: randomBytes(FILE_BYTES),
      };
      await node.control(TIMEOUT_MS).invoke('POST /v1/records/put', call);
    }
  });
  await Promise.all(writers);
}

async function hasUsableKeys(node: TestNode, count: number): Promise<boolean> {
  const keys = await node.control(TIMEOUT_MS).invoke('GET /v1/keys');
  return keys.filter(({ status }) => status === 'active').length === count;
}

async function measure(scale: number): Promise<Record<'ms' | 'peak', Record<string, number>>> {
  const keys = scale * Number(values.keys);
  const files = Math.round((scale * Number(values.megabytes) * 1e6) / FILE_BYTES);
  const ms: Record<string, number> = {};
  const peak: Record<string, number> = {};
  const cluster = await Cluster.start(3);
  try {
    const { founder, nodes } = cluster;
    const lost = cluster.node(2);
    const { clusterId } = await founder.get<{ clusterId: ClusterId }>('/v1/status');
    const keyFile = (await protect(cluster)).get(lost.name) ?? '';
    await addFiles(cluster, files);
    await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
    await addKeys(cluster, clusterId, keys);
    await Promise.all(nodes.map((node) => node.start()));
    await cluster.meshed();

    const file = join(cluster.home, 'lab.snap');
    const step = async (node: TestNode, name: string, ...options: string[]): Promise<string> => {
      const command = [node.program, 'snapshot', name, file, '--json', ...options];
      const ran = await run('time', ['-f', '%M', ...command], { env: node.env });
      if (ran.code !== 0) throw new Error(`${name} failed: ${ran.stderr}`);
      ms[name] = round(ran.elapsedMs, 0);
      peak[name] = round(Number(ran.stderr.trim().split('\n').at(-1)) / 1_024, 0);
      return ran.stdout;
    };
    const peakOf = ({ pid }: TestNode): number => round(statusMb(pid, 'VmHWM'), 0);
    const saved = JSON.parse(await step(founder, 'save'));
    assert(saved.keys === keys && saved.files.addresses === files, 'everything was saved');
    await step(lost, 'verify', '-i', keyFile);

    peak[lost.name] = peakOf(lost);
    await lost.kill();
    rmSync(lost.dataDir, { recursive: true });
    await step(lost, 'restore', '-i', keyFile);
    const startMs = await timed(async () => {
      await lost.start();
      await until('usable keys', () => hasUsableKeys(lost, keys), TIMEOUT_MS, 100 + keys);
    });
    ms.restore = round((ms.restore ?? 0) + startMs, 0);
    for (const node of nodes) peak[node === lost ? 'restored' : node.name] = peakOf(node);
    const sizes = { keys, files, snapshot_mb: round(statSync(file).size / 1e6) };
    report('snapshot', { ...sizes, ms, first_start_ms: round(startMs, 0), peak_mib: peak });
    return { ms, peak };
  } finally {
    await cluster.stop();
  }
}

const [small, large] = [await measure(1), await measure(10)];
const ratios = Object.entries(large.ms).map(
  ([step, ms]) => [step, round(ms / (small.ms[step] ?? 0))] as const,
);
const peak = Math.max(...Object.values(small.peak), ...Object.values(large.peak));
const met = peak <= TARGET.peak_mib && ratios.every(([, ratio]) => ratio <= TARGET.ratio);
report('snapshot-growth', {
  ratio: Object.fromEntries(ratios),
  peak_mib: peak,
  target: TARGET,
  met,
});
process.exit(met ? 0 : 1);
