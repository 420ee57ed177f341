/**
 * Streams backups, snapshots and audit archives from disk, and writes new files. A file is written
 * under a temporary name, and renamed only after it has been read back and verified. This works on
 * any file system, including FAT and exFAT, which have no hard links or file modes.
 * @module
 */
import { type FileHandle, open, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { equalBytes } from '../base/bytes.ts';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import { syncDir, writeAtomically } from '../system/atomic-write.ts';
import {
  type FileCalls,
  fileCalls,
  renameWithoutReplacing,
} from '../system/rename-without-replacing.ts';
import type { BackupSource } from './format-v2.ts';

const READ_BYTES = 262_144;

export interface WriteOptions<T> {
  readonly path: string;
  readonly parts: AsyncIterable<Uint8Array>;
  /** Verifies the written file before it is renamed. Must throw if the file is not intact. */
  readonly check: (written: BackupSource) => Promise<T>;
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
 * Streams a backup file. Its mode and owner are not checked, because it is encrypted. All parts
 * share one buffer.
 */
export function fileSource(path: string): BackupSource {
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
export function heldFile(path: string): { readonly source: BackupSource } & AsyncDisposable {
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

/** The CBOR with which each format version starts: a map with the fields `v` and `kdf`. */
const HEADERS = [
  { version: 1, offset: 0, bytes: Buffer.from('\xa4av\x01ckdf', 'latin1') },
  { version: 2, offset: 2, bytes: Buffer.from('\xa3av\x02ckdf', 'latin1') },
] as const;

/** Identifies a regular file by its first bytes. @throws file system errors. */
export async function backupVersion(file: string): Promise<1 | 2 | 'empty' | 'unknown'> {
  for await (const start of fileSource(file)()) {
    const header = HEADERS.find(({ offset, bytes }) =>
      equalBytes(bytes, start.subarray(offset, offset + bytes.length)),
    );
    return header?.version ?? 'unknown';
  }
  return 'empty';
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
