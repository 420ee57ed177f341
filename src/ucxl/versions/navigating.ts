/**
 * Steps forwards or backwards through the history of an address. The client supplies the starting
 * version, so hosts keep no navigation state.
 * @module
 */
import type { ConcreteAddress } from '../address.ts';
import { Line, lineFrom, newestAt, outOfRange, type ReadableVersions } from './reading.ts';
import type { Version } from './version.ts';

export interface Navigated {
  /** The versions visited, from the start to the destination. */
  readonly path: readonly [Version, ...Version[]];
  /** The sequence number of the latest version. */
  readonly last: number;
}

/**
 * @param from selects the starting version.
 * @param steps how many versions to move forwards, or backwards if negative.
 * @returns undefined if the address has no versions.
 * @throws TEMPORAL_OUT_OF_RANGE, with the range that exists.
 */
export async function navigate(
  store: ReadableVersions,
  from: ConcreteAddress,
  steps: number,
  nextTurn: () => Promise<void>,
): Promise<Navigated | undefined> {
  const newest = await newestAt(store, from);
  if (newest === undefined) return undefined;
  const line = new Line(store, newest, nextTurn);
  const begin = await line.find(from.temporal, from.query.base);
  if (begin === undefined) throw outOfRange(from, newest);
  const highest = steps > 0 ? await line.withNumber(begin.seq + steps) : begin;
  if (highest === undefined || begin.seq + steps < 1) {
    const temporal = { form: steps > 0 ? 'forward' : 'back', n: Math.abs(steps) } as const;
    const query = { base: { form: 'version', n: begin.seq } } as const;
    throw outOfRange({ ...from, temporal, query }, newest);
  }
  const later: Version[] = [];
  const earlier: Version[] = [];
  for await (const version of lineFrom(store, highest, nextTurn)) {
    if (version.seq > begin.seq) later.unshift(version);
    else if (version.seq < begin.seq) earlier.push(version);
    if (version.seq === begin.seq + Math.min(0, steps)) break;
  }
  return { path: [begin, ...later, ...earlier], last: newest.seq };
}
