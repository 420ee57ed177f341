/** Simulates the loss of a key share from disk. */
import { join } from 'node:path';
import { openStore } from '../../src/storage/store.ts';
import type { TestNode } from './cluster.ts';

/** Stops a daemon, deletes its active share of a key, and restarts it. */
export async function loseShare(node: TestNode, keyId: string): Promise<void> {
  await node.kill();
  const store = await openStore(join(node.dataDir, 'db'), 'existing');
  await store.root.sub('shares').del(`a/${keyId}`);
  await store.close();
  await node.start();
}
