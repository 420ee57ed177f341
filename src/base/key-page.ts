/**
 * Keyset pagination for the list of keys. The cursor is a name, so it is valid on every host. Keys
 * that share a name count as one, and are always on the same page. Pure.
 * @module
 */

export const MAX_PAGE_NAMES = 1_000;

export interface KeyPage {
  readonly prefix?: string | undefined;
  /** Exclusive. */
  readonly after?: string | undefined;
  /** The number of names. A page with fewer is the last one. */
  readonly limit?: number | undefined;
}

export const isPaged = ({ prefix, after, limit }: { [K in keyof KeyPage]?: unknown }): boolean =>
  (prefix ?? after ?? limit) !== undefined;

/** @param sorted in the order of the names. */
export function selectPage<T>(
  sorted: readonly T[],
  nameOf: (key: T) => string,
  { prefix = '', after = '', limit = Number.POSITIVE_INFINITY }: KeyPage,
  isVisible: (key: T) => boolean,
): T[] {
  const page: T[] = [];
  const names = new Set<string>();
  for (const key of sorted) {
    const name = nameOf(key);
    if (name <= after || !name.startsWith(prefix) || !isVisible(key)) continue;
    if (names.add(name).size > limit) break;
    page.push(key);
  }
  return page;
}
