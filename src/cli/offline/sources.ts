/**
 * Turns backups and snapshots into sources of shares. The code that uses the shares does not depend
 * on the kind of file that they came from.
 * @module
 */

import type { DecryptedBackup } from '../../backup/contents.ts';
import { checkReadable, fileSource } from '../../backup/file-io.ts';
import { readHostNames, readSealSets } from '../../backup/legacy/tables.ts';
import { readBackupKeys } from '../../backup/read-keys.ts';
import type { SnapshotKey } from '../../backup/snapshot/contents.ts';
import { ArchiveReader } from '../../backup/snapshot/format.ts';
import { openSnapshot, recipientsOf, wrongRecoveryKey } from '../../backup/snapshot/read.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import { sealIn, verifySealSet } from '../../mpc/redundancy/seal-set.ts';
import type { Context } from '../terminal/context.ts';
import { type Identity, readIdentities } from '../terminal/recovery-key-file.ts';
import { checkBackupFile, openBackupFile, pairPassphrases } from './backup-files.ts';
import { openSeals } from './sealed-shares.ts';
import { checkSameCluster, ShareSet, type ShareSource } from './share-set.ts';

export interface SourceOptions {
  readonly from: readonly string[];
  readonly passphraseFile?: readonly string[];
  readonly identity?: readonly string[];
}

interface Selection {
  /** The name or id of the only key that is needed. */
  readonly only?: string;
  /** The only host whose shares may be opened. */
  readonly self?: { readonly peerId: string | null; readonly clusterId: string | null };
}

/** The seals in one file. */
interface SealedFile {
  readonly origin: Omit<ShareSource, 'host' | 'saved'>;
  readonly keys: readonly SnapshotKey[];
  readonly recipients: ReadonlyMap<PeerId, ReadonlySet<string>>;
}

/** @throws NOT_FOUND, DISK_FAILED. */
export async function isSnapshotFile(file: string): Promise<boolean> {
  await checkReadable(file);
  await using reader = new ArchiveReader(fileSource(file)(), file);
  return await reader.isSnapshot().catch((cause: unknown) => {
    throw new BzzzError('DISK_FAILED', `cannot read ${file}`, { cause });
  });
}

/**
 * Reads the files of one cluster, one at a time. The caller disposes of the result.
 * @throws BAD_USAGE; NOT_DECRYPTABLE for a wrong recovery key; the errors of `openBackupFile`,
 * `openSnapshot` and `ShareSet.add`.
 */
export async function readSources(
  context: Context,
  { from, passphraseFile = [], identity = [] }: SourceOptions,
  selection: Selection = {},
): Promise<ShareSet> {
  const backups: string[] = [];
  const snapshots: string[] = [];
  // Report a mistyped name before the first prompt or key derivation.
  for (const file of from) ((await isSnapshotFile(file)) ? snapshots : backups).push(file);
  const passphrases = pairPassphrases(backups, passphraseFile);
  for (const file of backups) await checkBackupFile(file);
  if (snapshots.length > 0 && identity.length === 0) {
    throw new BzzzError('BAD_USAGE', `${snapshots[0]} is a snapshot, which needs recovery keys`, {
      hint: selection.self
        ? "pipe in this host's own recovery key with `-i - < KEY`"
        : `${OFF_CLUSTER}, use its shares with -i KEY-FILE for each recovery key, or check it with \`bzzz snapshot verify FILE\``,
    });
  }
  using cleanup = new DisposableStack();
  const identities = await readIdentities(context, identity, cleanup, {
    isHost: selection.self !== undefined,
  });
  const set = new ShareSet();
  try {
    const sealed: SealedFile[] = [];
    for (const file of snapshots) sealed.push(await readSnapshotSeals(context, file, selection));
    for (const [i, file] of backups.entries()) {
      context.signal.throwIfAborted();
      const backup = await openBackupFile(context, file, passphrases[i]);
      try {
        const source = await backupSource(file, backup, selection);
        set.add(source);
        if (identities.length > 0) sealed.push(await readBackupSeals(backup, source));
      } finally {
        backup.close();
      }
    }
    checkSameCluster(sealed.map(({ origin }) => origin));
    for (const one of identities) await addSeals(context, set, sealed, one, selection);
    return set;
  } catch (thrown) {
    set[Symbol.dispose]();
    throw thrown;
  }
}

