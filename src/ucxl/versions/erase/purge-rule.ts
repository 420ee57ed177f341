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
 * Dropped versions leave gaps in the graph. A version that the floor covers counts as an ancestor of
 * every marker with a higher number, and a version that may descend from a marker through a gap
 * counts as its descendant.
 *
 * The result depends only on the set of versions and grows with it, so all hosts converge, and a
 * purged version stays purged. Hosts can disagree only about concurrent versions, and only next to a
 * gap or at an address with more than `MAX_CONCURRENT_MARKERS`.
 *
 * The rule streams over the history. It keeps only a frontier in memory, which is as wide as the
 * graph, and its notes on concurrent versions in a table that the caller provides.
 * @module
 */
import type { VersionId } from '../../../base/brands.ts';
import { byRank, type Version } from '../store/version.ts';

export type PurgeInput = Pick<Version, 'id' | 'seq' | 'parents' | 'pin' | 'timeMs' | 'isPurge'>;

/** The versions of one address. A *mask* has the bit `1 << i` for the `i`th of the top markers. */
export interface History<V> {
  descending(): AsyncIterable<V>;
  ascending(fromSeq: number): AsyncIterable<V>;
  withContent(pin: string): AsyncIterable<V>;
  /** Undefined if the version was dropped or is corrupt. */
  seqOf(id: VersionId): Promise<number | undefined>;
  isCovered(version: V): boolean;
  /** The markers with which each version is concurrent. It must start empty, with the mask 0. */
  readonly concurrent: {
    get(id: VersionId): Promise<number>;
    set(version: V, mask: number): Promise<void>;
    entries(): AsyncIterable<readonly [V, mask: number]>;
  };
  /** Called for each purged version, except deletions, which have no content. */
  purge(version: V, marker: V): Promise<void>;
}

export interface Coverage<V> {
  /** The *top markers*, highest first: those that are not ancestors of another marker. */
  readonly markers: readonly V[];
  /** Every version with this number or a higher one is a top marker or descends from all of them. */
  readonly cleanFrom: number;
}

/**
 * A member can write any number of markers that are concurrent with each other, and each needs a bit
 * in the masks. Lower-ranked ones purge only their ancestors.
 */
const MAX_CONCURRENT_MARKERS = 16;

interface TopMarker<V> {
  readonly marker: V;
  readonly bit: number;
  /** The latest time of the marker, and of the markers among its ancestors. */
  untilMs: number;
}

const maskOf = (tops: readonly { readonly bit: number }[]): number =>
  tops.reduce((mask, { bit }) => mask | bit, 0);

export async function applyMarkers<V extends PurgeInput>(
  history: History<V>,
): Promise<Coverage<V>> {
  const tops = await purgeAncestors(history);
  await findConcurrentAbove(history, tops);
  let cleanFrom = tops[0]?.marker.seq ?? 0;
  for await (const [version, mask] of history.concurrent.entries()) {
    cleanFrom = Math.max(cleanFrom, version.seq + 1);
    for (const top of tops) {
      if ((mask & top.bit) === 0 || !(await purgesConcurrent(history, top, version))) continue;
      await history.purge(version, top.marker);
      break;
    }
  }
  return { markers: tops.map(({ marker }) => marker), cleanFrom };
}

/** Also notes the concurrent versions that rank below their marker. */
async function purgeAncestors<V extends PurgeInput>(
  history: History<V>,
): Promise<readonly TopMarker<V>[]> {
  const tops: TopMarker<V>[] = [];
  /** The ancestors that are still to come, with their descendants among the markers. */
  const frontier = new Map<VersionId, { readonly mask: number; readonly marker: V }>();
  for await (const version of history.descending()) {
    const { id, seq, parents, pin, timeMs, isPurge } = version;
    const higher = history.isCovered(version) ? tops.filter((top) => top.marker.seq > seq) : [];
    let mask = (frontier.get(id)?.mask ?? 0) | maskOf(higher);
    let marker = frontier.get(id)?.marker ?? higher[0]?.marker;
    frontier.delete(id);
    if (mask !== maskOf(tops)) await history.concurrent.set(version, maskOf(tops) & ~mask);
    if (marker !== undefined && pin !== null) await history.purge(version, marker);
    if (isPurge === true) {
      for (const top of tops) if (mask & top.bit) top.untilMs = Math.max(top.untilMs, timeMs);
      if (marker === undefined && tops.length < MAX_CONCURRENT_MARKERS) {
        mask = 1 << tops.length;
        tops.push({ marker: version, bit: mask, untilMs: timeMs });
      }
      marker ??= version;
    }
    if (marker === undefined) continue;
    for (const parent of parents) {
      const known = frontier.get(parent);
      const isHigher = known === undefined || byRank(marker, known.marker) < 0;
      frontier.set(parent, {
        mask: mask | (known?.mask ?? 0),
        marker: isHigher ? marker : known.marker,
      });
    }
  }
  return tops;
}

/** Notes the concurrent versions that rank above their marker. */
async function findConcurrentAbove<V extends PurgeInput>(
  history: History<V>,
  tops: readonly TopMarker<V>[],
): Promise<void> {
  const { concurrent } = history;
  const follows = async ({ seq, parents }: V, { marker, bit }: TopMarker<V>): Promise<boolean> => {
    if (parents.includes(marker.id)) return true;
    if (seq <= marker.seq + 1) return false;
    for (const [i, parent] of parents.entries()) {
      if ((await concurrent.get(parent)) & bit) continue;
      // The first parent has the preceding number. An unknown parent may descend from the marker.
      if (i === 0 || ((await history.seqOf(parent)) ?? seq) > marker.seq) return true;
    }
    return false;
  };
  const lowest = tops.at(-1);
  if (lowest === undefined) return;
  for await (const version of history.ascending(lowest.marker.seq)) {
    let mask = 0;
    for (const top of tops) {
      if (byRank(version, top.marker) < 0 && !(await follows(version, top))) mask |= top.bit;
    }
    if (mask !== 0) await concurrent.set(version, mask | (await concurrent.get(version.id)));
  }
}

async function purgesConcurrent<V extends PurgeInput>(
  history: History<V>,
  { marker, bit, untilMs }: TopMarker<V>,
  { pin, timeMs }: V,
): Promise<boolean> {
  if (pin === null) return false;
  if (timeMs <= untilMs) return true;
  for await (const other of history.withContent(pin)) {
    const isConcurrent = ((await history.concurrent.get(other.id)) & bit) !== 0;
    if (isConcurrent ? other.timeMs <= untilMs : other.seq < marker.seq) return true;
  }
  return false;
}
