/**
 * Searches the audit logs of several hosts from a client. It reads each log backward, in rounds of
 * growing size, until it has the newest matching operations. Filters apply after the merge, because
 * a host that names another user would otherwise drop out of the row.
 * @module
 */
import { z } from 'zod';
import { loginCaller } from '../../access/types.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import { hasText } from '../filter.ts';
import { type AuditRow, auditRow } from '../row.ts';
import { type AuditQuery, MAX_PAGE_SIZE } from '../schemas.ts';
import {
  type ClusterOperation,
  groupReports,
  operationOf,
  type Report,
  reportOf,
} from './merge.ts';
import type { HostRows } from './rows.ts';

export interface HostLog {
  readonly host: string;
  /** Calls `GET /v1/audit`. */
  page(query: AuditQuery): Promise<unknown>;
}

/** A filter matches an operation if it matches what any host says about it. */
export interface ClusterQuery
  extends Pick<AuditQuery, 'since' | 'until' | 'key' | 'user' | 'contains'> {
  /** A caller, with or without its prefix. */
  readonly actor?: string | undefined;
  /** The peer ID of the serving host. */
  readonly via?: string | undefined;
  readonly action?: ClusterOperation['action'] | undefined;
  readonly outcome?: ClusterOperation['outcome'] | undefined;
  readonly limit: number;
}

export interface ClusterSearch {
  /** Oldest first. */
  readonly operations: readonly ClusterOperation[];
  /** Whether older operations may match too. */
  readonly more: boolean;
  /** The entries that hosts suppressed under their rate limits, in the part that was read. */
  readonly omitted: number;
  /** By host, the start of each log that lacks a part of the searched period. */
  readonly deletedBefore: ReadonlyMap<string, string>;
  /** The logs that could not be read to the end, by host. */
  readonly failures: ReadonlyMap<string, BzzzError>;
}

/** How far apart the entries of one operation are expected to be, including clock skew. */
const SPREAD_MS = 15 * 60_000;
/** Bounds the memory for a host that invents rows without end. It is a log's default capacity. */
const LOG_BYTES = 256 * 1_048_576;

const pageSchema = z.object({
  rows: z.array(z.object({ ...auditRow.shape, time: z.iso.datetime() })).max(MAX_PAGE_SIZE),
  deletedBefore: z.iso.datetime().optional(),
});

/** @throws BAD_MESSAGE if the page is malformed or out of order; the host's error. */
export async function readPage(log: HostLog, query: AuditQuery): Promise<Omit<HostRows, 'host'>> {
  const { rows, deletedBefore } = pageSchema.safeParse(await log.page(query)).data ?? {};
  if (!rows?.every(({ seq }, i) => seq < (rows[i + 1]?.seq ?? query.before ?? Infinity)))
    throw new BzzzError('BAD_MESSAGE', 'the host sent invalid audit log entries');
  return { rows, deletedBefore };
}

/** A backward cursor over one log. */
class Cursor {
  readonly log: HostLog;
  /** Older entries may be unread. It is -Infinity at the end, and after a failure. */
  horizonMs = Number.POSITIVE_INFINITY;
  error: BzzzError | undefined;
  deletedBefore: string | undefined;
  #before: number | undefined;
  #bytes = 0;

  constructor(log: HostLog) {
    this.log = log;
  }

