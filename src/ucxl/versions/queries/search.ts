/**
 * Searches this host's index of UCXL addresses (`ucxl://agent:role@project:task/path`) by pattern,
 * one page at a time. The index is sorted by project, task, agent, role and path, so a pattern with
 * a literal prefix scans only that key range. Deleted addresses have an index of their own.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { type Address, ANY, format, series } from '../../address.ts';
import { parse, parseSeries } from '../../parse.ts';
import { matchesPattern } from '../../pattern.ts';
import type { LatestEntry } from '../store/address-index.ts';
import { rowKeys } from '../store/rows.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';

export interface SearchOptions {
  /** The `next` value of the previous page. */
  readonly after?: string;
  /** Whether to include deleted addresses. @default false */
  readonly removed?: boolean;
  /** Hides the other addresses, also from `next`. */
  readonly isVisible?: ((address: Address) => boolean) | undefined;
  /** Adds `by`, `request` and `isExpiry`. The index lacks them, so that reads each version. */
  readonly withUsers?: boolean;
  /** Ends the page early if its small contents are large in total. */
  readonly values?: boolean;
  /** Receives each match that was read, even if it is a deletion that the page leaves out. */
  readonly onMatch?: ((entry: LatestEntry) => void) | undefined;
}

type SearchEntry = LatestEntry &
  Pick<Version, 'request' | 'isExpiry'> & { readonly conflicts?: number };

/** The addresses that one page covers. */
export interface PageRange extends Pick<SearchOptions, 'after' | 'isVisible'> {
  readonly pattern: Address;
  readonly next: string | undefined;
}

type Index = Pick<VersionStore, 'scanAddresses'>;
type Rows = ReturnType<Index['scanAddresses']>;

export interface SearchPage {
  readonly entries: readonly SearchEntry[];
  /** The cursor for the next page, or undefined at the end. An empty page may still have one. */
  readonly next: string | undefined;
}

/** Maximum addresses per page. */
const PAGE_SIZE = 1_000;
/** With `values`, a page ends once its small contents reach this size. */
const PAGE_BYTES = 1_048_576;
/** Maximum rows scanned per page, so that a page takes about a second at most. */
const MAX_SCANNED_ROWS = 25_000;
/** Rows scanned before yielding to the event loop. */
const YIELD_EVERY = 256;

/**
 * Parses a pattern or a single address.
 * @throws INVALID_ADDRESS, also if it selects a version other than the latest.
 */
export function parseSearchPattern(text: string): Address {
  const address = parse(text);
  const { agent, role, project, task, path, temporal } = address;
  if (temporal.form === 'latest') return { agent, role, project, task, path };
  throw new BzzzError(
    'INVALID_ADDRESS',
    `invalid search pattern ${format(address)}: it must not select a version`,
    {
      why: 'a search always returns the latest version of each address',
      hint: `omit the version selector: ${series(address)}`,
    },
  );
}

/**
 * Returns one page of the latest versions of matching addresses.
 * @throws DISK_FAILED.
 */
export async function searchLatest(
  store: Pick<VersionStore, 'latest' | 'scanAddresses' | 'version'>,
  pattern: Address,
  nextTurn: () => Promise<void>,
  options: SearchOptions = {},
): Promise<SearchPage> {
  const page = await searchIndex(store, pattern, nextTurn, options);
  if (options.withUsers !== true) return page;
  const entries: SearchEntry[] = [];
  for (const entry of page.entries) {
    const { by, request, isExpiry } = (await store.version(entry.id)) ?? {};
    entries.push({
      ...entry,
      ...(by && { by }),
      ...(request && { request }),
      ...(isExpiry && { isExpiry }),
    });
    if (entries.length % YIELD_EVERY === 0) await nextTurn();
  }
  return { ...page, entries };
}

