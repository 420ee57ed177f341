/**
 * Searches this host's address index by pattern, one page at a time. The index is sorted by
 * project, task, agent, role and path, so a pattern with a literal prefix scans only that key
 * range.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { type Address, ANY, format, series } from '../address.ts';
import { parse, parseSeries } from '../parse.ts';
import { matchesPattern } from '../pattern.ts';
import type { Head } from './admission.ts';
import { rowKeys } from './rows.ts';
import type { VersionStore } from './store.ts';

export interface FindOptions {
  /** The `next` value of the previous page. */
  readonly after?: string;
  /** Whether to include deleted addresses. @default false */
  readonly removed?: boolean;
}

export interface FoundHeads {
  readonly heads: readonly Head[];
  /** The cursor for the next page, or undefined at the end. An empty page may still have one. */
  readonly next: string | undefined;
}

/** Maximum addresses per page. */
const PAGE = 1_000;
/** Maximum rows scanned per page, so that a page takes about a second at most. */
const READ = 25_000;
/** Rows scanned before yielding to the event loop. */
const ROWS_IN_TURN = 256;

/**
 * Parses a pattern or a single address.
 * @throws INVALID_ADDRESS, also if it selects a version other than the latest.
 */
export function parseWanted(text: string): Address {
  const address = parse(text);
  const { agent, role, project, task, path, temporal } = address;
  if (temporal.form === 'latest') return { agent, role, project, task, path };
  throw new BzzzError('INVALID_ADDRESS', `${format(address)} names a version`, {
    why: 'the newest version of every address is looked for',
    hint: `leave that part away: ${series(address)}`,
  });
}

/**
 * Returns one page of the latest versions of matching addresses.
 * @throws DISK_FAILED.
 */
export async function findHeads(
  store: Pick<VersionStore, 'head' | 'places'>,
  wanted: Address,
  nextTurn: () => Promise<void>,
  { after, removed = false }: FindOptions = {},
): Promise<FoundHeads> {
  const isAsked = (head: Head | undefined): head is Head =>
    head !== undefined && (removed || head.pin !== null);
  const prefix = prefixOf(wanted);
  const last = after === undefined ? undefined : rowKeys.place(parseSeries(after));
  if (prefix === rowKeys.place(wanted)) {
    return { heads: [await store.head(wanted)].filter(isAsked), next: undefined };
  }
  const heads: Head[] = [];
  let rows = 0;
  for await (const [key, read] of store.places(prefix, last)) {
    if (key === last) continue;
    const address = addressAt(key);
    const head = matchesPattern(wanted, address) ? read() : undefined;
    if (isAsked(head)) heads.push(head);
    rows++;
    if (heads.length === PAGE || rows === READ) return { heads, next: series(address) };
    if (rows % ROWS_IN_TURN === 0) await nextTurn();
  }
  return { heads, next: undefined };
}

/** The key prefix that all matches share. */
function prefixOf(wanted: Address): string {
  const star = (name: string): string => (name === ANY ? '*' : name);
  const { agent, role, project, task, path } = wanted;
  const names = { agent: star(agent), role: star(role), project: star(project), task: star(task) };
  const key = rowKeys.place({ ...names, path });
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
