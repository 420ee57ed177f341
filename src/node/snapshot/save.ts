/**
 * Stores a streamed snapshot in a file, for the command line and for automatic snapshots. Only a
 * complete snapshot that has been verified and synced gets the requested name.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { open, realpath, rename, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, systemCode } from '../../base/errors.ts';
import type { Cancel } from '../../base/ports.ts';
import { syncDir } from '../../system/atomic-write.ts';
import { renameWithoutReplacing } from '../../system/rename-without-replacing.ts';
import { DISK_FULL_CODES, fileSource } from '../backup/file-io.ts';
import { ArchiveReader, type Head, type Manifest } from './format.ts';

export interface SavedSnapshot extends Manifest {
  readonly file: string;
  readonly bytes: number;
  readonly isComplete: boolean;
}

export interface StoreOptions {
  /** The cluster whose snapshots may be replaced, if any. */
  readonly clusterId: string | null;
  /** Registers the removal of the temporary file, for a process that may end without unwinding. */
  readonly onExit?: (cleanUp: () => void) => Cancel;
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

/**
 * Replaces `path` atomically. An incomplete snapshot is stored under a new name beside it instead.
 * @throws CONFLICT if `path` exists and is not a snapshot of the cluster; DISK_FAILED; any error of
 * `parts`. No file has changed then.
 */
export async function storeSnapshot(
  path: string,
  parts: AsyncIterable<Uint8Array>,
  { clusterId, onExit }: StoreOptions,
): Promise<SavedSnapshot> {
  try {
    const target = await replaceable(path, clusterId);
    const temporary = `${target}.${randomBytes(6).toString('hex')}.part`;
    const file = await open(temporary, 'wx', 0o600);
    const remove = (): void => rmSync(temporary, { force: true });
    const release = onExit?.(remove);
    try {
      const saved = await copySnapshot(path, parts, (part) => file.writeFile(part));
      await file.sync();
      await file.close();
      // Check again, because the file may have appeared during the transfer.
      if (saved.isComplete) await rename(temporary, await replaceable(target, clusterId));
      const name = saved.isComplete ? path : await keepIncomplete(temporary, target);
      // Some file systems cannot fsync a directory. The file itself is already synced.
      await syncDir(dirname(target)).catch(() => {});
      return { ...saved, file: name };
    } finally {
      release?.();
      remove();
      await file.close();
    }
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
      return name;
    } catch (thrown) {
      if (systemCode(thrown) !== 'EEXIST') throw thrown;
    }
  }
}

/** Returns the file to replace, which is the target if `path` is a symbolic link. */
async function replaceable(path: string, clusterId: string | null): Promise<string> {
  const found = await stat(path).catch((thrown: unknown) => {
    if (systemCode(thrown) !== 'ENOENT') throw thrown;
  });
  if (found === undefined) return path;
  const refuse = (why: string): BzzzError =>
    new BzzzError('CONFLICT', `refusing to overwrite ${path}`, {
      why,
      hint: 'specify another file name, or - for standard output',
    });
  if (!found.isFile()) throw refuse('it is not a regular file');
  const head = await peekSnapshot(path);
  if (head === undefined) throw refuse('it is not a snapshot that this version of bzzz can read');
  if (head.clusterId === clusterId) return realpath(path);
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
