/** Saves and restores the keys of an in-process cluster, as a snapshot does. */
import type { SnapshotKey } from '../../../src/backup/snapshot/contents.ts';
import { verifySealSet } from '../../../src/mpc/redundancy/seal-set.ts';
import { clusterId, type TestNode } from './cluster.ts';

/** The key that encrypts the shares of every test node. */
export const source = {
  kind: 'file' as const,
  path: 'memory',
  read: async () => [new Uint8Array(32).fill(7)],
};

export async function save({ party }: TestNode): Promise<SnapshotKey[]> {
  const keys: SnapshotKey[] = [];
  for await (const { entry, sets } of (await party.sealSets.collect()).keys)
    keys.push({ entry, sets: sets.map((set) => verifySealSet(set, { clusterId })) });
  return keys;
}
