/**
 * Measures the database's disk, and defines how much of it must stay free.
 *
 * | free space | consequence |
 * | --- | --- |
 * | under 64 MiB or 64 inodes | no large content, replicas or automatic snapshots |
 * | under 40 MiB or 16 inodes | no replicated version records |
 * | under 32 MiB or 8 inodes | the disk is *full*, and the host is not ready |
 * | also less than twice the database | no writes of files by clients |
 * @module
 */
import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { DiskUse } from '../base/disk-reserve.ts';
import { systemCode } from '../base/errors.ts';

const MIB = 1_048_576;

export interface Space {
  readonly bytes: number;
  /** Infinity if the file system allocates inodes on demand. */
  readonly inodes: number;
}

export interface FreeSpace extends Space {
  /** The size of the file system. */
  readonly totalBytes: number;
  /** The part of `bytes` that is ballast, which `df` shows as used. */
  readonly ballastBytes?: number;
}

/** With less, the disk is full. */
export const MIN_FREE: Space = { bytes: 32 * MIB, inodes: 8 };
export const RESERVE: Space = { bytes: 64 * MIB, inodes: 64 };
export const BALLAST_FILE = 'ballast';
/** This much of the ballast (ballast.ts) counts as free, so that it never makes a small disk full. */
export const COUNTED_BALLAST_BYTES = 16 * MIB;
/** Opening the database creates two tables, two logs, a manifest and a temporary file. */
const OPEN_INODES = 6;
/** Room for file overhead and for the first writes. */
const OPEN_MARGIN_BYTES = MIB / 4;
/** A compaction rewrites about four write buffers and the 10 MiB of level 1, after a flush. */
const MAX_COMPACTION_BYTES = 64 * MIB;
const COMPACTION_STEP_BYTES = MIB / 2;

/**
 * The free space that a write must leave. On a disk under 96 MiB, replicas may use half of the space
 * above the minimum.
 * @param compactionBytes the result of {@link bytesToCompact}.
 */
export function reserveFor(use: DiskUse, totalBytes: number, compactionBytes: number): Space {
  const spare = Math.max(0, totalBytes - MIN_FREE.bytes);
  const margin = Math.min(RESERVE.bytes - MIN_FREE.bytes, spare / 2);
  switch (use) {
    case 'large':
      return RESERVE;
    case 'replica':
      return { bytes: MIN_FREE.bytes + margin, inodes: RESERVE.inodes };
    case 'version':
      return { bytes: MIN_FREE.bytes + margin / 4, inodes: 2 * MIN_FREE.inodes };
    case 'request':
      // Flushes continue during a compaction, and a purge writes rows of its own.
      return { bytes: Math.min(MIN_FREE.bytes, 2 * compactionBytes), inodes: 0 };
  }
}

/** Describes what is lacking, as in `3 MiB free, 32 MiB required`. Undefined if nothing is. */
export function shortage(free: Space, needed: Space): string | undefined {
  if (free.bytes < needed.bytes) {
    const mebibytes = Math.max(0, Math.floor(free.bytes / MIB));
    return `${mebibytes} MiB free, ${Math.ceil(needed.bytes / MIB)} MiB required`;
  }
  if (free.inodes < needed.inodes) return `${free.inodes} inodes free, ${needed.inodes} required`;
  return undefined;
}

/** The space available to this user on the file system of `path`, as `df` shows it. */
export async function availableSpace(path: string): Promise<FreeSpace> {
  const { bavail, blocks, bsize, files, ffree } = await statfs(path);
  const inodes = files === 0 ? Number.POSITIVE_INFINITY : ffree;
  return { bytes: bavail * bsize, inodes, totalBytes: blocks * bsize };
}

/**
 * The space to which the rule applies. It includes part of the ballast, but never more than is
 * available, so that a disk without a free byte has none.
 * @param db the database's folder.
 */
export async function freeSpace(db: string): Promise<FreeSpace> {
  const [space, ballast] = await Promise.all([availableSpace(db), sizeOf(join(db, BALLAST_FILE))]);
  const ballastBytes = Math.min(ballast, space.bytes, COUNTED_BALLAST_BYTES);
  return { ...space, bytes: space.bytes + ballastBytes, ballastBytes };
}

/** Opening the database copies its write-ahead logs to tables, and rewrites its manifest. */
export async function spaceToOpen(db: string): Promise<Space> {
  const bytes = await sizeOfFiles(db, (name) => /^MANIFEST-|\.log$/.test(name));
  return { bytes: bytes + OPEN_MARGIN_BYTES, inodes: OPEN_INODES };
}

/** A compaction deletes its input last, so it needs room for a copy of the live rows in it. */
export async function bytesToCompact(db: string): Promise<number> {
  const bytes = await sizeOfFiles(db, (name) => /\.(?:ldb|log)$/.test(name), MAX_COMPACTION_BYTES);
  const steps = 1 + Math.round(bytes / COMPACTION_STEP_BYTES);
  return Math.min(MAX_COMPACTION_BYTES, steps * COMPACTION_STEP_BYTES);
}

/** @param limit the sum at which to stop counting. */
export async function sizeOfFiles(
  dir: string,
  matches: (name: string) => boolean,
  limit = Number.POSITIVE_INFINITY,
): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(dir)) {
    if (bytes < limit && matches(name)) bytes += await sizeOf(join(dir, name));
  }
  return bytes;
}

/** A missing file has the size 0. */
export async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch (thrown) {
    if (systemCode(thrown) === 'ENOENT') return 0;
    throw thrown;
  }
}
