/**
 * Steps forwards or backwards through the history of an address. The client supplies the starting
 * version, so hosts keep no navigation state.
 * @module
 */
import type { ConcreteAddress } from '../../address.ts';
import { firstParents, latestVersion, Mainline, type ReadableVersions } from '../store/mainline.ts';
import type { Version } from '../store/version.ts';

export interface Navigation {
  /** The versions visited, from the start to the destination. */
  readonly path: readonly [Version, ...Version[]];
  /** The sequence number of the latest version. */
  readonly last: number;
}

/**
 * @param from selects the starting version.
 * @param steps how many versions to move forwards, or backwards if negative.
 * @returns undefined if the address has no versions.
 * @throws TEMPORAL_OUT_OF_RANGE, with the range that exists; GONE for a dropped version.
 */
export async function navigate(
  store: ReadableVersions,
  from: ConcreteAddress,
  steps: number,
  nextTurn: () => Promise<void>,
): Promise<Navigation | undefined> {
  const latest = await latestVersion(store, from);
  if (latest === undefined) return undefined;
  const mainline = new Mainline(store, latest, nextTurn);
  const start = await mainline.find(from.temporal, from.query.base);
  if (start === undefined) throw await mainline.notFound(from);
  const highest = steps > 0 ? await mainline.withNumber(start.seq + steps) : start;
  if (highest === undefined || start.seq + steps < (await mainline.first())) {
    const temporal = { form: steps > 0 ? 'forward' : 'back', n: Math.abs(steps) } as const;
    const query = { base: { form: 'version', n: start.seq } } as const;
    throw await mainline.notFound({ ...from, temporal, query });
  }
  const later: Version[] = [];
  const earlier: Version[] = [];
  for await (const version of firstParents(store, highest, nextTurn)) {
    if (version.seq > start.seq) later.unshift(version);
    else if (version.seq < start.seq) earlier.push(version);
    if (version.seq === start.seq + Math.min(0, steps)) break;
  }
  return { path: [start, ...later, ...earlier], last: latest.seq };
}
