/**
 * Creates the data directory of a new node (`bzzz init`, `bzzz join`), and opens the store of a
 * node that starts.
 *
 * The empty store is created first and the identity last. So a node with an identity had a store,
 * and a missing store must never be replaced by an empty one: the shares would be gone.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { NodeFiles } from './cluster.ts';
import { loadGenesis } from './cluster.ts';
import { type DataDirPaths, exists, removePrivateFile } from './datadir.ts';
import { formatFile, formatRows, lastRun, writeFormat } from './format.ts';
import { loadIdentity, newIdentity, peerIdOf, saveIdentity } from './identity.ts';
import { openStore, type Store } from './store.ts';

/**
 * Completes a data directory, or creates a new one.
 * @param writeCluster writes the node's cluster, after its store and before its identity.
 * @throws ALREADY_INITIALISED for the store of a node whose identity or genesis is missing; what
 * {@link openStore} throws.
 */
export async function createNode<T>(
  paths: DataDirPaths,
  writeCluster: (self: PeerId) => Promise<T>,
): Promise<{ readonly peerId: PeerId; readonly written: T }> {
  const isWhole =
    (await loadIdentity(paths)) !== undefined && (await loadGenesis(paths)) !== undefined;
  // Open until the identity is written: its lock keeps out whoever creates a node here as well.
  const store = isWhole ? undefined : await createStore(paths);
  try {
    const known = await loadIdentity(paths);
    if (known === undefined) {
      // An interrupted creation left them, for a key that was never written.
      await removePrivateFile(paths.genesis);
      await removePrivateFile(paths.invitation);
    }
    const key = known ?? (await newIdentity());
    const peerId = peerIdOf(key);
    const written = await writeCluster(peerId);
    if (known === undefined) await saveIdentity(paths, key);
    return { peerId, written };
  } finally {
    await store?.close();
  }
}

async function createStore(paths: DataDirPaths): Promise<Store> {
  const store = await openStore(paths.db, 'create');
  try {
    if ((await lastRun(store.root)) > 0) {
      throw new BzzzError('ALREADY_INITIALISED', `${paths.db} is the store of another node`, {
        why: `${paths.identityKey} or ${paths.genesis}, which belong to it, are missing`,
        hint: 'put them back; or use another data directory',
      });
    }
    await writeFormat(formatFile(paths.db));
    await store.root.batch(formatRows(0), { sync: true });
    return store;
  } catch (thrown) {
    await store.close();
    throw thrown;
  }
}

/**
 * Opens the store of a node that starts.
 *
 * Version 0.1.0 created the store at the first start, so a directory that it prepared and never
 * ran on has none. A new store is created in two cases only: for a host that is not admitted yet,
 * and for a founder without any sign of an earlier store. Such a sign is the file `format`, which
 * later versions write, or the key file, which the first start writes without a passphrase.
 * @param hasPassphrase whether a passphrase locks the shares: then no key file would show an
 * earlier start.
 * @throws what {@link openStore} throws.
 */
export async function openNodeStore(files: NodeFiles, hasPassphrase: boolean): Promise<Store> {
  const { paths, key, genesis, invitation } = files;
  const hasTrace =
    hasPassphrase || (await exists(paths.shareKey)) || (await exists(formatFile(paths.db)));
  const mayBegin = invitation !== undefined || (genesis.founder === peerIdOf(key) && !hasTrace);
  return openStore(paths.db, mayBegin ? 'create' : 'existing');
}
