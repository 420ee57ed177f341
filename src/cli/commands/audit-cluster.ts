/**
 * `bzzz audit --cluster`, which reads the audit log of every host that the client can reach, and
 * prints one row for each signature or decryption.
 * @module
 */

import { type ClusterOperation, MERGED_OUTCOMES } from '../../audit/cluster/merge.ts';
import { type ClusterQuery, searchCluster } from '../../audit/cluster/search.ts';
import { callerText } from '../../base/caller-text.ts';
import { field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { resolveMember } from '../../roster/reference.ts';
import { openLogs } from '../terminal/audit-logs.ts';
import type { Context } from '../terminal/context.ts';
import { type NameLookup, nameLookup } from '../terminal/host-names.ts';
import { parseInteger, parseOptionalTime } from '../terminal/input.ts';
import { visible } from '../terminal/text.ts';
import { exitCodeFor } from './audit-hosts.ts';
import {
  type AuditOptions,
  DEFAULT_LIMIT,
  deletedEntries,
  noUserEntries,
} from './audit-notices.ts';

const MAX_LIMIT = 100_000;

const ACTIONS: ReadonlyMap<string, ClusterQuery['action']> = new Map([
  ['key', undefined],
  ['key.', undefined],
  ['key.sign', 'key.sign'],
  ['key.signed', 'key.sign'],
  ['key.decrypt', 'key.decrypt'],
  ['key.decrypted', 'key.decrypt'],
] as const);

/** @throws BAD_USAGE. */
function queryOf(options: AuditOptions): ClusterQuery {
  const { action = 'key', actor, user, key, contains } = options;
  const other = (['follow', 'after', 'address'] as const).find((name) => name in options);
  if (other !== undefined) {
    throw new BzzzError('BAD_USAGE', `--${other} cannot be used with --cluster`, {
      why: '--cluster lists the past signatures and decryptions of all hosts',
      hint: 'omit --cluster to search all entries',
    });
  }
  const invalid = (name: keyof AuditOptions, expected: string): BzzzError =>
    new BzzzError('BAD_USAGE', `invalid --${name} ${quoted(String(options[name]))} for --cluster`, {
      hint: `specify ${expected}`,
    });
  if (!ACTIONS.has(action)) throw invalid('action', 'key.sign or key.decrypt');
  const outcome = MERGED_OUTCOMES.find((one) => one === options.outcome);
  if (outcome !== options.outcome) throw invalid('outcome', 'ok, refused, failed or unknown');
  const limit = parseInteger('--limit', options.limit ?? `${DEFAULT_LIMIT}`);
  if (limit < 1 || limit > MAX_LIMIT) throw invalid('limit', `a number from 1 to ${MAX_LIMIT}`);
  const since = parseOptionalTime('--since', options.since);
  const until = parseOptionalTime('--until', options.until);
  return {
    since,
    until,
    key,
    contains,
    actor,
    outcome,
    limit,
    user: user?.toLowerCase(),
    action: ACTIONS.get(action),
  };
}

export async function listCluster(context: Context, options: AuditOptions): Promise<number> {
  const query = queryOf(options);
  const clients = await context.asUser().clients({ waitForStart: true });
  const { logs, members, missing, failedHosts } = await openLogs(clients, context.timeoutMs);
  const { peer } = options;
  const via = peer && (field.peerId.safeParse(peer).data ?? resolveMember(members, peer));
  const { failures, deletedBefore, ...found } = await searchCluster(logs, { ...query, via });
  context.signal.throwIfAborted();
  const { operations, more, omitted } = found;
  const read = logs.filter(({ host }) => !failures.has(host));
  if (read.length === 0 && operations.length === 0) throw [...failures.values()][0];
  const nameOf = nameLookup(members, context.full);
  for (const [peerId, { message }] of failures)
    missing.push({ peerId, name: nameOf(peerId), reason: message });
  const hosts = read.map(({ host }) => ({
    peerId: host,
    name: nameOf(host),
    deletedBefore: deletedBefore.get(host),
  }));
  context.result({ ...found, hosts, missing }, () =>
    operationsText(operations, nameOf, context.full),
  );
  context.warn([
    ...missing.map(({ name, reason }) =>
      visible(`cannot read the audit log of ${name}: ${reason}`),
    ),
    ...[...deletedBefore].map(([host, time]) => visible(deletedEntries(time, nameOf(host)))),
    ...(operations.some(({ disputed }) => disputed)
      ? ['the hosts disagree about who requested the operations that are marked DISPUTED']
      : []),
    ...(omitted > 0
      ? [`rate limits kept ${omitted} refused, failed or cached requests out of the logs`]
      : []),
  ]);
  if (more) context.inform(`showing the newest ${operations.length}; use --limit N to show more`);
  if (operations.length === 0) {
    const isHost = members.some(({ name }) => name === query.actor);
    const advice = isHost ? '; use --peer to select a host' : '';
    if (query.user) context.warn([noUserEntries(query.user)]);
    else context.inform(`no signatures or decryptions match${advice}`);
  }
  return exitCodeFor(failedHosts + failures.size);
}

const HEAD = ['TIME', 'WHO', 'KEY', 'OUTCOME', 'VIA', 'ATTESTED BY', 'WHAT'];
/** A longer cell overflows its column instead of widening every row. */
const CELL_WIDTH = 64;

/** Cells are never cut to the terminal's width, because that could hide a disagreement. */
export function operationsText(
  operations: readonly ClusterOperation[],
  nameOf: NameLookup,
  isFull: boolean,
): string {
  const names = (hosts: readonly string[]): string => hosts.map(nameOf).join(', ');
  const rows = operations.map((one) => {
    const { disputed, outcome, approvedBy, results, entries } = one;
    const who = one.callers.map(({ caller, attribution, hosts }) => {
      if (disputed) return `${callerText(caller)} (${attribution} by ${names(hosts)})`;
      return callerText(caller, attribution);
    });
    const hosts = one.hosts.map(
      (its) => nameOf(its.host) + (its.outcome === outcome ? '' : ` (${its.outcome})`),
    );
    const hash = entries.find((entry) => entry.hash !== undefined)?.hash;
    const code = outcome === 'ok' ? undefined : entries.findLast((entry) => entry.code)?.code;
    const approvers = approvedBy.map(
      (name) => callerText(name) + (one.disputedApprovers.includes(name) ? ' (DISPUTED)' : ''),
    );
    const what = [
      one.what,
      hash && (isFull || one.what === null) && `hash ${hash}`,
      results > 1 && `${results} results`,
      approvedBy.length > 0 && `approved by ${approvers.join(', ')}`,
      code,
    ];
    return [
      one.time,
      (disputed ? 'DISPUTED: ' : '') + (who.join(' or ') || 'unknown'),
      one.key ?? '',
      one.cached ? `${outcome} (cached)` : outcome,
      names(one.via),
      hosts.sort().join(', '),
      what.filter(Boolean).join('; '),
    ].map(visible);
  });
  const widths = HEAD.map((name, i) =>
    rows.reduce(
      (most, { [i]: cell = '' }) => (cell.length > CELL_WIDTH ? most : Math.max(most, cell.length)),
      name.length,
    ),
  );
  const line = (row: readonly string[]): string =>
    row
      .map((cell, i) => cell.padEnd(widths[i] ?? 0))
      .join('  ')
      .trimEnd();
  return [HEAD, ...rows].map((row) => `${line(row)}\n`).join('');
}
