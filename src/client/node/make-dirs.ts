/**
 * Creates a directory with its parents. That of Node never ends where a file system answers "no
 * such file" for a name that it does not let anybody make, as /proc and automounted folders do.
 * @module
 */
import { mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { systemCode } from '../../base/errors.ts';

/**
 * @param mode of each directory that is made, less the umask.
 * @returns the topmost directory that was made; undefined if `dir` was there.
 * @throws the error of the system.
 */
export async function makeDirs(dir: string, mode: number): Promise<string | undefined> {
  try {
    await mkdir(dir, { mode });
    return dir;
  } catch (thrown) {
    const parent = dirname(dir);
    if (systemCode(thrown) !== 'ENOENT' || parent === dir) {
      const info = await stat(dir).catch(() => undefined);
      if (info?.isDirectory() === true) return undefined;
      throw thrown;
    }
    const first = await makeDirs(parent, mode);
    // With the parent there, a second ENOENT is the answer.
    await mkdir(dir, { mode }).catch((again: unknown) => {
      if (systemCode(again) !== 'EEXIST') throw again;
    });
    return first ?? dir;
  }
}
