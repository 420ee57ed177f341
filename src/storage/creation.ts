/**
 * Creates a new node's data directory for `bzzz init` and `bzzz join`, and opens the store at
 * startup.
 *
 * Creation is crash-safe: the empty store comes first and the identity last. A node with an
 * identity therefore once had a store. If that store is missing, it must not be replaced with an
 * empty one, which would hide the loss of the key shares.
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
 * Creates a data directory, or completes an interrupted creation.
 * @param writeCluster writes the cluster's files. It runs after the store is created and before the
 * identity is saved.
 * @throws ALREADY_INITIALISED if a used store exists without its identity or genesis; the errors of
 * {@link openStore}.
 */
export async function createNode<T>(
  paths: DataDirPaths,
  writeCluster: (self: PeerId) => Promise<T>,
): Promise<{ readonly peerId: PeerId; readonly written: T }> {
  const isComplete =
    (await loadIdentity(paths)) !== undefined && (await loadGenesis(paths)) !== undefined;
  // Keep the store open until the identity is saved: its lock excludes a concurrent creation.
  const store = isComplete ? undefined : await createStore(paths);
  try {
    const existing = await loadIdentity(paths);
    if (existing === undefined) {
      // Remove the leftovers of an interrupted creation, whose identity was never saved.
      await removePrivateFile(paths.genesis);
      await removePrivateFile(paths.invitation);
    }
    const key = existing ?? (await newIdentity());
    const peerId = peerIdOf(key);
    const written = await writeCluster(peerId);
    if (existing === undefined) await saveIdentity(paths, key);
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
 * Opens the store at startup.
 *
 * Release 0.1.0 created the store at the first start, so a directory that it prepared but never
 * used has none. A store is therefore created here in two cases only: for a host that has not been
 * admitted yet, and for a founder with no sign of an earlier store. Such signs are the `format`
 * file, which later releases write, and the share key file, which the first start writes if there
 * is no passphrase.
 * @param hasPassphrase whether a passphrase protects the shares, in which case the absence of a key
 * file proves nothing.
 * @throws the errors of {@link openStore}.
 */
export async function openNodeStore(files: NodeFiles, hasPassphrase: boolean): Promise<Store> {
  const { paths, key, genesis, invitation } = files;
  const hadStore =
    hasPassphrase || (await exists(paths.shareKey)) || (await exists(formatFile(paths.db)));
  const mayCreate = invitation !== undefined || (genesis.founder === peerIdOf(key) && !hadStore);
  return openStore(paths.db, mayCreate ? 'create' : 'existing');
}
