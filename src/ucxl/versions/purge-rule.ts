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
 * conflict, because nobody asked for its loss. Clocks affect only concurrent versions.
 *
 * The result depends only on the set of versions and grows with it, so all hosts converge, and a
 * purged version stays purged. Pure.
 * @module
 */
import type { VersionId } from '../../base/brands.ts';
import { byRank, type Version } from './version.ts';

export type PurgeInput = Pick<Version, 'id' | 'seq' | 'parents' | 'pin' | 'timeMs' | 'isPurge'>;

export interface Coverage<V> {
  readonly marker: V;
  /** The purged versions. Deletions are left out, because they have no content. */
  readonly purged: readonly V[];
  /** The marker and its descendants. */
  readonly later: ReadonlySet<VersionId>;
}

/**
 * Yields what each marker purges. It skips the ancestors of another marker, which purges all that
 * they do.
 * @param versions all versions of one address.
 */
export function* coverageOf<V extends PurgeInput>(versions: readonly V[]): Generator<Coverage<V>> {
  const descending = versions.toSorted(byRank);
  const ascending = descending.toReversed();
  const known = new Set(versions.map(({ id }) => id));
  const superseded = new Set<VersionId>();
  for (const marker of descending) {
    if (marker.isPurge !== true || superseded.has(marker.id)) continue;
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
