/**
 * Turns backup files into sources of shares. The code that uses the shares does not depend on the
 * kind of file that they came from.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import { readBackupKeys, readHostNames } from '../../node/backup/read-keys.ts';
import type { Context } from '../terminal/context.ts';
import { checkBackupFile, openBackupFile, pairPassphrases } from './backup-files.ts';
import { ShareSet } from './share-set.ts';

/**
 * Reads the backups of one cluster, one at a time. The caller disposes of the result.
 * @param only the name or id of the only key that is needed.
 * @throws the errors of `openBackupFile` and `ShareSet.add`.
 */
export async function readBackups(
  context: Context,
  files: readonly string[],
  passphraseFiles: readonly string[],
  only?: string,
): Promise<ShareSet> {
  const passphrases = pairPassphrases(files, passphraseFiles);
  // Report a mistyped name before the first prompt or key derivation.
  for (const file of files) await checkBackupFile(file);
  const set = new ShareSet();
  try {
    for (const [i, file] of files.entries()) {
      context.signal.throwIfAborted();
      const backup = await openBackupFile(context, file, passphrases[i]);
      try {
        const { self: host, clusterId, clusterName, createdAtMs } = backup.head;
        // The shares are usable without the roster.
        const roster = await readHostNames(backup).then(
          (names) => ({ names }),
          (error: unknown) => ({ names: new Map<PeerId, string>(), fault: errorText(error) }),
        );
        const saved = await readBackupKeys(backup, only === undefined ? {} : { only });
        set.add({ file, host, clusterId, clusterName, createdAtMs, saved, ...roster });
      } finally {
        backup.close();
      }
    }
    return set;
  } catch (thrown) {
    set[Symbol.dispose]();
    throw thrown;
  }
}
