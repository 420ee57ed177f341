/**
 * Lists the versions of an address by number. A retried write is listed once (duplicates.ts).
 * @module
 */
import type { Address } from '../../address.ts';
import { covers } from '../store/floor.ts';
import { firstParents } from '../store/mainline.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';

/**
 * One sequence number in the history of an address. The `parents` of its versions name listed
 * versions, so they can differ from the signed ones.
 */
export interface HistoryEntry {
  readonly version: Version;
  /** Concurrent versions with the same number, which a later version has merged or will merge. */
  readonly siblings: readonly Version[];
}

/**
 * Returns the last `limit` entries whose numbers are below `before`, oldest first, or undefined if
 * the address has no versions.
 */
export async function readHistory(
  store: VersionStore,
  address: Address,
  { limit, before }: { readonly limit: number; readonly before?: number | undefined },
  nextTurn: () => Promise<void>,
): Promise<HistoryEntry[] | undefined> {
  const { duplicates } = store;
  const view = await duplicates.viewOf(address);
  if (view === undefined) return undefined;
  const { latest, mainline, end } = view;
  const isAll = before === undefined || before > latest.seq;
  const from = isAll ? latest : await mainline.withNumber(before - 1);
  if (from === undefined) return [];

  const withListedParents = async (version: Version, isSibling: boolean): Promise<Version> => {
    const [first] = version.parents;
    if (first === undefined) return version;
    const parent = isSibling ? await store.version(first) : undefined;
    const listed = parent === undefined ? first : (await duplicates.canonical(parent, view)).id;
    const merged = await duplicates.mergedBy(version, view);
    return { ...version, parents: [...new Set([listed, ...merged.map(({ id }) => id)])] };
  };

  const floor = await store.floorOf(latest.at);
  const entries: HistoryEntry[] = [];
  for await (const version of firstParents(store, from, nextTurn)) {
    const siblings: Version[] = [];
    for await (const other of store.withNumber(version.at, version.seq, end)) {
      if (other.id === version.id || covers(floor, other)) continue;
      const shown = await duplicates.canonical(other, view);
      if (shown.id === other.id) siblings.push(await withListedParents(other, true));
    }
    entries.push({ version: await withListedParents(version, false), siblings });
    if (entries.length === limit) break;
  }
  return entries.reverse();
}
