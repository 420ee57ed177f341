/**
 * Searches this host's index of UCXL addresses (`ucxl://agent:role@project:task/path`) by pattern,
 * one page at a time. The index is sorted by project, task, agent, role and path, so a pattern with
 * a literal prefix scans only that key range.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { type Address, ANY, format, series } from '../../address.ts';
import { parse, parseSeries } from '../../parse.ts';
import { matchesPattern } from '../../pattern.ts';
import type { LatestEntry } from '../store/admission.ts';
import { rowKeys } from '../store/rows.ts';
import type { VersionStore } from '../store/store.ts';

export interface SearchOptions {
  /** The `next` value of the previous page. */
  readonly after?: string;
  /** Whether to include deleted addresses. @default false */
  readonly removed?: boolean;
  /** Hides the other addresses, also from `next`. */
  readonly isVisible?: ((address: Address) => boolean) | undefined;
  /** Adds `by` and `request`. The index lacks them, so that reads each version. */
  readonly withUsers?: boolean;
  /** Ends the page early if its small contents are large in total. */
  readonly values?: boolean;
  /** Receives each match, including the deleted addresses that the page leaves out. */
  readonly onMatch?: ((entry: LatestEntry) => void) | undefined;
}

type SearchEntry = LatestEntry & { readonly request?: string; readonly conflicts?: number };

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
    const { by, request } = (await store.version(entry.id)) ?? {};
    entries.push({ ...entry, ...(by && { by }), ...(request && { request }) });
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
  const last = after === undefined ? undefined : rowKeys.address(parseSeries(after));
  if (prefix === rowKeys.address(pattern)) {
    const entry = isVisible(pattern) ? await store.latest(pattern) : undefined;
    if (entry !== undefined) onMatch?.(entry);
    return { entries: [entry].filter(isIncluded), next: undefined };
  }
  const entries: LatestEntry[] = [];
  let rows = 0;
  let bytes = 0;
  for await (const [key, read] of store.scanAddresses(prefix, last)) {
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
