/**
 * Rebuilds a host's data directory, for `bzzz snapshot restore` and `bzzz restore`. No daemon may be
 * running on the directory.
 * @module
 */

import type { ClusterId, PeerId } from '../base/brands.ts';
import { encode } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import type { KeyValue, Random } from '../base/ports.ts';
import type { CertificateDeps } from '../mpc/certificate/link.ts';
import type { KeySource } from '../mpc/keys/keyfile.ts';
import { wipe } from '../mpc/keys/sharefile.ts';
import { loadGenesis } from '../storage/cluster.ts';
import { type DataDirPaths, writePrivateFile } from '../storage/datadir.ts';
import { readHostKey } from '../storage/host-keys.ts';
import { loadPeerId } from '../storage/identity.ts';
import { keySource } from '../storage/shares.ts';
import { bootAfterRestore } from './abstention.ts';
import { type HostState, restoreHostState } from './host-state.ts';
import { type InstallOptions, installDataDir } from './install.ts';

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

/**
 * Describes the data in a directory if it belongs to another cluster or host. Unreadable files prove
 * nothing, and may be the reason for the restore.
 */
export async function foreignData(
  paths: DataDirPaths,
  { clusterId, self }: { readonly clusterId: ClusterId; readonly self: PeerId },
): Promise<string | undefined> {
  const genesis = await loadGenesis(paths).catch(() => undefined);
  if (genesis !== undefined && genesis.clusterId !== clusterId)
    return `another cluster (${genesis.name}, ID ${genesis.clusterId})`;
  const peerId = await loadPeerId(paths).catch(() => undefined);
  return peerId === undefined || peerId === self ? undefined : `another host (${peerId})`;
}
