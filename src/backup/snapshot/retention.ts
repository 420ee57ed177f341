/**
 * Deletes old automatic snapshots. It works from this host's own list of the names that it has
 * used, so it never deletes another host's files, or the newest file because of a wrong clock.
 * @module
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

const TEMPORARY = /^(.*)\.[0-9a-f]+\.part$/;
const TIME_OF_DAY = /T\d{6}Z-[0-9a-f]+\.snap$/;

/**
 * Keeps `keep` complete snapshots, and the first and last incomplete one after them. The last one of
 * each day has priority, because any member can cause a burst of snapshots.
 * No save may be in progress, because temporary files are deleted too.
 * @param names the names that this host has tried to save under, oldest first.
 * @param keep at least 1.
 * @returns the names that still have a file.
 * @throws file system errors.
 */
export async function pruneSnapshots(
  dir: string,
  names: readonly string[],
  keep: number,
): Promise<string[]> {
  const files = new Set(await readdir(dir));
  const complete = names.filter((name) => files.has(name));
  const incomplete = names
    .slice(names.findLastIndex((name) => files.has(name)) + 1)
    .filter((name) => files.has(`${name}.incomplete`));
  const days = complete.map((name) => name.replace(TIME_OF_DAY, ''));
  const ranked = [
    ...complete.filter((_, i) => days[i] === days[i + 1]),
    ...complete.filter((_, i) => days[i] !== days[i + 1]),
  ];
  const kept = new Set([...ranked.slice(-keep), incomplete[0], incomplete.at(-1)]);
  const own = new Set(names);
  for (const file of files) {
    const name = file.replace(/\.incomplete$/, '');
    const isObsolete = own.has(name) ? !kept.has(name) : own.has(TEMPORARY.exec(file)?.[1] ?? '');
    if (isObsolete) await rm(join(dir, file), { force: true });
  }
  return names.filter((name) => kept.has(name));
}