  async read(pages: number, query: AuditQuery, onRow: (row: AuditRow) => void): Promise<void> {
    try {
      for (let i = 0; i < pages && this.horizonMs > -Infinity; i++) {
        for (const row of await this.#page(query)) onRow(row);
      }
    } catch (thrown) {
      this.error = toBzzzError(thrown);
      this.horizonMs = -Infinity;
    }
  }

  async #page(query: AuditQuery): Promise<readonly AuditRow[]> {
    const page = { ...query, before: this.#before, limit: MAX_PAGE_SIZE };
    const { rows, deletedBefore } = await readPage(this.log, page);
    this.#bytes += JSON.stringify(rows).length;
    if (this.#bytes > LOG_BYTES)
      throw new BzzzError(
        'TOO_LARGE',
        'too many entries; narrow the search with --key, --since or --until',
      );
    this.#before = rows[0]?.seq;
    this.deletedBefore = deletedBefore;
    // The median ignores a few rows that were written with a wrong clock.
    const middle = rows.length < MAX_PAGE_SIZE ? undefined : rows[rows.length >> 1];
    this.horizonMs = middle === undefined ? -Infinity : Date.parse(middle.time);
    return rows;
  }
}

/** @param withText the reports whose rows have the text `contains`. */
function matcher(
  query: ClusterQuery,
  withText: ReadonlySet<Report>,
): (reports: readonly Report[]) => boolean {
  const { since, until, user, actor, via, action, outcome, contains } = query;
  const [from, to] = [since ? Date.parse(since) : -Infinity, until ? Date.parse(until) : Infinity];
  const conditions: readonly ((report: Report) => boolean)[] = [
    ({ timeMs }) => timeMs >= from && timeMs < to,
    ({ caller }) => user === undefined || caller === loginCaller(user),
    ({ caller }) => actor === undefined || caller === actor || caller?.split(' ')[1] === actor,
    (report) => via === undefined || report.via === via,
    (report) =>
      action === undefined ||
      report.action.startsWith('key.decrypt') === (action === 'key.decrypt'),
    (report) => contains === undefined || withText.has(report),
  ];
  return (reports) =>
    conditions.every((condition) => reports.some(condition)) &&
    (outcome === undefined || operationOf(reports).outcome === outcome);
}

export async function searchCluster(
  logs: readonly HostLog[],
  query: ClusterQuery,
): Promise<ClusterSearch> {
  const { since, until, key, contains, limit } = query;
  const hostQuery = {
    action: 'key',
    key,
    since: since && isoTime(Date.parse(since) - SPREAD_MS),
    until: until && isoTime(Date.parse(until) + SPREAD_MS),
  };
  const cursors = logs.map((log) => new Cursor(log));
  const reports: Report[] = [];
  const withText = new Set<Report>();
  let omitted = 0;
  const add = (host: string, row: AuditRow): void => {
    const report = reportOf(host, row);
    if (report === undefined) return;
    reports.push(report);
    if (contains !== undefined && hasText(row, contains)) withText.add(report);
    if (typeof row.details?.omitted === 'number') omitted += Math.max(0, row.details.omitted);
  };
  for (let pages = 1; ; pages *= 4) {
    await Promise.all(
      cursors.map((one) => one.read(pages, hostQuery, (row) => add(one.log.host, row))),
    );
    const found = groupReports(reports).filter(matcher(query, withText));
    const newest = found.slice(-limit);
    const horizonMs = Math.max(...cursors.map((one) => one.horizonMs));
    const isComplete = newest.every((some) =>
      some.every(({ timeMs }) => timeMs > horizonMs + SPREAD_MS),
    );
    if (horizonMs > -Infinity && (found.length < limit || !isComplete)) continue;
    // The hosts were asked for a longer period. Without `since`, a full result starts at its first row.
    const oldestMs = found.length < limit ? undefined : newest[0]?.[0]?.timeMs;
    const startMs = since ? Date.parse(since) : (oldestMs ?? 0);
    const deleted = cursors.flatMap(({ log, deletedBefore: time }) =>
      time !== undefined && startMs <= Date.parse(time) ? [[log.host, time] as const] : [],
    );
    return {
      operations: newest.map(operationOf),
      more: found.length > limit || horizonMs > -Infinity,
      omitted,
      deletedBefore: new Map(deleted),
      failures: new Map(cursors.flatMap(({ log, error }) => (error ? [[log.host, error]] : []))),
    };
  }
}
