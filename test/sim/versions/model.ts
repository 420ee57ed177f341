/**
 * A reference model that computes the expected state of an address directly from its set of
 * versions. The simulator compares each host's incremental indexes against it.
 */
import type { VersionId } from '../../../src/base/brands.ts';
import { areDuplicates, byRank, type Version } from '../../../src/ucxl/versions/version.ts';

export interface Meaning {
  readonly newest: Version;
  /** The versions without children, plus the latest one, highest first. */
  readonly open: readonly VersionId[];
  /** The first-parent history of the latest version, starting with version 1. */
  readonly line: readonly Version[];
}

/** @param versions all versions of one address. There must be at least one. */
export function meaningOf(versions: readonly Version[]): Meaning {
  const sorted = [...versions].sort(byRank);
  const [newest] = sorted;
  if (newest === undefined) throw new Error('expected at least one version');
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
