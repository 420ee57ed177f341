/**
 * Finds out which file system holds a path, to detect a disk that is not mounted.
 * @module
 */
import { readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { systemCode } from '../base/errors.ts';

/** Identifies the disk of a directory across reboots, which can change device numbers. */
export interface Location {
  readonly mountPoint: string;
  /**
   * The inode of the parent, which outlasts the directory's deletion, or of the directory if it is
   * the mount point. It tells disks apart in a container, where a volume is always a mount point.
   */
  readonly inode: string;
}

export const isWithin = (dir: string, path: string): boolean =>
  join(path, '/').startsWith(join(dir, '/'));

/** Returns the real path of the nearest ancestor that exists, and the rest of the path. */
async function splitAtMissing(path: string, rest = ''): Promise<readonly [string, string]> {
  try {
    return [await realpath(path), rest];
  } catch (thrown) {
    if (systemCode(thrown) !== 'ENOENT') throw thrown;
    return splitAtMissing(dirname(path), join(basename(path), rest));
  }
}

/**
 * Compares device numbers, because the mount table also lists the bind mounts of systemd's sandbox.
 * @param dir need not exist.
 * @throws file system errors.
 */
export async function locate(dir: string): Promise<Location> {
  const [existing, missing] = await splitAtMissing(resolve(dir));
  const { dev } = await stat(existing);
  let mountPoint = existing;
  while (mountPoint !== '/' && (await stat(dirname(mountPoint))).dev === dev)
    mountPoint = dirname(mountPoint);
  const anchor = missing !== '' || existing === mountPoint ? existing : dirname(existing);
  return { mountPoint, inode: String((await stat(anchor, { bigint: true })).ino) };
}

/** Reads the second field of a table in the format of fstab(5). */
const mountPointsIn = async (table: string): Promise<readonly string[]> =>
  [...(await readFile(table, 'utf8')).matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S+)/gm)].map(
    ([, path = '']) => resolve(path.replaceAll('\\040', ' ')),
  );

/** Returns the mount point that `fstab` lists for a path, if nothing is mounted there. */
export async function missingMount(
  path: string,
  fstab = '/etc/fstab',
): Promise<string | undefined> {
  try {
    const real = join(...(await splitAtMissing(resolve(path))));
    const expected = (await mountPointsIn(fstab)).filter((one) => isWithin(one, real));
    const mounted = expected.length === 0 ? [] : await mountPointsIn('/proc/self/mounts');
    return expected.find((one) => !mounted.includes(one));
  } catch {
    // Many systems lack these tables, and the caller's own access reports an unusable path.
    return undefined;
  }
}
