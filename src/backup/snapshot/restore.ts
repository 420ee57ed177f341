/**
 * Rebuilds one host's data directory from a verified snapshot.
 * @module
 */
import { ACCESS_TABLE } from '../../access/replication/store.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { KeyValue } from '../../base/ports.ts';
import { formatOf } from '../../ca/key/format.ts';
import { managedKeyOf } from '../../ca/managed-key.ts';
import { CA_TABLE } from '../../ca/state/rows.ts';
import { RECOVERY_TABLE } from '../../mpc/protection/protection.ts';
import type { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import type { RecoveryEntry } from '../../mpc/protection/recovery-list.ts';
import { restoreHostSeal, SEALS_TABLE } from '../../mpc/redundancy/seal-rows.ts';
import { planRestore } from '../../roster/rollback.ts';
import { saveRoster } from '../../roster/store.ts';
import { blockFiles } from '../../storage/block-files.ts';
import type { DataDirPaths } from '../../storage/datadir.ts';
import { markRestored } from '../abstention.ts';
import { suspendedRows } from '../access-lists.ts';
import { markAuthoritiesRestored } from '../authorities.ts';
import type { HostState } from '../host-state.ts';
import { foreignData, type RestoreOptions, restoreHost, type SavedHost } from '../restore.ts';
import { CaImporter } from './authorities.ts';
import { isOwnRow } from './contents.ts';
import { importFiles } from './files-import.ts';
import type { Snapshot } from './read.ts';
import type { AccessRestore } from './restore-access.ts';
import { initialEntry, type KeyDeps, restoreKeys } from './restore-keys.ts';

/** What the owner has reviewed. */
export interface SnapshotRestore {
  readonly snapshot: Snapshot;
  readonly state: HostState;
  /** Whether `state` may be forged. */
  readonly isInDoubt: boolean;
  /** The doubts about the roster, the keys and the recovery list that did not stop the restore. */
  readonly warnings: readonly string[];
  /** Replaces the access list in `state`. */
  readonly access: AccessRestore;
  /** Replaces the recovery list in `state`. */
  readonly list: readonly RecoveryEntry[];
  readonly recoveryKeys: readonly [RecoveryKey, ...RecoveryKey[]];
  /** The hosts that restart a lost cluster. Undefined if this host rejoins a living one. */
  readonly hosts: readonly PeerId[] | undefined;
}

/** @throws ALREADY_INITIALISED if the directory belongs to another cluster or host. */
export async function checkTarget(
  paths: DataDirPaths,
  { manifest: { clusterId, clusterName }, nameOf }: Snapshot,
  self: PeerId,
): Promise<void> {
  const foreign = await foreignData(paths, { clusterId, self });
  if (foreign === undefined) return;
  throw new BzzzError('ALREADY_INITIALISED', `${paths.dir} belongs to ${foreign}`, {
    why: `this snapshot and recovery key restore ${nameOf(self)} (${self}) of cluster ${clusterName} (ID ${clusterId})`,
    hint: 'check both files; if they are correct, move the directory aside or specify another with --data-dir',
  });
}

/**
 * @returns the folder with the previous data, the seals that did not open (see `restoreKeys`), and
 * the CA state that did not verify.
 * @throws the errors of `restoreHost`; BAD_MESSAGE or CONFLICT if the file has changed.
 */
export async function restoreSnapshot(
  paths: DataDirPaths,
  restore: SnapshotRestore,
  options: RestoreOptions & Pick<KeyDeps, 'clock' | 'log'>,
): Promise<{
  replaced: string | undefined;
  unopened: ReadonlyMap<string, string>;
  skipped: readonly string[];
}> {
  const { snapshot, state, access, list, recoveryKeys, hosts, isInDoubt } = restore;
  const { clusterId, createdAtMs, digest } = snapshot.manifest;
  const self = state.peerId;
  let unopened: ReadonlyMap<string, string> = new Map();
  let skipped: readonly string[] = [];
  const fill: SavedHost['fill'] = async (root, source, staged) => {
    await restoreRoster(root, restore);
    const files = blockFiles(staged.db);
    const target = { ...options, view: snapshot.chain.view, self, files };
    const keys = [...snapshot.keys.values()];
    const entries = keys.map((key) => initialEntry(key, self, hosts === undefined, { clusterId }));
    const managed = entries.flatMap((entry) => managedKeyOf(entry) ?? []);
    const importer = new CaImporter(managed, { ...options, kv: root.sub(CA_TABLE), formatOf });
    await importFiles(
      root,
      snapshot.files((entry) => importer.add(entry)),
      target,
    );
    skipped = importer.warnings;
    // A key may be managed only in its newest state, which this host learns later.
    await markAuthoritiesRestored(
      root,
      [...entries, ...keys.map(({ entry }) => entry)],
      createdAtMs,
    );
    for (const { state: proof, host, recipient, seal } of snapshot.hostSeals.values()) {
      if (proof !== 'disputed')
        await restoreHostSeal(root.sub(SEALS_TABLE), { host, recipient, seal });
    }
    for (const row of state.recoveryList) await root.sub(RECOVERY_TABLE).put(...row);
    for (const row of suspendedRows(access.chain)) await root.sub(ACCESS_TABLE).put(...row);
    // The keys come last, because the lifetime of the pass begins with them.
    const saved = { clusterId, self, createdAtMs, list, hosts, keys, isInDoubt };
    unopened = await restoreKeys(root, saved, recoveryKeys, { ...options, source });
  };
  const host: SavedHost = {
    id: `${self} ${digest} ${hosts}`,
    state: { ...state, recoveryList: [] },
    genesis: snapshot.genesis.bytes,
    boot: 0,
    fill,
  };
  return { replaced: await restoreHost(paths, host, options), unopened, skipped };
}

async function restoreRoster(
  root: KeyValue,
  { snapshot: { rows, chain, manifest }, state, hosts }: SnapshotRestore,
): Promise<void> {
  for (const table of ['roster', 'network'] as const) {
    for (const [key, value] of rows[table]) {
      if (!isOwnRow(table, key)) await root.sub(table).put(key, value);
    }
  }
  // Only this host's owner can consent to a recovery, whatever the file says.
  const pending = hosts === undefined ? null : planRestore(chain, state.peerId, hosts);
  await saveRoster(root.sub('roster'), { entries: [], pending });
  if (hosts === undefined) await markRestored(root.sub('node'), manifest.createdAtMs);
}
