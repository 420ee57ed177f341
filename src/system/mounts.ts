/**
 * Finds out which file system holds a path, to detect a disk that is not mounted.
 * @module
 */
import { readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { systemCode } from '../base/errors.ts';

/** Identifies the disk of a directory across reboots, which can change device and inode numbers. */
export interface Location {
  readonly mountPoint: string;
  /** The directory of the file system that is mounted there. It is `/` for a whole disk. */
  readonly root: string;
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

/** Both tables write spaces and backslashes in octal. */
const unescaped = (path: string): string =>
  path.replaceAll(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));

/** Returns the mounts at or above a path, outermost first. Only Linux has the table. */
async function mountsAbove(
  path: string,
): Promise<readonly (Location & { readonly type: string })[] | undefined> {
  const table = await readFile('/proc/self/mountinfo', 'utf8').catch(() => undefined);
  if (table === undefined) return undefined;
  return [...table.matchAll(/^(?:\S+ ){3}(\S+) (\S+) .*? - (\S+)/gm)]
    .map(([, root = '', at = '', type = '']) => ({ mountPoint: unescaped(at), root, type }))
    .filter(({ mountPoint }) => isWithin(mountPoint, path))
    .sort((a, b) => a.mountPoint.length - b.mountPoint.length);
}

/**
 * A disk starts where the device number changes and the mount table has an entry. The table alone
 * includes the bind mounts of systemd's sandbox, and the numbers alone include Btrfs subvolumes.
 * @param dir need not exist.
 * @throws file system errors.
 */
export async function locate(dir: string): Promise<Location> {
  let [top] = await splitAtMissing(resolve(dir));
  const { dev } = await stat(top);
  while (top !== '/' && (await stat(dirname(top))).dev === dev) top = dirname(top);
  const { mountPoint = top, root = '/' } = (await mountsAbove(top))?.at(-1) ?? {};
  return { mountPoint, root };
}

/** It does not access the disk, which may be asleep. An idle automount counts as mounted. */
export const isMounted = async (path: string): Promise<boolean> =>
  (await mountsAbove(path))?.some(
    ({ mountPoint, type }) => mountPoint === path || type === 'autofs',
  ) ?? true;

/** Returns the mount point that `fstab` lists for a path, if nothing is mounted there. */
export async function missingMount(
  path: string,
  fstab = '/etc/fstab',
): Promise<string | undefined> {
  try {
    const real = join(...(await splitAtMissing(resolve(path))));
    const entries = (await readFile(fstab, 'utf8')).matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S+)/gm);
    const [innermost] = [...entries]
      .map(([, mountPoint = '']) => resolve(unescaped(mountPoint)))
      .filter((mountPoint) => isWithin(mountPoint, real))
      .sort((a, b) => b.length - a.length);
    return innermost === undefined || (await isMounted(innermost)) ? undefined : innermost;
  } catch {
    // Many systems have no fstab, and the caller's own access reports an unusable path.
    return undefined;
  }
}
