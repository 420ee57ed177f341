/**
 * Merges the hosts' reports on the use of a key into one, which an operator reads before a step that
 * cannot be undone. Pure.
 * @module
 */
import { isExpired, keyIdIn, parsePermission } from '../access/permissions.ts';
import type { AccessList } from '../access/types.ts';
import { longestFirst, USE_LIMITS } from '../audit/key-use.ts';
import { isoTime } from '../base/iso-time.ts';
import type { KeyView, SessionResponse } from '../mpc/api/responses.ts';
import type { HostReport, HostUsage } from '../node/key-usage.ts';
import type { KeyUsageResponse } from '../schemas/key-usage-schemas.ts';
import { usageDetails } from './key-usage-details.ts';

export interface UsageSources {
  readonly key: KeyView;
  /** Undefined if the caller may not read audit logs. */
  readonly reports: readonly HostReport[] | undefined;
  readonly mayListTokens: boolean;
  /** Undefined if the cluster has no users. */
  readonly access?: { readonly list: AccessList; readonly mayList: boolean } | undefined;
  readonly sessions: readonly SessionResponse[];
  readonly nowMs: number;
  readonly nameOf: (peerId: string) => string;
}

const timeOrNull = (ms: number | null): string | null => (ms === null ? null : isoTime(ms));

/** Several hosts log each request, so their counts overlap. The highest one is a lower bound. */
function requestersOf(usages: readonly HostUsage[]): KeyUsageResponse['requesters'] {
  const all = usages.flatMap(({ requesters }) => requesters).sort((a, b) => b.lastMs - a.lastMs);
  return [...Map.groupBy(all, ({ peerId }) => peerId)].map(([peerId, uses]) => ({
    peerId,
    count: Math.max(...uses.map(({ count }) => count)),
    lastAt: isoTime(Math.max(...uses.map(({ lastMs }) => lastMs))),
    clients: [...new Set(uses.flatMap(({ clients }) => clients))].slice(0, USE_LIMITS.listed),
  }));
}

function pendingOf({ key, sessions, nowMs }: UsageSources): KeyUsageResponse['pending'] {
  return sessions
    .filter(({ keyId, kind }) => keyId === key.keyId && (kind === 'sign' || kind === 'decrypt'))
    .filter(({ endedAt, state }) => endedAt === undefined && state !== 'failed')
    .filter(({ expiresAt }) => Date.parse(expiresAt) > nowMs)
    .map(({ sessionId, initiator, requester = initiator }) => ({ sessionId, requester }));
}

function usersOf(
  list: AccessList,
  { keyId, owner }: KeyView,
  nowMs: number,
): KeyUsageResponse['users'] {
  const isThisKey = (name: string): boolean => keyIdIn(list, name) === keyId;
  return list.users.flatMap((user) => {
    const may = [
      ...user.may.filter((text) => {
        const permission = parsePermission(text, 'user');
        if (permission?.scope === 'keys') return permission.prefix === owner?.prefix;
        return permission !== undefined && 'key' in permission && isThisKey(permission.key);
      }),
      ...user.allow.flatMap(([key, rule]) => (isThisKey(key) ? `${key}=${rule}` : [])),
    ];
    return may.length === 0 || isExpired(user, nowMs) ? [] : { name: user.name, may };
  });
}

function uncheckedOf({
  reports,
  mayListTokens,
  access,
}: UsageSources): KeyUsageResponse['unchecked'] {
  const logs = { what: 'audit logs', reason: 'reading them needs the scope operate' } as const;
  const users = { what: 'users', reason: 'listing them needs the scope operate' } as const;
  const tokens = { what: 'API tokens', reason: "only the daemon's owner can list them" } as const;
  return [
    ...(reports === undefined ? [logs] : []),
    ...(mayListTokens ? [] : [tokens]),
    ...(access?.mayList === false ? [users] : []),
    ...(reports ?? []).flatMap((one) =>
      'problem' in one ? { what: 'host' as const, peerId: one.peerId, reason: one.problem } : [],
    ),
  ];
}

export function usageReport(sources: UsageSources): KeyUsageResponse {
  const { key, reports = [], mayListTokens, access, nowMs, nameOf } = sources;
  const usages = reports.flatMap((one) =>
    'usage' in one ? { ...one.usage, peerId: one.peerId } : [],
  );
  const credentials = longestFirst(usages.flatMap((usage) => usage.credentials));
  const createdMs = key.createdAt === null ? 0 : Date.parse(key.createdAt);
  const report = {
    key: key.name,
    keyId: key.keyId,
    requesters: requestersOf(usages),
    credentialCount: Math.max(credentials.length, ...usages.map((one) => one.credentialCount)),
    credentials: credentials
      .slice(0, USE_LIMITS.listed)
      .map(({ what, untilMs }) => ({ what, until: timeOrNull(untilMs) })),
    tokens: (mayListTokens ? usages : []).flatMap(({ peerId, tokens }) =>
      tokens.map(({ name, usedMs }) => ({ peerId, name, usedAt: timeOrNull(usedMs) })),
    ),
    ...(access?.mayList && { users: usersOf(access.list, key, nowMs) }),
    pending: pendingOf(sources),
    searched: usages.map(({ peerId, sinceMs }) => ({
      peerId,
      since: sinceMs > createdMs ? isoTime(sinceMs) : null,
    })),
    unchecked: uncheckedOf(sources),
  };
  return { ...report, details: usageDetails(key, report, nowMs, nameOf) };
}
