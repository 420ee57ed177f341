/**
 * Writes files so that a crash leaves the old content or the new one, and never a part.
 * @module
 */
import { open, rename, unlink } from 'node:fs/promises';
import { systemCode } from '../base/errors.ts';

/** The mode of a new public key, signature or certificate. */
export const PUBLIC_MODE = 0o644;

/** Makes names of temporary files unique, for two simultaneous writes of one file. */
let serial = 0;

/**
 * Writes and syncs a temporary file beside `path`, and gives it that name.
 * @param mode exact, or `public` for {@link PUBLIC_MODE} under the umask.
 * @param give renames the temporary file; by default it replaces what has the name.
 * @throws errors of the file system. Then no temporary file remains.
 */
export async function writeWhole(
  path: string,
  bytes: Uint8Array,
  mode: number | 'public',
  give: (temporary: string, path: string) => Promise<void> = rename,
): Promise<void> {
  const temporary = `${path}.${process.pid}-${++serial}.tmp`;
  try {
    // An earlier run with the same process id may have left one behind.
    await unlink(temporary).catch(ignoreMissing);
    {
      await using file = await open(temporary, 'wx', mode === 'public' ? PUBLIC_MODE : mode);
      if (mode !== 'public') await file.chmod(mode);
      await file.writeFile(bytes);
      await file.sync();
    }
    await give(temporary, path);
  } catch (thrown) {
    await unlink(temporary).catch(ignoreMissing);
    throw thrown;
  }
}

/** Makes new names in a directory last. Some file systems cannot do that, and throw. */
export async function syncDir(dir: string): Promise<void> {
  await using handle = await open(dir, 'r');
  await handle.sync();
}

function ignoreMissing(thrown: unknown): void {
  if (systemCode(thrown) !== 'ENOENT') throw thrown;
}
