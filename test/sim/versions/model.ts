/** What the versions of one address amount to, worked out the slow way from the rules alone. */
import type { VersionId } from '../../../src/base/brands.ts';
import { areDuplicates, byRank, type Version } from '../../../src/ucxl/versions/version.ts';

export interface Meaning {
  readonly newest: Version;
  /** Highest first. */
  readonly open: readonly VersionId[];
  /** Version 1 first. */
  readonly line: readonly Version[];
}

/** @param versions all of one address, at least one. */
export function meaningOf(versions: readonly Version[]): Meaning {
  const sorted = [...versions].sort(byRank);
  const [newest] = sorted;
  if (newest === undefined) throw new Error('no version has no meaning');
  const named = new Set(sorted.flatMap(({ parents }) => parents));
  const isOpen = (version: Version): boolean => {
    const [highest, ...others] = sorted.filter(
      (other) => other === version || areDuplicates(other, version),
    );
    return highest === version && ![highest, ...others].some(({ id }) => named.has(id));
  };
  const open = sorted.filter((version) => version === newest || isOpen(version));
  return { newest, open: open.map(({ id }) => id), line: lineOf(newest, versions) };
}

function lineOf(newest: Version, versions: readonly Version[]): readonly Version[] {
  const byId = new Map(versions.map((version) => [version.id, version]));
  const line = [newest];
  for (let at = newest; at.parents[0] !== undefined; ) {
    const parent = byId.get(at.parents[0]);
    if (parent === undefined) throw new Error(`a parent of version ${at.seq} is missing`);
    line.unshift(parent);
    at = parent;
  }
  return line;
}
