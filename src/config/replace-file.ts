/**
 * Read-modify-write of the configuration file, under its lock.
 * @module
 */
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import { fileBytes } from '../base/file-text.ts';
import { UserFile } from '../system/user-file.ts';

/** Mode of a newly created file: accessible to its owner only. */
const NEW_MODE = 0o600;
const LOCK_WAIT_MS = 10_000;
/** Errors that mean "not allowed". EBUSY and EXDEV occur for bind-mounted files in containers. */
const FORBIDDEN: readonly string[] = ['EACCES', 'EPERM', 'EROFS', 'EBUSY', 'EXDEV'];

/**
 * Locks the file, runs `plan`, which reads it, and writes the planned text in the file's encoding.
 * @param hint the advice to give if this process may not write the file.
 * @throws UNAUTHORISED if this process may not write the file; CONFLICT if another program has
 * locked or changed it; DISK_FAILED; any error of `plan`.
 */
export async function editConfigFile<T extends { readonly text: string }>(
  path: string,
  plan: () => Promise<T>,
  hint: string,
  writer = 'the daemon',
): Promise<T> {
  const signal = AbortSignal.timeout(LOCK_WAIT_MS);
  try {
    await using file = await UserFile.lock(path, { mode: NEW_MODE, force: true, signal });
    const saved = await file.read();
    const planned = await plan();
    await file.write(fileBytes(planned.text, saved));
    return planned;
  } catch (thrown) {
    if (signal.aborted && thrown === signal.reason) {
      throw new BzzzError('CONFLICT', `${path} is locked by another process`, {
        hint: 'run `lslocks` to find the process, or try again later',
      });
    }
    if (!FORBIDDEN.includes(systemCode(thrown))) throw toBzzzError(thrown, 'DISK_FAILED');
    throw new BzzzError('UNAUTHORISED', `${writer} does not have permission to write ${path}`, {
      why: toBzzzError(thrown).message,
      hint,
      cause: thrown,
    });
  }
}
