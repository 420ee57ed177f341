/**
 * Writes thousands of usable keys directly into the hosts' stores. Generating them through the
 * daemons would take ten minutes.
 */
import type { ClusterId, KeyId } from '../../src/base/brands.ts';
import { createSigner } from '../../src/base/envelope.ts';
import { keyFile } from '../../src/mpc/keys/keyfile.ts';
import { Keystore } from '../../src/mpc/keys/keystore.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { loadIdentity } from '../../src/storage/identity.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import type { Cluster } from './cluster.ts';
import { dealKey, manyKeys } from './many-keys.ts';

/**
 * Creates the keys `device-1` to `device-COUNT` on every host. Restarts the daemons.
 * @param holderCount the first this many hosts get a share.
 */
export async function holdKeys(
  cluster: Cluster,
  count: number,
  holderCount = cluster.nodes.length,
): Promise<void> {
  const { nodes, founder } = cluster;
  const { clusterId } = await founder.get<{ clusterId: ClusterId }>('/v1/status');
  for (const node of nodes) await node.kill('SIGTERM');
  const holders = await Promise.all(
    nodes.slice(0, holderCount).map(async ({ name, dataDir }) => {
      const identity = await loadIdentity(dataDirPaths(dataDir));
      if (identity === undefined) throw new Error(`${name} has no identity`);
      return createSigner(identity);
    }),
  );
  const { outcome, shares } = dealKey(holders.length, systemRandom);
  const made = { outcome, called: (i: number) => `device-${i + 1}` };
  const rows = [...manyKeys(count, clusterId, holders, systemRandom, made)];
  for (const [i, node] of nodes.entries()) {
    const [self, share] = [holders[i]?.peerId, shares[i]];
    const paths = dataDirPaths(node.dataDir);
    const { root, close } = await openStore(paths.db, 'existing');
    try {
      const ops = rows.map(([key, value]) => ({ type: 'put' as const, key, value }));
      await root.sub('keys').batch(ops, { sync: true });
      if (self === undefined || share === undefined) continue;
      const source = keyFile(paths.shareKey, systemRandom);
      const kv = root.sub('shares');
      const keystore = await Keystore.open({ kv, clusterId, self, random: systemRandom, source });
      const stored = { share, epoch: 0, attached: new Uint8Array() };
      const restored = rows.map(([row]) => {
        return keystore.restore(row.slice('h/'.length) as KeyId, stored, () => true);
      });
      await Promise.all(restored);
    } finally {
      await close();
    }
  }
  await Promise.all(nodes.map((node) => node.start()));
  await cluster.meshed();
}
