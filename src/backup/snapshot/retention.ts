/**
 * Deletes old automatic snapshots. It works from this host's own list of the names that it has
 * used, so it never deletes another host's files, or the newest file because of a wrong clock.
 * @module
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

/** Any member can make a snapshot worse than the last, so the exceptions from `keep` are bounded. */
const MAX_SPARED = 4;

const TEMPORARY = /^(.*)\.[0-9a-f]+\.part$/;
const TIME_OF_DAY = /T\d{6}Z-[0-9a-f]+\.snap$/;

export interface Comparison {
  /** Describes what only the earlier of two files can restore. */
  lost(earlier: string, later: string): Promise<readonly string[]>;
  /** Reports a file that is due for deletion, but can restore more than every later one. */
  report(name: string, reasons: readonly string[], isKept: boolean): void;
}

/**
 * Keeps `keep` complete snapshots, and the first and last incomplete one after them. The last one of
 * each day has priority, because any member can cause a burst of snapshots.
 * An older one stays as well while it can restore more than every later one.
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
  comparison: Comparison,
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
  let spared = 0;
  for (const [i, name] of [...complete.entries()].reverse()) {
    if (kept.has(name)) continue;
    const later = complete.slice(i + 1).filter((one) => kept.has(one));
    const reasons = await lostWithout(name, later, comparison);
    if (reasons.length === 0) continue;
    if (++spared <= MAX_SPARED) kept.add(name);
    comparison.report(name, reasons, kept.has(name));
  }
  const own = new Set(names);
  for (const file of files) {
    const name = file.replace(/\.incomplete$/, '');
    const isObsolete = own.has(name) ? !kept.has(name) : own.has(TEMPORARY.exec(file)?.[1] ?? '');
    if (isObsolete) await rm(join(dir, file), { force: true });
  }
  return names.filter((name) => kept.has(name));
}

/** Returns a file's advantages over the newest one, unless one of the later files is as good. */
async function lostWithout(
  name: string,
  later: readonly string[],
  { lost }: Comparison,
): Promise<readonly string[]> {
  let overNewest: readonly string[] | undefined;
  for (const other of later.toReversed()) {
    const reasons = await lost(name, other);
    if (reasons.length === 0) return [];
    overNewest ??= reasons;
  }
  return overNewest ?? [];
}
