/**
 * Deletes old automatic snapshots. It works from this host's own list of the names that it has
 * used, so neither another host's files nor a wrong clock can affect what is deleted.
 * @module
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

const TEMPORARY = /^(.*)\.[0-9a-f]+\.part$/;

/**
 * Keeps the newest `keep` complete snapshots, and the first and last incomplete one after them.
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
  const kept = new Set([...complete.slice(-keep), incomplete[0], incomplete.at(-1)]);
  const own = new Set(names);
  for (const file of files) {
    const name = file.replace(/\.incomplete$/, '');
    const isObsolete = own.has(name) ? !kept.has(name) : own.has(TEMPORARY.exec(file)?.[1] ?? '');
    if (isObsolete) await rm(join(dir, file), { force: true });
  }
  return names.filter((name) => kept.has(name));
}
