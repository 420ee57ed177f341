/**
 * An atomic rename that fails if the destination exists, like `RENAME_NOREPLACE`. Data directories
 * and archives use it to publish a finished temporary file.
 * @module
 */
import { type FileHandle, link, open, rename, unlink } from 'node:fs/promises';
import { systemCode } from '../base/errors.ts';

/** System calls that some file systems do not support. Tests replace them. */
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

/** @throws EEXIST if `path` exists, or another file system error. `temporary` then remains. */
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
    // FAT, exFAT and some network shares lack hard links, so reserve the name with an empty file.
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
