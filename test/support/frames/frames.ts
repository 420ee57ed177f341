/** Reads the signing frames that `tap.mjs` captured from daemons. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import { Keyring } from '../../../src/mpc/keys/keyring.ts';
import { openStore } from '../../../src/storage/store.ts';
import { projectRoot, type TestNode } from '../cluster.ts';
import { type Collected, ShareCollector } from '../share-collector.ts';
import { quietLogger } from '../world.ts';

/** Returns the environment that makes a daemon log its frames to `dir`. */
export const tapped = (dir: string) => ({
  NODE_OPTIONS: `--import ${join(projectRoot, 'test/support/frames/tap.mjs')}`,
  FRAMES_DIR: dir,
});

/**
 * Collects every signature share that a daemon sent.
 * @param witness a stopped daemon whose store provides the keys.
 */
export async function collectShares(
  dir: string,
  clusterId: ClusterId,
  witness: TestNode,
): Promise<Collected> {
  const collector = new ShareCollector(clusterId);
  for (const file of readdirSync(dir)) {
    for (const line of readFileSync(join(dir, file), 'utf8').split('\n')) {
      // The last line may be truncated if the daemon was killed.
      const [topic = '', hex = ''] = line.split(' ');
      collector.see({ topic, body: Buffer.from(hex, 'hex') });
    }
  }
  return collector.check(await keysOf(witness, clusterId));
}

async function keysOf(node: TestNode, clusterId: ClusterId) {
  const store = await openStore(join(node.dataDir, 'db'), 'existing');
  const unused = (): never => {
    throw new Error('nothing is added to this keyring');
  };
  try {
    const keyring = await Keyring.open({
      kv: store.root.sub('keys'),
      wallMs: Date.now,
      self: node.peerId as PeerId,
      clusterId,
      roster: unused,
      log: quietLogger,
    });
    return keyring.list().flatMap(({ key, earlierEpochs: history }) => [...history, key]);
  } finally {
    await store.close();
  }
}
