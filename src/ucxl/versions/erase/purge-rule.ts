/**
 * Decides which versions of an address are *purged*. A *purge marker* is a deletion that also
 * revokes the content of the versions before it. A marker purges every version of its address that
 * does not descend from it, and that
 *
 * - is one of its ancestors, or
 * - is concurrent, and was written no later than the marker, or
 * - is concurrent, and has the same content as one of those.
 *
 * The second case covers a write that had not reached the purging host, and the third a client's
 * retry on a host that had not received the marker. Any other concurrent version stays as a
 * conflict, because nobody asked for its loss. Clocks affect only concurrent versions, and the
 * purging host corrects a fast clock before it signs the marker (`ClockSkew.cautiousWallMs`).
 *
 * The result depends only on the set of versions and grows with it, so all hosts converge, and a
 * purged version stays purged. The exception is an address with more than `MAX_CONCURRENT_MARKERS`,
 * where hosts can disagree about concurrent versions. Pure.
 * @module
 */
import type { VersionId } from '../../../base/brands.ts';
import { byRank, type Version } from '../store/version.ts';

export type PurgeInput = Pick<Version, 'id' | 'seq' | 'parents' | 'pin' | 'timeMs' | 'isPurge'>;

export interface Coverage<V> {
  readonly marker: V;
  /** The purged versions. Deletions are left out, because they have no content. */
  readonly purged: readonly V[];
  /** The marker and its descendants, or undefined if the marker purges only its ancestors. */
  readonly later: ReadonlySet<VersionId> | undefined;
}

/**
 * Finding a marker's concurrent versions takes a pass over the history, and a member can write any
 * number of markers that are concurrent with each other. Lower-ranked ones purge only their ancestors.
 */
const MAX_CONCURRENT_MARKERS = 16;

/**
 * Yields what each marker purges. It skips the ancestors of another marker, which purges all that
 * they do.
 * @param versions all versions of one address.
 */
export function* coverageOf<V extends PurgeInput>(versions: readonly V[]): Generator<Coverage<V>> {
  const descending = versions.toSorted(byRank);
  const ascending = descending.toReversed();
  const known = new Map(versions.map((version) => [version.id, version]));
  const superseded = new Set<VersionId>();
  let markers = 0;
  for (const marker of descending) {
    if (marker.isPurge !== true || superseded.has(marker.id)) continue;
    if (++markers > MAX_CONCURRENT_MARKERS) {
      const purged = newAncestors(marker, known, superseded).filter(({ pin }) => pin !== null);
      if (purged.length > 0) yield { marker, purged, later: undefined };
      continue;
    }
    const earlier = new Set(marker.parents);
    let untilMs = marker.timeMs;
    for (const { id, parents, isPurge, timeMs } of descending) {
      if (!earlier.has(id)) continue;
      superseded.add(id);
      for (const parent of parents) earlier.add(parent);
      if (isPurge === true) untilMs = Math.max(untilMs, timeMs);
    }
    const later = new Set([marker.id]);
    for (const { id, seq, parents } of ascending) {
      // An unknown parent is corrupt on this host, and may descend from the marker.
      const mayFollow = (parent: VersionId): boolean => later.has(parent) || !known.has(parent);
      if (seq > marker.seq && parents.some(mayFollow)) later.add(id);
    }
    const others = ascending.filter(({ id, pin }) => pin !== null && !later.has(id));
    const before = others.filter(({ id, timeMs }) => earlier.has(id) || timeMs <= untilMs);
    const pins = new Set(before.map(({ pin }) => pin));
    yield { marker, later, purged: others.filter(({ pin }) => pins.has(pin)) };
  }
}

/** Returns the ancestors of a version that are not in `seen`, and adds them to it. */
function newAncestors<V extends PurgeInput>(
  version: V,
  known: ReadonlyMap<VersionId, V>,
  seen: Set<VersionId>,
): readonly V[] {
  const found = [version];
  for (const { parents } of found) {
    for (const id of parents) {
      const parent = seen.has(id) ? undefined : known.get(id);
      seen.add(id);
      if (parent !== undefined) found.push(parent);
    }
  }
  return found.slice(1);
}
