/**
 * Opens this node's encrypted key shares, and changes the secret that protects them. That secret is
 * either a passphrase file or a key file that the node generated. Used by the daemon and by `bzzz
 * key passphrase`.
 * @module
 */

import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Logger, Random } from '../base/ports.ts';
import { type KeySource, keyFile, passphraseFile } from '../mpc/keys/keyfile.ts';
import { Keystore, type KeystoreDeps } from '../mpc/keys/keystore.ts';
import { dropUnusedKek, type RotationResult, rotateKek } from '../mpc/keys/rotate-kek.ts';
import { loadGenesis } from './cluster.ts';
import { type DataDirPaths, exists, removePrivateFile } from './datadir.ts';
import { migrateDataDir } from './format.ts';
import { commitHostKeys, encryptedFor, stageHostKeys } from './host-keys.ts';
import { loadPeerId } from './identity.ts';
import { openStore, type Store } from './store.ts';

/**
 * The result caches derived keys, so use one object for the shares and the host's keys.
 * @param passphrase the path of the configured passphrase file, or undefined to use the key file.
 */
export const keySource = (
  paths: DataDirPaths,
  passphrase: string | undefined,
  random: Random,
): KeySource =>
  passphrase === undefined
    ? keyFile(paths.shareKey, random)
    : { ...passphraseFile(passphrase), derived: [] };

/** @throws the errors of {@link Keystore.open}. */
export async function openShares(
  { paths, store }: { readonly paths: DataDirPaths; readonly store: Store },
  deps: Omit<KeystoreDeps, 'kv' | 'sweep'>,
  log: Logger,
): Promise<Keystore> {
  const sweep = async (): Promise<void> => {
    try {
      await store.sweep('shares');
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      log.warn(
        {
          code,
          hint: 'make sure that the disk is writable; the cleanup is retried at the next start',
        },
        `deleted key shares may remain in the database files: ${message}`,
      );
      throw thrown;
    }
  };
  const kv = store.root.sub('shares');
  await dropUnusedKek(kv, deps.source.kind);
  const keystore = await Keystore.open({ ...deps, kv, sweep });
  await dropKeyFile(paths, deps.source);
  return keystore;
}

export interface PassphraseChange {
  /** The configured passphrase file. */
  readonly current: string | undefined;
  /** The new passphrase file, or undefined to use a key file. */
  readonly wanted: string | undefined;
  /** Whether the passphrase also encrypts the host's keys. By default, that does not change. */
  readonly identity?: boolean | undefined;
}

/**
 * Re-encrypts the shares under another passphrase file, or under a new key file. The daemon must be
 * stopped. The host's keys are staged before the shares change and renamed afterward, so repeating
 * the call completes an interrupted one.
 * @throws NOT_INITIALISED; the errors of {@link openStore}, {@link rotateKek} and
 * {@link stageHostKeys}.
 */
export async function changePassphrase(
  paths: DataDirPaths,
  { current, wanted, identity }: PassphraseChange,
  random: Random,
): Promise<RotationResult> {
  const [peerId, genesis] = [await loadPeerId(paths), await loadGenesis(paths)];
  if (peerId === undefined || genesis === undefined) {
    throw new BzzzError('NOT_INITIALISED', `data directory ${paths.dir} is not initialized`);
  }
  const store = await openStore(paths.db, 'existing');
  try {
    await migrateDataDir(store.root, paths.db);
    const to = keySource(paths, wanted, random);
    const old = current === wanted ? to : keySource(paths, current, random);
    const wasEncrypted = (await encryptedFor(paths, 'identityKey')) !== undefined;
    const encrypts = wanted !== undefined && (identity ?? wasEncrypted);
    const prepare = async (): Promise<void> => {
      // If the shares already use the new passphrase, the old file may have been deleted.
      const sources = (await exists(old.path)) ? [old, to] : [to];
      await stageHostKeys(paths, sources, encrypts ? { source: to, random, peerId } : undefined);
    };
    const owner = { clusterId: genesis.clusterId, self: peerId };
    const done = await rotateKek(
      { ...owner, random, kv: store.root.sub('shares'), sweep: () => store.sweep('shares') },
      { from: (kind) => (kind === 'file' ? keyFile(paths.shareKey, random) : old), to, prepare },
    );
    await commitHostKeys(paths);
    await dropKeyFile(paths, to);
    return done;
  } finally {
    await store.close();
  }
}

/**
 * Removes the key file once a passphrase protects the shares, since it could only help an attacker.
 */
async function dropKeyFile(paths: DataDirPaths, { kind }: KeySource): Promise<void> {
  if (kind === 'passphrase' && (await exists(paths.shareKey))) {
    await removePrivateFile(paths.shareKey);
  }
}