async function backupSource(
  file: string,
  backup: DecryptedBackup,
  selection: Selection,
): Promise<ShareSource> {
  const { self: host, clusterId, clusterName, createdAtMs } = backup.head;
  if (selection.self !== undefined && selection.self.peerId !== host) {
    throw new BzzzError('BAD_USAGE', `${file} is a backup of another host`, {
      why: `it belongs to ${host}, and no host may see another host's shares`,
      hint: 'give each participant only its own backups; if that host is lost, restore it on a separate machine',
    });
  }
  // The shares are usable without the roster.
  const roster = await readHostNames(backup).then(
    (names) => ({ names }),
    (error: unknown) => ({ names: new Map<PeerId, string>(), fault: errorText(error) }),
  );
  const saved = await readBackupKeys(backup, selection);
  return { file, host, clusterId, clusterName, createdAtMs, saved, ...roster };
}

async function readBackupSeals(backup: DecryptedBackup, origin: ShareSource): Promise<SealedFile> {
  const sets = await readSealSets(backup);
  const keys = [...origin.saved.keys].map(([keyId, { current: entry }]) => {
    const set = sets.get(keyId);
    return { entry, sets: set ? [verifySealSet(set, { clusterId: origin.clusterId })] : [] };
  });
  const recipients = new Map<PeerId, Set<string>>();
  for (const { holder, recipient } of [...sets.values()].flatMap((set) =>
    set.receipts.map(sealIn),
  )) {
    recipients.set(holder, (recipients.get(holder) ?? new Set()).add(recipient));
  }
  return { origin, keys, recipients };
}

async function readSnapshotSeals(
  { signal }: Context,
  file: string,
  { only, self }: Selection,
): Promise<SealedFile> {
  const snapshot = await openSnapshot(file, { signal });
  const { clusterId, clusterName, createdAtMs } = snapshot.manifest;
  if (self !== undefined && self.clusterId !== clusterId) {
    throw new BzzzError('CONFLICT', `${file} is a snapshot of another cluster`, {
      why: `it is from ${clusterName} (${clusterId}), and this cluster's ID is ${self.clusterId}`,
      hint: 'specify a snapshot of this cluster',
    });
  }
  const recipients = recipientsOf(snapshot);
  const names = new Map([...recipients.keys()].map((host) => [host, snapshot.nameOf(host)]));
  const keys = [...snapshot.keys.values()].filter(({ entry: { key } }) =>
    [undefined, key.name, key.keyId].includes(only),
  );
  return { origin: { file, clusterId, clusterName, createdAtMs, names }, keys, recipients };
}

async function addSeals(
  context: Context,
  set: ShareSet,
  files: readonly SealedFile[],
  { file: keyFile, key }: Identity,
  { self }: Selection,
): Promise<void> {
  const matches = files.flatMap((file) =>
    [...file.recipients]
      .filter(([, own]) => own.has(key.recipient))
      .map(([host]) => ({ ...file, host })),
  );
  if (matches.length === 0) {
    throw wrongRecoveryKey(
      keyFile,
      key.recipient,
      files.map(({ origin }) => origin.file).join(' or '),
    );
  }
  for (const { origin, keys, host } of matches) {
    if (self !== undefined && self.peerId !== host) {
      throw new BzzzError('BAD_USAGE', `${keyFile} is the recovery key of another host`, {
        why: `it belongs to ${host}, and no host may see another host's shares`,
        hint: 'give each participant only its own recovery key',
      });
    }
    const saved = await openSeals(keys, host, key);
    set.add({ ...origin, host, saved, isSealed: true });
    for (const fault of saved.faults) {
      context.warnAlways([`${origin.file} with ${keyFile}: ${fault}`]);
    }
  }
}
