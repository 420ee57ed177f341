/**
 * Ballast: files that only occupy space, so that the host can free some on a full disk. LevelDB
 * deletes by writing, and could otherwise neither open nor shrink. One file holds bytes, and some
 * empty ones hold inodes. They are in the database's folder, and may be deleted at any time.
 *
 * A failed write alone does not release the ballast, because the program that filled the disk would
 * take that space too.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { open, readdir, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  availableSpace,
  BALLAST_FILE,
  COUNTED_BALLAST_BYTES,
  RESERVE,
  type Space,
  sizeOf,
} from './disk-space.ts';

const EMPTY_FILES = Array.from({ length: 12 }, (_, i) => `${BALLAST_FILE}-${i}`);
const CHUNK_BYTES = 262_144;

/**
 * Resizes the ballast towards `bytes`, as far as the free space allows.
 * @param db the database's folder.
 */
export async function resizeBallast(db: string, bytes: number): Promise<void> {
  const path = join(db, BALLAST_FILE);
  const [size, available] = await Promise.all([sizeOf(path), availableSpace(db)]);
  // The database shrinks at every flush, and following that would wear out the disk.
  if (size > 2 * bytes) await truncate(path, bytes);
  if (available.inodes < RESERVE.inodes) return;
  const total = size + available.bytes;
  const limit = Math.max(Math.min(total / 2, COUNTED_BALLAST_BYTES), total - RESERVE.bytes);
  const chunks = Math.floor((Math.min(bytes, limit) - size) / CHUNK_BYTES);
  if (chunks > 0) {
    await using file = await open(path, 'a', 0o600);
    try {
      // Zeros would take no space on a file system with compression.
      for (let i = 0; i < chunks; i++) await file.writeFile(randomBytes(CHUNK_BYTES));
    } catch (thrown) {
      // Otherwise the ballast would take the rest of a disk quota.
      await file.truncate(size);
      throw thrown;
    }
  }
  if (available.inodes < RESERVE.inodes + EMPTY_FILES.length) return;
  const names = await readdir(db);
  for (const name of EMPTY_FILES) {
    if (!names.includes(name)) await writeFile(join(db, name), '', { mode: 0o600 });
  }
}

/** Releases ballast until `needed` is available, or none is left. @returns whether there was any. */
export async function releaseBallast(db: string, needed: Space): Promise<boolean> {
  const path = join(db, BALLAST_FILE);
  const [size, available] = await Promise.all([sizeOf(path), availableSpace(db)]);
  const lacksInodes = available.inodes < needed.inodes;
  const empty = lacksInodes ? (await readdir(db)).filter((name) => EMPTY_FILES.includes(name)) : [];
  for (const name of empty) await rm(join(db, name), { force: true });
  if (size === 0 || available.bytes >= needed.bytes) return empty.length > 0;
  const rest = size - Math.ceil((needed.bytes - available.bytes) / CHUNK_BYTES) * CHUNK_BYTES;
  await (rest > 0 ? truncate(path, rest) : rm(path, { force: true }));
  return true;
}
