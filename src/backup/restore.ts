/**
 * Rebuilds a data directory from a decrypted and verified backup, for `bzzz restore`.
 * `bzzz snapshot restore` shares {@link restoreHost}. No daemon may be running on the directory.
 * @module
 */

import type { KeyId, SessionId } from '../base/brands.ts';
import { encode } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import type { KeyValue, Random } from '../base/ports.ts';
import type { CertificateDeps } from '../mpc/certificate/link.ts';
import { markKeysRestored } from '../mpc/keys/key-rows.ts';
import type { KeySource } from '../mpc/keys/keyfile.ts';
import { Keystore } from '../mpc/keys/keystore.ts';
import { wipe } from '../mpc/keys/sharefile.ts';
import { loadGenesis } from '../storage/cluster.ts';
import { type DataDirPaths, writePrivateFile } from '../storage/datadir.ts';
import { readHostKey } from '../storage/host-keys.ts';
import { loadPeerId } from '../storage/identity.ts';
import { keySource } from '../storage/shares.ts';
import type { KeyShare } from '../threshold/types.ts';
import { bootAfterRestore, markRestored } from './abstention.ts';
import { markAuthoritiesRestored } from './authorities.ts';
import type { BackupHead, BackupShare, DecryptedBackup } from './contents.ts';
import {
  type HostState,
  hostStateOfBackup,
  restoreHostState,
  wipeHostState,
} from './host-state.ts';
import { type InstallOptions, installDataDir } from './install.ts';
import { readBackupKeys } from './read-keys.ts';

export interface RestoreOptions {
  readonly random: Random;
  readonly nowMs: number;
  /** The passphrase file that will encrypt the shares on this host. Without it, a key file does. */
  readonly passphraseFile?: string | undefined;
  /** Replaces both kinds of file, for a secret that must not reach the disk. */
  readonly source?: KeySource;
  /** Whether to move existing files aside. */
  readonly force: boolean;
}

export interface FillDeps {
  readonly random: Random;
  /** The passphrase file or key file that will encrypt the shares on this host. */
  readonly source: KeySource;
  /** Replaces the suites and the signature checks, for the simulator. */
  readonly certificates?: CertificateDeps;
}

/** A host as a backup or a snapshot describes it. */
export interface SavedHost extends Pick<InstallOptions, 'id'> {
  readonly state: HostState;
  readonly genesis: Uint8Array;
  /** The boot counter, or 0 if the file has none. */
  readonly boot: number;
  /** Writes the roster, the keys and the shares to an empty store. */
  fill(root: KeyValue, source: KeySource, staged: DataDirPaths): Promise<void>;
}

/**
 * @returns the folder to which existing files were moved, if there were any.
 * @throws the errors of {@link installDataDir}; KEYSTORE_LOCKED, LOOSE_PERMISSIONS.
 */
export function restoreHost(
  paths: DataDirPaths,
  { id, state, genesis, boot, fill }: SavedHost,
  { random, nowMs, passphraseFile, source: given, force }: RestoreOptions,
): Promise<string | undefined> {
  return installDataDir(paths, { id, force }, async (staged, { root }) => {
    const source = given ?? keySource(staged, passphraseFile, random);
    await fill(root, source, staged);
    // This synced write also makes all earlier rows durable.
    await root.sub('node').put('boot', encode(bootAfterRestore(boot, nowMs)), { sync: true });
    await writePrivateFile(staged.genesis, genesis, 'create');
    const existing = state.tlsKey === null ? await existingTlsKey(paths, source) : undefined;
    try {
      // An existing TLS key stays in use, but must be encrypted like the identity.
      const tlsKey = existing && passphraseFile !== undefined ? existing : state.tlsKey;
      await restoreHostState(staged, root, { ...state, tlsKey }, { source, random });
    } finally {
      if (existing) wipe(existing);
    }
    return existing ? [] : [paths.httpKey];
  });
}

/** Returns the key in `http.key`, unless the file is missing or cannot be opened with `source`. */
function existingTlsKey(paths: DataDirPaths, source: KeySource): Promise<Uint8Array | undefined> {
  return readHostKey(paths, 'httpKey', source).catch((thrown: unknown) => {
    // The daemon would refuse the file for the same reason. It is moved aside, and not deleted.
    if (thrown instanceof BzzzError) return undefined;
    throw thrown;
  });
}

/** Restores a backup. See {@link restoreHost}. */
export async function restoreBackup(
  paths: DataDirPaths,
  backup: DecryptedBackup,
  options: RestoreOptions,
): Promise<string | undefined> {
  const { self, createdAtMs, genesis, boot } = backup.head;
  const state = await hostStateOfBackup(backup);
  const fill: SavedHost['fill'] = (root, source) => fillStore(root, backup, { ...options, source });
  const host = { id: `${self} ${createdAtMs}`, state, genesis, boot, fill };
  return restoreHost(paths, host, options).finally(() => wipeHostState(state));
}

/**
 * Describes the data in a directory if it belongs to another cluster or host. Unreadable files prove
 * nothing, and may be the reason for the restore.
 */
export async function foreignData(
  paths: DataDirPaths,
  { clusterId, self }: Pick<BackupHead, 'clusterId' | 'self'>,
): Promise<string | undefined> {
  const genesis = await loadGenesis(paths).catch(() => undefined);
  if (genesis !== undefined && genesis.clusterId !== clusterId)
    return `another cluster (${genesis.name}, ID ${genesis.clusterId})`;
  const peerId = await loadPeerId(paths).catch(() => undefined);
  return peerId === undefined || peerId === self ? undefined : `another host (${peerId})`;
}

/** Writes a backup's rows and shares to an empty store, and marks the store as restored. */
export async function fillStore(
  root: KeyValue,
  backup: Pick<DecryptedBackup, 'head' | 'items'>,
  { random, source, certificates = {} }: FillDeps,
): Promise<void> {
  const { head, items } = backup;
  const { clusterId, self, createdAtMs } = head;
  const keystore = await Keystore.open({
    kv: root.sub('shares'),
    clusterId,
    self,
    random,
    source,
  });
  try {
    for await (const item of items()) {
      if ('share' in item) {
        await putShare(keystore, item.share);
      } else {
        await root.sub(item.table).put(...item.row);
      }
    }
  } finally {
    keystore.close();
  }
  await markKeysRestored(root.sub('keys'));
  using saved = await readBackupKeys(backup, { certificates });
  const entries = Array.from(saved.keys.values(), ({ current }) => current);
  await markAuthoritiesRestored(root, entries, createdAtMs);
  await markRestored(root.sub('node'), createdAtMs);
}

async function putShare(keystore: Keystore, share: BackupShare): Promise<void> {
  const { state, id, epoch, index, signingShare, attached } = share;
  const stored = { share: { index, signingShare }, epoch, attached };
  const same = (back: KeyShare): boolean => back.signingShare.equals(signingShare);
  if (state === 'active') await keystore.restore(id as KeyId, stored, same);
  else await keystore.putPending(id as SessionId, stored, same);
}
