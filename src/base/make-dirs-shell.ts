/**
 * A replacement for `mkdir` with `recursive: true`. Node's version loops forever on file systems
 * that report ENOENT for names that cannot be created, such as /proc and automounted directories.
 * @module
 */
import { chmod, mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { systemCode } from './errors.ts';

/**
 * @param mode the mode of each new directory, regardless of the umask.
 * @throws the system's error.
 */
export async function makeDirs(dir: string, mode: number): Promise<void> {
  try {
    await makeDir(dir, mode);
  } catch (thrown) {
    const parent = dirname(dir);
    if (systemCode(thrown) !== 'ENOENT' || parent === dir) throw thrown;
    await makeDirs(parent, mode);
    // The parent exists now, so a second ENOENT is final.
    await makeDir(dir, mode);
  }
}

/** Leaves an existing directory unchanged. */
async function makeDir(dir: string, mode: number): Promise<void> {
  try {
    await mkdir(dir, { mode });
  } catch (thrown) {
    // If the path cannot be examined either, the first error is the one to report.
    const info = await stat(dir).catch(() => undefined);
    if (info?.isDirectory() === true) return;
    throw thrown;
  }
  await chmod(dir, mode).catch((thrown: unknown) => {
    // Some file systems have no modes. Callers that depend on the mode check it.
    if (!['EPERM', 'ENOTSUP'].includes(systemCode(thrown))) throw thrown;
  });
}
