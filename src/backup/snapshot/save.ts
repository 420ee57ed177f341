/**
 * Stores a streamed snapshot in a file, for the command line and for automatic snapshots. Only a
 * complete snapshot that has been verified and synced gets the requested name.
 * @module
 */

import { realpath, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { syncDir, writeAtomically } from '../../system/atomic-write.ts';
import { renameWithoutReplacing } from '../../system/rename-without-replacing.ts';
import { type FileOptions, isWrittenDirectly, UserFile } from '../../system/user-file.ts';
import { DISK_FULL_CODES, fileSource } from '../file-io.ts';
import { ArchiveReader, type Head, type Manifest } from './format.ts';
import { readRestorable } from './read.ts';
import { lostByReplacing } from './restorable.ts';

export interface SavedSnapshot extends Manifest {
  readonly file: string;
  readonly bytes: number;
  readonly isComplete: boolean;
  /** The copy of the replaced file, if it can restore something that the new snapshot cannot. */
  readonly earlier?: { readonly file: string; readonly reasons: readonly string[] } | undefined;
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
 * A file that can restore more than the new snapshot is first copied to a new name.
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
    let earlier: SavedSnapshot['earlier'];
    await file.write(
      async (write) => {
        saved = await copySnapshot(path, parts, write);
      },
      async (temporary) => {
        if (saved?.isComplete !== true) {
          // An earlier incomplete snapshot may have what this one lacks, so it is not replaced either.
          const target = await realpath(path).catch(() => path);
          name = await renameToUnused(temporary, `${target}.incomplete`);
          return false;
        }
        // Check again, because the file may have appeared during the transfer.
        if (await checkReplaceable(path, clusterId)) earlier = await keepIfBetter(path, temporary);
        return true;
      },
    );
    return { ...(saved as SavedSnapshot), file: name, earlier };
  } catch (thrown) {
    throw writeError(thrown, path);
  }
}

/** It copies the file, because a hard link would change too if `path` is overwritten in place. */
async function keepIfBetter(path: string, newer: string): Promise<SavedSnapshot['earlier']> {
  const reasons = lostByReplacing(await readRestorable(path), await readRestorable(newer));
  if (reasons.length === 0) return undefined;
  let file = `${await realpath(path)}.earlier`;
  await writeAtomically(file, fileSource(path)(), async (temporary) => {
    file = await renameToUnused(temporary, file);
  }).catch((cause: unknown) => {
    throw new BzzzError('DISK_FAILED', `cannot copy the earlier snapshot ${path} to ${file}`, {
      why: `${reasons.join('; ')}; so it was not replaced (${errorText(cause)})`,
      hint: 'save the new snapshot under another name',
      cause,
    });
  });
  return { file, reasons };
}

/** Renames a file to `path`, or else to `path-2`, `path-3` and so on. */
async function renameToUnused(temporary: string, path: string): Promise<string> {
  for (let n = 1; ; n++) {
    const name = n === 1 ? path : `${path}-${n}`;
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

/** @returns whether the file exists. */
async function checkReplaceable(path: string, clusterId: string | null): Promise<boolean> {
  const found = await stat(path).catch((thrown: unknown) => {
    if (systemCode(thrown) !== 'ENOENT') throw thrown;
  });
  if (found === undefined) return false;
  const refuse = (why: string): BzzzError =>
    new BzzzError('CONFLICT', `refusing to overwrite ${path}`, {
      why,
      hint: 'specify another file name, or - for standard output',
    });
  if (await isWrittenDirectly(path)) throw refuse('it is not a regular file');
  const head = await peekSnapshot(path);
  if (head === undefined) throw refuse('it is not a snapshot that this version of bzzz can read');
  if (head.clusterId === clusterId) return true;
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
