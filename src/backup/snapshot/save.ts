/**
 * Stores a streamed snapshot in a file, for the command line and for automatic snapshots. Only a
 * complete snapshot that has been verified and synced gets the requested name.
 * @module
 */

import { realpath, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { syncDir } from '../../system/atomic-write.ts';
import { renameWithoutReplacing } from '../../system/rename-without-replacing.ts';
import { type FileOptions, isWrittenDirectly, UserFile } from '../../system/user-file.ts';
import { DISK_FULL_CODES, fileSource } from '../file-io.ts';
import { ArchiveReader, type Head, type Manifest } from './format.ts';

export interface SavedSnapshot extends Manifest {
  readonly file: string;
  readonly bytes: number;
  readonly isComplete: boolean;
}

export interface StoreOptions extends Pick<FileOptions, 'onExit' | 'onWait' | 'signal'> {
  /** The cluster whose snapshots may be replaced, if any. */
  readonly clusterId: string | null;
}

/** Passes a snapshot to `write`, and checks its structure and signature on the way. */
export async function copySnapshot(
  file: string,
  parts: AsyncIterable<Uint8Array>,
  write: (part: Uint8Array) => Promise<void>,
): Promise<SavedSnapshot> {
  let bytes = 0;
  async function* written(): AsyncGenerator<Uint8Array> {
    for await (const part of parts) {
      await write(part);
      bytes += part.length;
      yield part;
    }
  }
  await using reader = new ArchiveReader(written(), 'data from the daemon');
  const manifest = await reader.manifest();
  return { ...manifest, file, bytes, isComplete: manifest.problems.length === 0 };
}

/** @throws DISK_FAILED instead of passing on more than `maxBytes`. */
export async function* limitSize(
  parts: AsyncIterable<Uint8Array>,
  maxBytes: number,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const part of parts) {
    bytes += part.length;
    if (bytes > maxBytes) {
      throw new BzzzError(
        'DISK_FAILED',
        'the snapshot would leave too little room for the database',
        {
          hint: 'set snapshot.dir to a directory on another disk, or delete old snapshots',
        },
      );
    }
    yield part;
  }
}

/**
 * Replaces `path` atomically. An incomplete snapshot is stored under a new name beside it instead.
 * @throws CONFLICT if `path` exists and is not a snapshot of the cluster; DISK_FAILED; any error of
 * `parts`. No file has changed then.
 */
export async function storeSnapshot(
  path: string,
  parts: AsyncIterable<Uint8Array>,
  { clusterId, ...options }: StoreOptions,
): Promise<SavedSnapshot> {
  try {
    await checkReplaceable(path, clusterId);
    await using file = await UserFile.lock(path, { ...options, secret: true, force: true });
    let saved: SavedSnapshot | undefined;
    let name = path;
    await file.write(
      async (write) => {
        saved = await copySnapshot(path, parts, write);
      },
      async (temporary) => {
        if (saved?.isComplete !== true) {
          name = await keepIncomplete(temporary, await realpath(path).catch(() => path));
          return false;
        }
        // Check again, because the file may have appeared during the transfer.
        await checkReplaceable(path, clusterId);
        return true;
      },
    );
    return { ...(saved as SavedSnapshot), file: name };
  } catch (thrown) {
    throw writeError(thrown, path);
  }
}

/** An earlier incomplete snapshot may have what this one lacks, so it is not replaced either. */
async function keepIncomplete(temporary: string, path: string): Promise<string> {
  for (let n = 1; ; n++) {
    const name = `${path}.incomplete${n === 1 ? '' : `-${n}`}`;
    try {
      await renameWithoutReplacing(temporary, name);
      // Some file systems cannot fsync a directory. The file itself is already synced.
      await syncDir(dirname(name)).catch(() => {});
      return name;
    } catch (thrown) {
      if (systemCode(thrown) !== 'EEXIST') throw thrown;
    }
  }
}

async function checkReplaceable(path: string, clusterId: string | null): Promise<void> {
  const found = await stat(path).catch((thrown: unknown) => {
    if (systemCode(thrown) !== 'ENOENT') throw thrown;
  });
  if (found === undefined) return;
  const refuse = (why: string): BzzzError =>
    new BzzzError('CONFLICT', `refusing to overwrite ${path}`, {
      why,
      hint: 'specify another file name, or - for standard output',
    });
  if (await isWrittenDirectly(path)) throw refuse('it is not a regular file');
  const head = await peekSnapshot(path);
  if (head === undefined) throw refuse('it is not a snapshot that this version of bzzz can read');
  if (head.clusterId === clusterId) return;
  throw refuse(`it is a snapshot of another cluster: ${head.clusterName} (${head.clusterId})`);
}

/**
 * Reads a file's first entry without authenticating it. Returns undefined if that is invalid.
 * @throws file system errors.
 */
async function peekSnapshot(path: string): Promise<Head | undefined> {
  await using reader = new ArchiveReader(fileSource(path)(), path);
  return await reader.head().catch((thrown: unknown) => {
    if (thrown instanceof BzzzError) return undefined;
    throw thrown;
  });
}

/** Converts file system errors to DISK_FAILED, and returns other errors unchanged. */
export function writeError(cause: unknown, path: string): unknown {
  const code = systemCode(cause);
  if (cause instanceof BzzzError || !/^E[A-Z]+$/.test(code)) return cause;
  if (DISK_FULL_CODES.includes(code)) {
    return new BzzzError('DISK_FAILED', `not enough disk space for ${path}`, {
      cause,
      hint: 'free some space or use another disk; replacing a snapshot needs room for both files',
    });
  }
  return new BzzzError('DISK_FAILED', `cannot write the snapshot to ${path}`, {
    cause,
    ...(code === 'ENOENT' ? { why: 'the directory does not exist' } : {}),
    hint: 'check that the destination exists and is writable',
  });
}
