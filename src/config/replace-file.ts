/**
 * Replaces the configuration file in one step, so that no reader finds half of it.
 * @module
 */
import { realpath, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { utf8Bytes } from '../base/bytes.ts';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import { syncDir, writeWhole } from '../system/whole-file.ts';

/** A new file is for its owner alone. */
const NEW_MODE = 0o600;
/** Also a file that is mounted on its own, as in containers. */
const FORBIDDEN: readonly string[] = ['EACCES', 'EPERM', 'EROFS', 'EBUSY', 'EXDEV'];

/**
 * Gives the file another text, and keeps its mode. Of a symbolic link the target is replaced.
 * @param hint what to do if this process may not write there.
 * @throws DISK_FAILED; UNAUTHORISED in that case.
 */
export async function replaceFile(path: string, text: string, hint: string): Promise<void> {
  try {
    const target = await realpath(path).catch(orIfMissing(path));
    const mode = await stat(target).then(({ mode }) => mode & 0o777, orIfMissing(NEW_MODE));
    await writeWhole(target, utf8Bytes(text), mode);
    // Some file systems cannot sync a directory. The file itself is synced already.
    await syncDir(dirname(target)).catch(() => {});
  } catch (thrown) {
    if (!FORBIDDEN.includes(systemCode(thrown))) throw toBzzzError(thrown, 'DISK_FAILED');
    throw new BzzzError('UNAUTHORISED', `the daemon may not write ${path}`, {
      why: toBzzzError(thrown).message,
      hint,
      cause: thrown,
    });
  }
}

const orIfMissing =
  <T>(value: T) =>
  (thrown: unknown): T => {
    if (systemCode(thrown) === 'ENOENT') return value;
    throw thrown;
  };
