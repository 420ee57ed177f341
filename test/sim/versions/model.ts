/**
 * A reference model that computes the expected state of an address directly from its set of
 * versions. The simulator compares each host's incremental indexes against it.
 */
import type { VersionId } from '../../../src/base/brands.ts';
import { areDuplicates, byRank, type Version } from '../../../src/ucxl/versions/store/version.ts';

export interface ExpectedState {
  readonly latest: Version;
  /** The versions without children, plus the latest one, highest first. */
  readonly heads: readonly VersionId[];
  /** The first-parent history of the latest version, starting with version 1. */
  readonly mainline: readonly Version[];
}

/** @param versions all versions of one address. There must be at least one. */
export function expectedStateOf(versions: readonly Version[]): ExpectedState {
  const sorted = [...versions].sort(byRank);
  const [latest] = sorted;
  if (latest === undefined) throw new Error('expected at least one version');
  const referenced = new Set(sorted.flatMap(({ parents }) => parents));
  const isHead = (version: Version): boolean => {
    const [highest, ...others] = sorted.filter(
      (other) => other === version || areDuplicates(other, version),
    );
    return highest === version && ![highest, ...others].some(({ id }) => referenced.has(id));
  };
  const heads = sorted.filter((version) => version === latest || isHead(version));
  return { latest, heads: heads.map(({ id }) => id), mainline: mainlineOf(latest, versions) };
}

/** Returns the versions that are purged, by the definition in purge-rule.ts. */
export function purgedAmong(versions: readonly Version[]): ReadonlySet<Version> {
  const byId = new Map(versions.map((version) => [version.id, version]));
  const ancestorsOf = (version: Version): ReadonlySet<Version> => {
    const found = new Set([version]);
    for (const { parents } of found) for (const id of parents) found.add(byId.get(id)!);
    return found;
  };
  const purgedBy = (marker: Version): readonly Version[] => {
    const earlier = ancestorsOf(marker);
    const times = [...earlier].filter(({ isPurge }) => isPurge).map(({ timeMs }) => timeMs);
    const others = versions.filter(
      (one) => one.at === marker.at && one.pin !== null && !ancestorsOf(one).has(marker),
    );
    const before = others.filter((one) => earlier.has(one) || one.timeMs <= Math.max(...times));
    return others.filter((one) => before.some(({ pin }) => pin === one.pin));
  };
  return new Set(versions.filter(({ isPurge }) => isPurge).flatMap(purgedBy));
}

function mainlineOf(latest: Version, versions: readonly Version[]): readonly Version[] {
  const byId = new Map(versions.map((version) => [version.id, version]));
  const mainline = [latest];
  for (let at = latest; at.parents[0] !== undefined;) {
    const parent = byId.get(at.parents[0]);
    if (parent === undefined) throw new Error(`a parent of version ${at.seq} is missing`);
    mainline.unshift(parent);
    at = parent;
  }
  return mainline;
}
