/** Reads and decrypts a key share from the store of a stopped daemon. */
import { join } from 'node:path';
import type { ClusterId, KeyId, PeerId } from '../../src/base/brands.ts';
import { type KeySource, keyFile } from '../../src/mpc/keys/keyfile.ts';
import { Keystore } from '../../src/mpc/keys/keystore.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import type { KeyShare } from '../../src/threshold/types.ts';
import type { TestNode } from './cluster.ts';

/**
 * @param source needed if the host uses a passphrase.
 * @throws if the host has no share of the key.
 */
export async function storedShare(
  { name, dataDir, peerId }: TestNode,
  clusterId: ClusterId,
  keyId: KeyId,
  source: KeySource = keyFile(join(dataDir, 'share.key'), systemRandom),
): Promise<KeyShare> {
  const store = await openStore(join(dataDir, 'db'), 'existing');
  try {
    const kv = store.root.sub('shares');
    const self = peerId as PeerId;
    const keystore = await Keystore.open({ kv, clusterId, self, random: systemRandom, source });
    const stored = await keystore.share(keyId);
    if (stored === undefined) throw new Error(`${name} holds no share`);
    return stored.share;
  } finally {
    await store.close();
  }
}
