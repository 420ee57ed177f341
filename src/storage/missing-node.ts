/**
 * Tells the data directory of a new host from one whose files are out of reach. Both lack an
 * identity or a genesis, but `bzzz init` and `bzzz join` are the right advice only for the first.
 * @module
 */
import { RESTORE_COMMANDS } from '../base/hints.ts';
import { missingMount } from '../system/mounts.ts';
import { dataDirPaths, exists } from './datadir.ts';

/** @returns undefined if the directory has a node, or shows no sign of an earlier one. */
export async function whyNodeIsMissing(
  dir: string,
  fstab?: string,
): Promise<{ readonly text: string; readonly remedy: string } | undefined> {
  const { identityKey, genesis, db } = dataDirPaths(dir);
  // The startup checks report a directory that cannot be read.
  const isThere = (path: string): Promise<boolean> => exists(path).catch(() => true);
  const file = (await isThere(identityKey)) ? genesis : identityKey;
  if (await isThere(file)) return undefined;
  const mountPoint = await missingMount(dir, fstab);
  if (mountPoint !== undefined) {
    return {
      text: `the disk for ${dir} is not mounted at ${mountPoint}`,
      remedy: 'mount the disk, which /etc/fstab lists, and restart the daemon',
    };
  }
  if (!(await isThere(db))) return undefined;
  return {
    text: `${file} is missing, although the data directory has a database`,
    remedy: `if an init, join or restore was interrupted, repeat it; otherwise, put the file back, or run ${RESTORE_COMMANDS}`,
  };
}
