/**
 * A replacement for `mkdir` with `recursive: true`. Node's version loops forever on file systems
 * that report ENOENT for names that cannot be created, such as /proc and automounted directories.
 * @module
 */
import { mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { systemCode } from '../../base/errors.ts';

/**
 * @param mode the mode of each new directory, before the umask.
 * @returns the topmost directory that was created, or undefined if `dir` already existed.
 * @throws the system's error.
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
    // The parent exists now, so a second ENOENT is final.
    await mkdir(dir, { mode }).catch((again: unknown) => {
      if (systemCode(again) !== 'EEXIST') throw again;
    });
    return first ?? dir;
  }
}
