/**
 * Atomic file writes (write a temporary file, fsync, rename). A crash leaves either the old content
 * or the new one.
 * @module
 */
import { open, rename, unlink } from 'node:fs/promises';
import { systemCode } from '../base/errors.ts';

/** The mode of a new public key, signature or certificate. */
export const PUBLIC_MODE = 0o644;

/** Keeps temporary names unique across concurrent writes to the same file. */
let serial = 0;

/**
 * Writes and fsyncs a temporary file next to `path`, and then renames it to `path`.
 * @param mode the exact mode, or `public` for {@link PUBLIC_MODE} masked by the umask.
 * @param commit renames the temporary file. The default replaces an existing file.
 * @throws file system errors, after removing the temporary file.
 */
export async function writeAtomically(
  path: string,
  bytes: Uint8Array,
  mode: number | 'public',
  commit: (temporary: string, path: string) => Promise<void> = rename,
): Promise<void> {
  const temporary = `${path}.${process.pid}-${++serial}.tmp`;
  try {
    // An earlier process with the same id may have left this file behind.
    await unlink(temporary).catch(ignoreMissing);
    {
      await using file = await open(temporary, 'wx', mode === 'public' ? PUBLIC_MODE : mode);
      if (mode !== 'public') await file.chmod(mode);
      await file.writeFile(bytes);
      await file.sync();
    }
    await commit(temporary, path);
  } catch (thrown) {
    await unlink(temporary).catch(ignoreMissing);
    throw thrown;
  }
}

/**
 * Fsyncs a directory to make new entries durable. Throws on file systems that do not support this.
 */
export async function syncDir(dir: string): Promise<void> {
  await using handle = await open(dir, 'r');
  await handle.sync();
}

function ignoreMissing(thrown: unknown): void {
  if (systemCode(thrown) !== 'ENOENT') throw thrown;
}
