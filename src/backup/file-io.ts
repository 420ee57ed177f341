/**
 * Streams backups, snapshots and audit archives from disk, and writes new files. A file is written
 * under a temporary name, and renamed only after it has been read back and verified. This works on
 * any file system, including FAT and exFAT, which have no hard links or file modes.
 * @module
 */
import { type FileHandle, open, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import { syncDir, writeAtomically } from '../system/atomic-write.ts';
import {
  type FileCalls,
  fileCalls,
  renameWithoutReplacing,
} from '../system/rename-without-replacing.ts';

const READ_BYTES = 262_144;

/** Streams a file. Each call starts from the beginning. The parts may share one buffer. */
export type FileSource = () => AsyncIterable<Uint8Array>;

export interface WriteOptions<T> {
  readonly path: string;
  readonly parts: AsyncIterable<Uint8Array>;
  /** Verifies the written file before it is renamed. Must throw if the file is not intact. */
  readonly check: (written: FileSource) => Promise<T>;
}

/**
 * Writes and syncs a new file. No file is left behind on failure.
 * @returns the result of `check`.
 * @throws CONFLICT if the file exists; DISK_FAILED, for example on a full disk; any error of
 * `parts` or `check`.
 */
export async function writeVerified<T>(
  { path, parts, check }: WriteOptions<T>,
  calls: FileCalls = fileCalls,
): Promise<T> {
  let verified: T | undefined;
  const commit = async (temporary: string): Promise<void> => {
    verified = await check(fileSource(temporary));
    await renameWithoutReplacing(temporary, path, calls);
  };
  try {
    await writeAtomically(path, parts, commit, calls);
    // Some file systems cannot fsync a directory. The file itself is already synced.
    await syncDir(dirname(path)).catch(() => {});
    return verified as T;
  } catch (thrown) {
    throw diskError(thrown, path);
  }
}

/**
 * Checks that `path` is a regular file, so that `restore` fails early.
 * @throws NOT_FOUND, DISK_FAILED.
 */
export async function checkReadable(path: string): Promise<void> {
  const info = await stat(path).catch((thrown: unknown) => {
    if (systemCode(thrown) === 'ENOENT') {
      throw new BzzzError('NOT_FOUND', `file ${path} not found`, {
        why: 'no such file or directory',
        hint: 'check the path',
      });
    }
    throw toBzzzError(thrown, 'DISK_FAILED');
  });
  if (!info.isFile()) {
    throw new BzzzError('DISK_FAILED', `${path} is not a regular file`, {
      hint: 'specify a single file',
    });
  }
}

/**
 * Streams a file. Its mode and owner are not checked, because its secrets are encrypted. All parts
 * share one buffer.
 */
export function fileSource(path: string): FileSource {
  return async function* () {
    const file = await open(path, 'r');
    try {
      const buffer = new Uint8Array(READ_BYTES);
      for (;;) {
        const { bytesRead } = await file.read(buffer);
        if (bytesRead === 0) return;
        yield buffer.subarray(0, bytesRead);
      }
    } finally {
      await file.close();
    }
  };
}

/** Like {@link fileSource}, but opens the file only once, so it stays readable after `setuid`. */
export function heldFile(path: string): { readonly source: FileSource } & AsyncDisposable {
  let file: FileHandle | undefined;
  return {
    async *source() {
      file ??= await open(path, 'r');
      const buffer = new Uint8Array(READ_BYTES);
      for (let position = 0; ;) {
        const { bytesRead } = await file.read({ buffer, position });
        if (bytesRead === 0) return;
        position += bytesRead;
        yield buffer.subarray(0, bytesRead);
      }
    },
    [Symbol.asyncDispose]: async () => file?.close(),
  };
}

export const DISK_FULL_CODES: readonly string[] = ['ENOSPC', 'EDQUOT', 'EFBIG'];

/** Converts file system errors to `BzzzError`, and returns other errors unchanged. */
function diskError(thrown: unknown, path: string): unknown {
  const code = systemCode(thrown);
  if (thrown instanceof BzzzError || !/^E[A-Z]+$/.test(code)) return thrown;
  if (code === 'EEXIST') {
    return new BzzzError('CONFLICT', `${path} already exists`, {
      hint: 'specify a different file name',
    });
  }
  const full = DISK_FULL_CODES.includes(code);
  return new BzzzError(
    'DISK_FAILED',
    `${full ? 'not enough disk space for' : 'cannot write'} ${path}`,
    {
      cause: thrown,
    },
  );
}
