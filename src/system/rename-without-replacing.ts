/**
 * Renames a finished temporary file, without replacing an existing one. Data directories and
 * backups use it, so that a file under its final name is always complete.
 * @module
 */
import { type FileHandle, link, open, rename, unlink } from 'node:fs/promises';
import { systemCode } from '../base/errors.ts';

/** Calls that some file systems refuse; tests replace them. */
export interface FileCalls {
  readonly link: (from: string, to: string) => Promise<void>;
  readonly chmod: (file: FileHandle, mode: number) => Promise<void>;
  readonly write: (file: FileHandle, bytes: Uint8Array) => Promise<void>;
}

export const fileCalls: FileCalls = {
  link,
  chmod: (file, mode) => file.chmod(mode),
  write: (file, bytes) => file.writeFile(bytes),
};

/**
 * Renames `temporary` to `path`.
 * @throws EEXIST when `path` exists; other errors of the file system. Then `temporary` remains.
 */
export async function renameWithoutReplacing(
  temporary: string,
  path: string,
  calls: FileCalls = fileCalls,
): Promise<void> {
  try {
    // Unlike `rename`, `link` fails if the name exists.
    await calls.link(temporary, path);
  } catch (thrown) {
    if (systemCode(thrown) === 'EEXIST') throw thrown;
    // FAT, exFAT and some network shares have no links: reserve the name with an empty file.
    await (await open(path, 'wx', 0o600)).close();
    try {
      await rename(temporary, path);
    } catch (failed) {
      await unlink(path);
      throw failed;
    }
    return;
  }
  await unlink(temporary);
}
