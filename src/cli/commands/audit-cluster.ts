/**
 * `bzzz audit --cluster`, which reads the audit log of every host that the client can reach, and
 * prints one row for each signature or decryption.
 * @module
 */

import { z } from 'zod';
import { type ClusterOperation, MERGED_OUTCOMES } from '../../audit/cluster/merge.ts';
import { type ClusterQuery, type HostLog, searchCluster } from '../../audit/cluster/search.ts';
import { callerText } from '../../base/caller-text.ts';
import { field } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Named, resolveMember } from '../../roster/reference.ts';
import type { ControlClient } from '../terminal/client.ts';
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
/** The default timeouts of a host's first response, of a page, and of a whole log. */
const TIMEOUT_MS = { first: 10_000, page: 60_000, log: 600_000 } as const;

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

const member = z.object({ peerId: field.peerId, name: z.string().max(256).catch('') });
const identity = z.object({
  host: field.peerId,
  members: z.array(member).max(LIMITS.rosterMembers),
});

/** A host whose log is absent from the result, or incomplete. */
interface Missing {
  readonly peerId: string | null;
  readonly name: string;
  readonly reason: string;
}

/** A login knows each host's peer ID. With a token, the host names itself. */
async function identify(
  client: ControlClient,
  timeoutMs: number,
): Promise<z.output<typeof identity>> {
  const { data } = identity.safeParse(await client.invoke('GET /v1/whoami', { timeoutMs }));
  if (data !== undefined && data.host === (client.peerId ?? data.host)) return data;
  throw new BzzzError('BAD_MESSAGE', 'the host sent an invalid description of itself');
}

function logOf({ timeoutMs }: Context, client: ControlClient, host: string): HostLog {
  let leftMs = Math.max(timeoutMs ?? 0, TIMEOUT_MS.log);
  return {
    host,
    async page(query) {
      if (leftMs < 0) throw new BzzzError('TIMEOUT', 'timed out while reading the audit log');
      const started = performance.now();
      const page = await client.invoke('GET /v1/audit', {
        query,
        timeoutMs: timeoutMs ?? TIMEOUT_MS.page,
      });
      leftMs -= performance.now() - started;
      return page;
    },
  };
}

/** @throws the first host's error if none responds. */
async function openLogs(context: Context): Promise<{
  logs: HostLog[];
  members: readonly Named[];
  missing: Missing[];
  failedHosts: number;
}> {
  const clients = await context.asUser().clients({ waitForStart: true });
  const unique = [...new Map(clients.map((one) => [one.peerId ?? one.name, one])).values()];
  const answers = await Promise.all(
    unique.map(async (client) => ({
      client,
      answer: await identify(client, context.timeoutMs ?? TIMEOUT_MS.first).catch(toBzzzError),
    })),
  );
  const [logs, missing]: [HostLog[], Missing[]] = [[], []];
  const members = new Map<string, Named>();
  for (const { client, answer } of answers) {
    const { name, peerId = null } = client;
    if (peerId !== null) members.set(peerId, { peerId, name });
    if (answer instanceof BzzzError) {
      missing.push({ peerId, name, reason: answer.message });
      continue;
    }
    // Two hosts that claim one peer ID are both read, so that neither can displace the other.
    logs.push(logOf(context, client, answer.host));
    for (const one of answer.members) members.set(one.peerId, members.get(one.peerId) ?? one);
  }
  if (logs.length === 0) throw answers[0]?.answer;
  const known = new Set([...logs.map(({ host }) => host), ...missing.map(({ peerId }) => peerId)]);
  // A token does not name its host, so a failed one explains the members that remain.
  const unnamed = missing.filter(({ peerId }) => peerId === null);
  const reason =
    unnamed.map((one) => `${one.name}: ${one.reason}`).join('; ') ||
    'this client is not connected to it; use `bzzz login`, or a token for each host';
  const others = [...members.values()].filter(({ peerId }) => !known.has(peerId));
  return {
    logs,
    members: [...members.values()],
    // Excludes the other members, because one without a listener can never be read.
    failedHosts: missing.length,
    missing: [
      ...missing.filter(({ peerId }) => peerId !== null || others.length === 0),
      ...others.map(({ peerId, name }) => ({ peerId, name: name || peerId, reason })),
    ],
  };
}

export async function listCluster(context: Context, options: AuditOptions): Promise<number> {
  const query = queryOf(options);
  const { logs, members, missing, failedHosts } = await openLogs(context);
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
