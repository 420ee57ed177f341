/**
 * Opens the audit logs of all hosts of a login or token file, for `bzzz audit --cluster` and the web
 * UI, and names the members whose logs cannot be read.
 * @module
 */
import { z } from 'zod';
import { type ClusterLogs, type MissingLog, parsePosition } from '../../audit/cluster/rows.ts';
import { type HostLog, readPage } from '../../audit/cluster/search.ts';
import { auditQuery } from '../../audit/schemas.ts';
import { validate } from '../../base/api-input.ts';
import { field } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Named } from '../../roster/reference.ts';
import type { ControlClient } from './client.ts';

/** The default timeouts of a host's first response, of a page, and of a whole log. */
const TIMEOUT_MS = { first: 10_000, page: 60_000, log: 600_000 } as const;

const member = z.object({ peerId: field.peerId, name: z.string().max(256).catch('') });
const identity = z.object({
  host: field.peerId,
  members: z.array(member).max(LIMITS.rosterMembers),
});

/** A login knows each host's peer ID. With a token, the host names itself. */
async function identify(
  client: ControlClient,
  timeoutMs: number,
): Promise<z.output<typeof identity>> {
  const { data } = identity.safeParse(await client.invoke('GET /v1/whoami', { timeoutMs }));
  if (data !== undefined && data.host === (client.peerId ?? data.host)) return data;
  throw new BzzzError('BAD_MESSAGE', 'the host sent an invalid description of itself');
}

function logOf(client: ControlClient, host: string, timeoutMs: number | undefined): HostLog {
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
export async function openLogs(
  clients: readonly ControlClient[],
  timeoutMs?: number,
): Promise<{
  logs: HostLog[];
  members: readonly Named[];
  missing: MissingLog[];
  failedHosts: number;
}> {
  const unique = [...new Map(clients.map((one) => [one.peerId ?? one.name, one])).values()];
  const answers = await Promise.all(
    unique.map(async (client) => ({
      client,
      answer: await identify(client, timeoutMs ?? TIMEOUT_MS.first).catch(toBzzzError),
    })),
  );
  const [logs, missing]: [HostLog[], MissingLog[]] = [[], []];
  const members = new Map<string, Named>();
  for (const { client, answer } of answers) {
    const { name, peerId = null } = client;
    if (peerId !== null) members.set(peerId, { peerId, name });
    if (answer instanceof BzzzError) {
      missing.push({ peerId, name, reason: answer.message });
      continue;
    }
    // Two hosts that claim one peer ID are both read, so that neither can displace the other.
    logs.push(logOf(client, answer.host, timeoutMs));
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

/**
 * Reads one page of each log.
 * @param parameters those of `GET /v1/audit`, except that `before` is a position in the merged log.
 * `host` selects one log by its peer ID.
 * @throws BAD_REQUEST; the first host's error if no log can be read.
 */
export async function readLogs(
  clients: readonly ControlClient[],
  { host, before, ...filter }: Readonly<Record<string, string>>,
): Promise<ClusterLogs> {
  const [query, position] = [validate('query', auditQuery, filter), parsePosition(before)];
  const opened = await openLogs(clients);
  const isWanted = (peerId: string | null): boolean => host === undefined || peerId === host;
  const pages = await Promise.all(
    opened.logs
      .filter((log) => isWanted(log.host))
      .map(async (log) => ({
        host: log.host,
        page: await readPage(log, { ...query, before: position.get(log.host) }).catch(toBzzzError),
      })),
  );
  const logs = pages.flatMap(({ host, page }) =>
    page instanceof BzzzError ? [] : { host, ...page },
  );
  if (logs.length === 0 && pages[0] !== undefined) throw pages[0].page;
  const failures = pages.flatMap(({ host: peerId, page }) =>
    page instanceof BzzzError ? { peerId, name: peerId, reason: page.message } : [],
  );
  return {
    logs,
    missing: [...opened.missing.filter(({ peerId }) => isWanted(peerId)), ...failures],
    failedHosts: opened.failedHosts + failures.length,
  };
}
