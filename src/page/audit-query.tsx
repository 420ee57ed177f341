/**
 * Reads the audit log for the web UI. `bzzz ui` reads the logs of all hosts of its login or token
 * file. Any other server has only the log of its own host.
 * @module
 */
import { useMemo, useState } from 'preact/hooks';
import {
  type ClusterLogs,
  type HostRows,
  type MergedRow,
  type MissingLog,
  newestRows,
  parsePosition,
} from '../audit/cluster/rows.ts';
import { BzzzError } from '../base/errors.ts';
import { type Cluster, useCluster } from './cluster.tsx';
import { callLocal } from './local-server.tsx';
import type { Route } from './route.ts';
import { readsAllLogs } from './token.ts';
import { type Query, useQuery } from './use-query.tsx';

/**
 * The filters of `GET /v1/audit`, and these:
 * - `host`: the peer ID of the only log to read.
 * - `period`: a key of {@link PERIODS}.
 * - `from` and `to`: times in the local time zone, as a `datetime-local` field has them.
 * - `before`: a position in the merged log.
 */
export type AuditFilter = Route['query'];

export interface AuditEvents {
  /** Newest first. */
  readonly rows: readonly MergedRow[];
  /** The position of the next page. */
  readonly older: string | undefined;
  readonly logs: readonly ReadLog[];
  readonly missing: readonly MissingLog[];
}

interface ReadLog extends HostRows {
  /** When the rows were received. */
  readonly at: number;
}

const HOUR_MS = 3_600_000;

export const PERIODS: ReadonlyMap<string, { readonly text: string; readonly ms: number }> = new Map(
  [
    ['1h', { text: 'Last hour', ms: HOUR_MS }],
    ['24h', { text: 'Last 24 hours', ms: 24 * HOUR_MS }],
    ['7d', { text: 'Last 7 days', ms: 7 * 24 * HOUR_MS }],
    ['30d', { text: 'Last 30 days', ms: 30 * 24 * HOUR_MS }],
  ],
);

function timeOf(text: string): number {
  const ms = /^\d{4}-\d\d-\d\dT\d\d:\d\d$/.test(text) ? Date.parse(text) : Number.NaN;
  if (Number.isNaN(ms)) throw new BzzzError('BAD_REQUEST', `invalid date and time ${text}`);
  return ms;
}

/** @param now the daemon's time, because the browser's clock may differ from that of the log. */
function parametersOf({ period, from, to, ...others }: AuditFilter, now: string): AuditFilter {
  const starts = from ? [timeOf(from)] : [];
  if (period) {
    const ms = PERIODS.get(period)?.ms;
    if (ms === undefined) throw new BzzzError('BAD_REQUEST', `invalid period ${period}`);
    starts.push(Date.parse(now) - ms);
  }
  return {
    ...others,
    ...(starts.length > 0 && { since: new Date(Math.max(...starts)).toISOString() }),
    ...(to && { until: new Date(timeOf(to)).toISOString() }),
  };
}

async function readOwnLog(
  { connector, overview: { self, hosts } }: Cluster,
  { host, before, ...filter }: AuditFilter,
): Promise<ClusterLogs> {
  const isWanted = (peerId: string): boolean => host === undefined || peerId === host;
  const reason =
    'this page is connected to only one host; run `bzzz ui` with a login, or a token for each host';
  const missing = hosts.flatMap(({ peerId }) =>
    peerId !== self && isWanted(peerId) ? { peerId, name: peerId, reason } : [],
  );
  if (!isWanted(self)) return { logs: [], missing, failedHosts: 0 };
  const seq = parsePosition(before).get(self);
  const query = { ...filter, ...(seq !== undefined && { before: String(seq) }) };
  const page = await connector.call('GET /v1/audit', { query });
  return { logs: [{ ...page, host: self }], missing, failedHosts: 0 };
}

/**
 * Returns the newest `size` matching events. If a host stops responding, its last rows stay.
 * @param revision as for `useQuery`. It is ignored while a host fails, so that its log is retried.
 */
export function useAuditEvents(
  filter: AuditFilter,
  size: number,
  revision?: unknown,
): Query<AuditEvents> {
  const cluster = useCluster();
  const key = JSON.stringify(filter);
  const known = useMemo(() => new Map<string | null, ReadLog>(), [key]);
  const [isFailing, setFailing] = useState(false);
  const load = async (): Promise<AuditEvents> => {
    // The extra row shows whether there is another page.
    const parameters = { ...parametersOf(filter, cluster.overview.at), limit: String(size + 1) };
    const { missing, failedHosts, ...found } = await (readsAllLogs()
      ? callLocal<ClusterLogs>(`audit?${new URLSearchParams(parameters)}`)
      : readOwnLog(cluster, parameters));
    if (found.logs.length + missing.length === 0) {
      throw new BzzzError('NOT_FOUND', 'the selected host is not a member, so it has no log');
    }
    setFailing(failedHosts > 0);
    const fresh = found.logs.map((log) => ({ ...log, at: Date.now() }));
    const logs = [...fresh, ...missing.flatMap(({ peerId }) => known.get(peerId) ?? [])];
    for (const log of fresh) known.set(log.host, log);
    return { ...newestRows(logs, size, filter.before), logs, missing };
  };
  return useQuery(key, load, isFailing ? undefined : revision);
}
