/**
 * Merges the audit logs of several hosts into one list, and pages through it. Each host numbers its
 * own rows, so a position in the list is one row number for each host. Pure; this file also runs in
 * browsers.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { AuditRow } from '../row.ts';

export interface HostRows {
  readonly host: string;
  /** Oldest first. */
  readonly rows: readonly AuditRow[];
  readonly deletedBefore?: string | undefined;
}

export type MergedRow = AuditRow & { readonly host: string };

/** A host whose log is absent from a result, or incomplete. */
export interface MissingLog {
  readonly peerId: string | null;
  readonly name: string;
  readonly reason: string;
}

/** One page of each log that a client could read. */
export interface ClusterLogs {
  readonly logs: readonly HostRows[];
  readonly missing: readonly MissingLog[];
  /** How many of the missing hosts were asked. The client has no way to ask the others. */
  readonly failedHosts: number;
}

/** Merges the hosts' rows by time, and labels each with its host. */
export const mergeRows = (logs: readonly HostRows[]): readonly MergedRow[] =>
  logs
    .flatMap(({ host, rows }) => rows.map((row) => ({ ...row, host })))
    .sort((a, b) => Date.parse(a.time) - Date.parse(b.time));

/**
 * Parses a position of the form `HOST:ROW,...`. The page has the rows before these.
 * @throws BAD_REQUEST.
 */
export function parsePosition(text = ''): ReadonlyMap<string, number> {
  const parts = text === '' ? [] : text.split(',');
  return new Map(
    parts.map((part) => {
      const [, host, seq] = /^(\w+):(\d{1,15})$/.exec(part) ?? [];
      if (host === undefined) throw new BzzzError('BAD_REQUEST', 'invalid page of the audit log');
      return [host, Number(seq)];
    }),
  );
}

/**
 * Returns the newest `size` rows, newest first, and the position of the next page if there is one.
 * @param logs each host's newest `size + 1` rows before `position`.
 */
export function newestRows(
  logs: readonly HostRows[],
  size: number,
  position?: string,
): { readonly rows: readonly MergedRow[]; readonly older: string | undefined } {
  const all = mergeRows(logs);
  const shares = Map.groupBy(all.slice(-size), ({ host }) => host);
  // A host's clock may have been set back, so take its share by row number, which leaves no gaps.
  const taken = logs.map(({ host, rows }) => ({
    host,
    rows: rows.slice(rows.length - (shares.get(host)?.length ?? 0)),
  }));
  const next = new Map(parsePosition(position));
  for (const { host, rows } of taken) if (rows[0]) next.set(host, rows[0].seq);
  return {
    rows: mergeRows(taken).toReversed(),
    older: all.length > size ? [...next].map((entry) => entry.join(':')).join() : undefined,
  };
}
