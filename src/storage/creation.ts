/**
 * Creates a new node's data directory for `bzzz init` and `bzzz join`, and opens the store at
 * startup.
 *
 * Creation is crash-safe: the empty store is written first, then the cluster's genesis (its
 * founding record), and the identity key last. If an identity exists, a store must therefore have
 * existed too. A missing store must not be replaced with an empty one, which would hide the loss of
 * the key shares.
 * @module
 */
import type { Ed25519PrivateKey } from '@libp2p/interface';
import type { PeerId } from '../base/brands.ts';
import { equalBytes } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { systemRandom } from '../system/system.ts';
import type { NodeFiles } from './cluster.ts';
import { loadGenesis } from './cluster.ts';
import { type DataDirPaths, removePrivateFile } from './datadir.ts';
import { formatFile, writeFormat } from './format.ts';
import { type Encryption, encryptExistingTlsKey } from './host-keys.ts';
import { loadPeerId, newIdentity, peerIdOf, saveIdentity } from './identity.ts';
import { neverHadStore } from './legacy.ts';
import { formatRows, lastRun } from './migrations/migrate.ts';
import { keySource } from './shares.ts';
import { openStore, type Store } from './store.ts';

/**
 * Creates a data directory, or completes an interrupted creation.
 * @param writeCluster writes the cluster's files. It runs after the store is created and before the
 * identity is saved.
 * @param passphrase the passphrase file that encrypts a new identity.
 * @throws ALREADY_INITIALISED if a used store exists without its identity or genesis; the errors of
 * {@link openStore}.
 */
export async function createNode<T>(
  paths: DataDirPaths,
  writeCluster: (self: PeerId) => Promise<T>,
  passphrase?: string,
): Promise<{ readonly peerId: PeerId; readonly written: T }> {
  const known = await loadPeerId(paths);
  if (known !== undefined && (await loadGenesis(paths)) !== undefined) {
    return { peerId: known, written: await writeCluster(known) };
  }
  // Keep the store open until the identity is saved: its lock excludes a concurrent creation.
  const store = await createStore(paths);
  try {
    const existing = await loadPeerId(paths);
    if (existing !== undefined) return { peerId: existing, written: await writeCluster(existing) };
    // Remove the leftovers of an interrupted creation, whose identity was never saved.
    await removePrivateFile(paths.genesis);
    await removePrivateFile(paths.invitation);
    await removePrivateFile(paths.setup);
    const key = await newIdentity();
    const peerId = peerIdOf(key);
    const written = await writeCluster(peerId);
    const source = keySource(paths, passphrase, systemRandom);
    await installIdentity(paths, key, { source, random: systemRandom, peerId });
    return { peerId, written };
  } finally {
    await store.close();
  }
}

/**
 * Saves the identity, which completes a new or restored data directory. With a passphrase, both of
 * the host's keys are encrypted.
 */
export async function installIdentity(
  paths: DataDirPaths,
  key: Ed25519PrivateKey,
  encryption: Encryption,
): Promise<void> {
  if (encryption.source.kind === 'passphrase') await encryptExistingTlsKey(paths, encryption);
  await saveIdentity(paths, key, encryption);
}

async function createStore(paths: DataDirPaths): Promise<Store> {
  const store = await openStore(paths.db, 'create');
  try {
    if ((await lastRun(store.root)) > 0) {
      throw new BzzzError(
        'ALREADY_INITIALISED',
        `${paths.db} contains the database of an existing host`,
        {
          why: `${paths.identityKey} or ${paths.genesis} is missing`,
          hint: 'restore the missing files, or use a different data directory',
        },
      );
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
 * Opens the store at startup. A missing store is created only if it cannot have held shares, as on a
 * host that has not been admitted yet.
 * @param hasPassphrase whether a passphrase protects the shares.
 * @throws the errors of {@link openStore}.
 */
export async function openNodeStore(files: NodeFiles, hasPassphrase: boolean): Promise<Store> {
  const { paths, key, genesis, invitation } = files;
  const mayCreate =
    invitation !== undefined ||
    (genesis.founder === peerIdOf(key) && (await neverHadStore(paths, hasPassphrase)));
  const store = await openStore(paths.db, mayCreate ? 'create' : 'existing', { willScrub: true });
  try {
    // The genesis file has no checksum, but the database and the invitation each have a copy.
    const copy = (await store.root.sub('roster').get('genesis')) ?? invitation?.genesis.bytes;
    if (copy === undefined || equalBytes(copy, genesis.bytes)) return store;
    throw new BzzzError('STORE_CORRUPT', `${paths.genesis} is corrupt, or from another cluster`, {
      why: 'it differs from the copy in the database or the invitation',
      hint: 'replace it with the same file from another host of the cluster, or run `bzzz salvage`',
    });
  } catch (thrown) {
    await store.close();
    throw thrown;
  }
}