async function searchIndex(
  store: Pick<VersionStore, 'latest' | 'scanAddresses'>,
  pattern: Address,
  nextTurn: () => Promise<void>,
  { after, removed = false, values = false, isVisible = () => true, onMatch }: SearchOptions,
): Promise<SearchPage> {
  const isIncluded = (entry: LatestEntry | undefined): entry is LatestEntry =>
    entry !== undefined && (removed || entry.pin !== null);
  const prefix = prefixOf(pattern);
  const last = keyOf(after);
  if (prefix === rowKeys.address(pattern)) {
    const entry = isVisible(pattern) ? await store.latest(pattern) : undefined;
    if (entry !== undefined) onMatch?.(entry);
    return { entries: [entry].filter(isIncluded), next: undefined };
  }
  const entries: LatestEntry[] = [];
  let rows = 0;
  let bytes = 0;
  const live = store.scanAddresses(prefix, last);
  const scan = removed ? merged(live, store.scanAddresses(prefix, last, 'deleted')) : live;
  for await (const [key, read] of scan) {
    if (key === last) continue;
    const address = addressAt(key);
    const entry = matchesPattern(pattern, address) && isVisible(address) ? read() : undefined;
    if (entry !== undefined) onMatch?.(entry);
    if (isIncluded(entry)) entries.push(entry);
    if (values && isIncluded(entry) && entry.size <= LIMITS.contentBytes) bytes += entry.size;
    rows++;
    const isFull = entries.length === PAGE_SIZE || bytes >= PAGE_BYTES;
    if (isFull || (rows >= MAX_SCANNED_ROWS && isVisible(address)))
      return { entries, next: series(address) };
    if (rows % YIELD_EVERY === 0) await nextTurn();
  }
  return { entries, next: undefined };
}

/**
 * Merges two sorted scans. The live row of an address hides its row as a deleted one. The live scan
 * begins first, so that an address that is deleted in between is not missed.
 */
async function* merged(live: Rows, deleted: Rows): Rows {
  try {
    let [a, b] = [(await live.next()).value, (await deleted.next()).value];
    while (a || b) {
      const row = !a || (b && b[0] < a[0]) ? b : a;
      yield row;
      if (a?.[0] === row[0]) a = (await live.next()).value;
      if (b?.[0] === row[0]) b = (await deleted.next()).value;
    }
  } finally {
    await Promise.all([live.return(undefined), deleted.return(undefined)]);
  }
}

const keyOf = (at: string | undefined): string | undefined =>
  at === undefined ? undefined : rowKeys.address(parseSeries(at));

export function isInPage(
  { pattern, isVisible, after, next }: PageRange,
  address: Address,
): boolean {
  if (!matchesPattern(pattern, address) || isVisible?.(address) === false) return false;
  const key = rowKeys.address(address);
  return key > (keyOf(after) ?? '') && key <= (keyOf(next) ?? key);
}

/** Yields the last deletion of each address in a page that has one. @throws DISK_FAILED. */
export async function* deletionsIn(store: Index, page: PageRange): AsyncGenerator<LatestEntry> {
  const end = keyOf(page.next);
  const rows = store.scanAddresses(prefixOf(page.pattern), keyOf(page.after), 'deleted');
  for await (const [key, read] of rows) {
    if (key > (end ?? key)) return;
    if (isInPage(page, addressAt(key))) yield read();
  }
}

/** The key prefix that all matches share. */
function prefixOf(pattern: Address): string {
  const star = (name: string): string => (name === ANY ? '*' : name);
  const { agent, role, project, task, path } = pattern;
  const names = { agent: star(agent), role: star(role), project: star(project), task: star(task) };
  const key = rowKeys.address({ ...names, path });
  const [fixed = ''] = key.split('*', 1);
  // `a/**` also matches `a`, so drop the trailing slash.
  return key.startsWith(`${fixed}**`) ? fixed.slice(0, -1) : fixed;
}

/** The inverse of `rowKeys.address`. */
function addressAt(key: string): Address {
  const [, project = '', task = '', names = '', ...path] = key.split('/');
  const [agent = '', role = ''] = names.split(':');
  return { agent, role, project, task, path: path.join('/') };
}
