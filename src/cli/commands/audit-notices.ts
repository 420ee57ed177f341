/**
 * Notices that `bzzz audit` prints after its results. They say that older rows were omitted, or
 * that a filter matches nothing and may be misspelled.
 * @module
 */
import { usersOf } from '../../audit/labels.ts';
import type { AuditPage } from '../../audit/schemas.ts';
import { quoted } from '../../base/escape.ts';
import { nearest } from '../../config/nearest.ts';
import { matchesMember } from '../../roster/reference.ts';
import type { RosterResponse } from '../../schemas/schemas.ts';
import type { ControlClient } from '../terminal/client.ts';

/** The number of rows returned without `--limit`. */
export const DEFAULT_LIMIT = 50;
const MAX_LIMIT = 1_000;

interface Filters {
  readonly actor?: string;
  readonly user?: string;
  readonly action?: string;
  readonly key?: string;
  readonly peer?: string;
  readonly limit?: string;
  readonly after?: string;
}

export interface AuditOptions extends Filters {
  readonly since?: string;
  readonly until?: string;
  readonly address?: string;
  readonly outcome?: string;
  readonly contains?: string;
  readonly follow?: boolean;
  readonly cluster?: boolean;
}

type Query = Readonly<Record<string, string | number | undefined>>;

/**
 * Returns the notices for a page of results.
 * @param query the query that produced the page.
 */
export async function auditNotices(
  client: ControlClient,
  query: Filters & Query,
  { rows }: AuditPage,
): Promise<readonly string[]> {
  const page = (params: Query): Promise<AuditPage> =>
    client.invoke('GET /v1/audit', { query: params });
  const [first] = rows;
  if (first === undefined) {
    const newest = await page({ limit: MAX_LIMIT });
    const { members } = await client.invoke('GET /v1/roster');
    // Ask the daemon whether any row matches `--key`, because only the daemon can tell which rows
    // belong to a key.
    const { key, ...others } = query;
    const isUsed = key !== undefined && (await page({ key, limit: 1 })).rows.length > 0;
    return unmatchedFilters(isUsed ? others : query, newest.rows, members);
  }
  if (query.after !== undefined || rows.length < Number(query.limit ?? DEFAULT_LIMIT)) return [];
  // The page is full, so check for older rows. A query can be bounded only by time, and several
  // rows may have the first row's timestamp. Count those, then ask for one more row up to that
  // timestamp.
  const equal = rows.filter(({ time }) => time === first.time).length;
  const until = new Date(Date.parse(first.time) + 1).toISOString();
  const before = await page({ ...query, until, limit: Math.min(MAX_LIMIT, equal + 1) });
  return before.rows.length > equal
    ? [`showing the newest ${rows.length} matching entries; use --limit N to show up to 1000`]
    : [];
}

/** An empty table could pass for proof that a user did nothing, so this is printed in a pipe too. */
export const noUserEntries = (user: string): string =>
  `no matching entries for user ${quoted(user)}; check the name with \`bzzz user ls\``;

export const deletedEntries = (before: string, host?: string): string =>
  `the result may be incomplete: the entries${host ? ` of ${host}` : ''} before ${before} were dropped or archived`;

/** Values of `--actor` that do not name a cluster member. */
const ACTORS: readonly string[] = ['owner', 'group', 'mcp', 'self'];

/** Reports each filter value that matches no row and no member, and suggests the closest match. */
function unmatchedFilters(
  { actor, user, action, key, peer }: Filters,
  rows: AuditPage['rows'],
  members: RosterResponse['members'],
): readonly string[] {
  const actions = [...new Set(rows.map((row) => row.action))];
  const keys = [...new Set(rows.flatMap((row) => row.key ?? []))];
  const names = members.flatMap(({ name }) => name ?? []);
  const users = [...new Set(rows.flatMap(usersOf))];
  const isActor = (who: string): boolean =>
    matchesMember(members, who) ||
    users.includes(who) ||
    rows.some((row) => row.actor === who || row.peer === who);
  const out: string[] = [];
  const report = (option: string, word: string, near: string | undefined): void => {
    const meant = near === undefined ? '' : `; did you mean ${near}?`;
    out.push(`no entries match ${option} ${word}${meant}`);
  };
  if (key !== undefined) report('--key', key, nearest(key, keys));
  if (action !== undefined && !actions.some((name) => `${name}.`.startsWith(dotted(action)))) {
    report('--action', action, nearestAction(action, actions));
  }
  if (actor !== undefined && !ACTORS.includes(actor) && !isActor(actor)) {
    report('--actor', actor, nearest(actor, [...ACTORS, ...names, ...users]));
  }
  if (user !== undefined && !users.includes(user)) report('--user', user, nearest(user, users));
  if (peer !== undefined && !isActor(peer)) report('--peer', peer, nearest(peer, names));
  return out;
}

const dotted = (action: string): string => (action.endsWith('.') ? action : `${action}.`);

/** Also matches an action without its prefix, such as `signed` for `key.signed`. */
const nearestAction = (word: string, actions: readonly string[]): string | undefined =>
  nearest(word, actions) ??
  actions.find((name) => nearest(word, [name.slice(name.indexOf('.') + 1)]) !== undefined);
