/** Simulates the loss or corruption of a key share on disk. */
import { join } from 'node:path';
import { openStore } from '../../src/storage/store.ts';
import type { TestNode } from './cluster.ts';

/** Stops a daemon, deletes its active share of a key or flips one bit of it, and restarts it. */
export async function loseShare(
  node: TestNode,
  keyId: string,
  how: 'delete' | 'damage' = 'delete',
): Promise<void> {
  await node.kill();
  const store = await openStore(join(node.dataDir, 'db'), 'existing');
  const [shares, row] = [store.root.sub('shares'), `a/${keyId}`];
  const damaged = Uint8Array.from((await shares.get(row)) ?? [], (byte, i) =>
    i === 40 ? byte ^ 1 : byte,
  );
  await (how === 'delete' ? shares.del(row) : shares.put(row, damaged));
  await store.close();
  await node.start();
}
