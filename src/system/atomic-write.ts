/**
 * Atomic writes of private files (write a temporary file, fsync, rename). A crash leaves either the
 * old content or the new one. This is for the data directory, and for shares, recovery keys and
 * snapshots, which must be new files on disk. Users' other files are written by user-file.ts.
 * @module
 */
import { open, unlink } from 'node:fs/promises';
import { systemCode } from '../base/errors.ts';
import { type FileCalls, fileCalls } from './rename-without-replacing.ts';

/** Keeps temporary names unique across concurrent writes to the same file. */
let serial = 0;

/**
 * Writes and fsyncs a temporary file next to `path`, and then renames it to `path`.
 * The file has mode 0600.
 * @param commit renames the temporary file.
 * @throws file system errors, after removing the temporary file.
 */
export async function writeAtomically(
  path: string,
  parts: AsyncIterable<Uint8Array> | readonly Uint8Array[],
  commit: (temporary: string, path: string) => Promise<void>,
  calls: FileCalls = fileCalls,
): Promise<void> {
  const temporary = `${path}.${process.pid}-${++serial}.tmp`;
  try {
    // An earlier process with the same id may have left this file behind.
    await unlink(temporary).catch(ignoreMissing);
    {
      await using file = await open(temporary, 'wx', 0o600);
      // This undoes the umask, so a failure, as on FAT, never leaves the file more readable.
      await calls.chmod(file, 0o600).catch(() => {});
      for await (const part of parts) await calls.write(file, part);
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

export function ignoreMissing(thrown: unknown): undefined {
  if (systemCode(thrown) !== 'ENOENT') throw thrown;
}
