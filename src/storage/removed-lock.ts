/**
 * LevelDB locks the inode of its LOCK file. Once that file is removed, a second process can create
 * a new one and open the same database, and each then deletes the other's files.
 * @module
 */
import { existsSync } from 'node:fs';
import { readdir, readFile, readlink, realpath } from 'node:fs/promises';
import { join } from 'node:path';

/** A line of /proc/locks, with the holder's process id. */
const WRITE_LOCK = /^\d+: POSIX +ADVISORY +WRITE +(\d+) /gm;

/**
 * Whether LOCK is missing although a process has the database open. Only processes that this user
 * can inspect in /proc are found. Any of them may exit meanwhile, so errors count as no match.
 */
export async function isOpenWithoutLock(path: string): Promise<boolean> {
  if (existsSync(join(path, 'LOCK')) || !existsSync(join(path, 'CURRENT'))) return false;
  const manifest = join(await realpath(path).catch(() => path), 'MANIFEST-');
  const locks = await readFile('/proc/locks', 'utf8').catch(() => '');
  for (const pid of new Set([...locks.matchAll(WRITE_LOCK)].map(([, holder]) => holder))) {
    const dir = `/proc/${pid}/fd`;
    const fds = await readdir(dir).catch(() => []);
    const files = await Promise.all(fds.map((fd) => readlink(join(dir, fd)).catch(() => '')));
    if (files.some((file) => file.startsWith(manifest))) return true;
  }
  return false;
}
