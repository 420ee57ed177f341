/**
 * Joins the audit entries of several hosts into *operations*: one for each signature or decryption
 * that a client requested. Any host may lie, so a report never replaces another, and differing
 * values are all listed. Pure.
 * @module
 */
import { loginCaller, loginNameOf } from '../../access/types.ts';
import { isoTime } from '../../base/iso-time.ts';
import { loginOf } from '../labels.ts';
import { type AuditRow, CONTRIBUTED, type Outcome, REQUESTED, SERVED } from '../row.ts';

/** What one audit entry says about an operation. */
export interface Report {
  readonly host: string;
  readonly seq: number;
  readonly timeMs: number;
  readonly action: string;
  /** `unknown` if the entry only says that the host created a signature share. */
  readonly outcome: Outcome | 'unknown';
  readonly code: string | undefined;
  /** The host that served the client. */
  readonly via: string;
  /** Such as `login ada` or `token ci`. */
  readonly caller: string | undefined;
  readonly attribution: 'verified' | 'reported' | 'claimed';
  readonly approvedBy: readonly string[] | undefined;
  readonly key: string | undefined;
  readonly keyId: string | undefined;
  /** The message's hash, or a decryption's request ID. */
  readonly hash: string | undefined;
  readonly what: string | undefined;
  readonly cached: boolean;
  readonly operationId: string | undefined;
  readonly sessionId: string | undefined;
}

interface Caller {
  readonly caller: string;
  readonly attribution: Report['attribution'];
  /** The hosts that name this caller. */
  readonly hosts: readonly string[];
}

export interface ClusterOperation {
  readonly time: string;
  readonly action: 'key.sign' | 'key.decrypt';
  /** Null if the client was no user, or if the hosts disagree. */
  readonly user: string | null;
  readonly callers: readonly Caller[];
  readonly disputed: boolean;
  readonly approvedBy: readonly string[];
  /** The approvers whom some holder did not count, although it verified and served the request. */
  readonly disputedApprovers: readonly string[];
  readonly key: string | null;
  readonly what: string | null;
  readonly outcome: Report['outcome'];
  readonly cached: boolean;
  /** The completed sessions, or the decrypted inputs. A retry can add one. */
  readonly results: number;
  readonly via: readonly string[];
  readonly hosts: readonly { readonly host: string; readonly outcome: Report['outcome'] }[];
  readonly entries: readonly Report[];
}

/** The outcome of several reports is the first of these that any of them has. */
export const MERGED_OUTCOMES = ['ok', 'refused', 'failed', 'unknown'] as const;

const AGE_FILE = 'age file';
/** Entries without an operation ID, such as those of ACME, are paired within this time. */
const PAIRING_MS = 60_000;

const isDecryption = (action: string): boolean => action.startsWith('key.decrypt');

/** Returns undefined unless the row is about a signature or a decryption. */
export function reportOf(host: string, row: AuditRow): Report | undefined {
  const { seq, actor, action, key, details = {} } = row;
  const isRequest = REQUESTED.includes(action);
  if (!isRequest && !SERVED.includes(action) && action !== CONTRIBUTED) return undefined;
  const text = (name: string): string | undefined => details[name]?.toString();
  const login = loginOf(row);
  const ownClient = details.user === undefined || actor === 'mcp' ? actor : `user ${details.user}`;
  const client = isRequest ? ownClient : text('claimedClient');
  const unverified = isRequest || login !== undefined ? 'reported' : 'claimed';
  return {
    host,
    seq,
    timeMs: Date.parse(row.time),
    action,
    outcome: action === CONTRIBUTED ? 'unknown' : row.outcome,
    code: text('code'),
    via: isRequest || actor === 'self' ? host : actor,
    caller: login === undefined ? client : loginCaller(login),
    attribution: details.attribution === 'verified' ? 'verified' : unverified,
    approvedBy: typeof details.approvedBy === 'object' ? details.approvedBy : undefined,
    key,
    keyId: text('keyId'),
    hash: text('messageHash') ?? text('requestId'),
    what: describe(row),
    cached: details.cached === true,
    operationId: text('operationId'),
    sessionId: text('sessionId'),
  };
}

function describe({ action, details = {} }: AuditRow): string | undefined {
  const { what, label, form, path = 'm' } = details;
  if (isDecryption(action)) {
    if (label === undefined && action !== 'key.decrypt') return AGE_FILE;
    return label ? `ciphertext labeled "${label}"` : 'ciphertext';
  }
  const at = path === 'm' ? [] : [`path ${path}`];
  if (what !== undefined) return [what, ...at].join(', ');
  const fields = ['serial', 'number', 'names', 'principals', 'jti', 'sub', 'chain', 'nonce', 'to'];
  const values = fields.flatMap((name) => (name in details ? `${name} ${details[name]}` : []));
  return form === undefined ? undefined : [form, ...values, ...at].join(', ');
}

/** An age file is decrypted in batches, each with its own request ID. */
const subjectOf = ({ keyId, hash, what, action }: Report): string | undefined =>
  hash && `${keyId} ${isDecryption(action) && what === AGE_FILE ? '' : hash}`;

/** Groups reports that have no operation ID: by session, and otherwise by subject and time. */
function pairByTime(reports: readonly Report[]): readonly Report[][] {
  const groups: Report[][] = [];
  type Open = { reports: Report[]; slots: Set<string>; timeMs: number; hasSession: boolean };
  const [sessions, latest] = [new Map<string | undefined, Open>(), new Map<string, Open>()];
  for (const report of reports) {
    const { host, action, via, hash, sessionId, timeMs, cached } = report;
    const [subject, slot] = [`${via} ${report.keyId} ${hash}`, `${host} ${action}`];
    const mayPair = hash !== undefined && !cached;
    const last = mayPair ? latest.get(subject) : undefined;
    const fits =
      last !== undefined &&
      !last.slots.has(slot) &&
      !(last.hasSession && sessionId !== undefined) &&
      timeMs - last.timeMs < PAIRING_MS;
    let group = sessions.get(sessionId) ?? (fits ? last : undefined);
    if (group === undefined) {
      group = { reports: [], slots: new Set(), timeMs, hasSession: false };
      groups.push(group.reports);
      if (mayPair) latest.set(subject, group);
    }
    group.reports.push(report);
    group.slots.add(slot);
    if (sessionId === undefined) continue;
    group.hasSession = true;
    sessions.set(sessionId, group);
  }
  return groups;
}

/** Clients choose operation IDs, so a reused ID must not hide a different message. */
function splitBySubject(reports: readonly Report[]): readonly Report[][] {
  const first = reports.find(({ hash }) => hash !== undefined);
  const fallback = first && subjectOf(first);
  return [...Map.groupBy(reports, (one) => subjectOf(one) ?? fallback).values()];
}

/** Returns the reports of each operation, oldest first. */
export function groupReports(unsorted: readonly Report[]): readonly (readonly Report[])[] {
  const reports = unsorted.toSorted((a, b) => a.timeMs - b.timeMs);
  const ofSession = new Map<string | undefined, string>();
  for (const { sessionId, operationId } of reports) {
    if (sessionId !== undefined && operationId !== undefined) ofSession.set(sessionId, operationId);
  }
  const byId = Map.groupBy(reports, (one) => one.operationId ?? ofSession.get(one.sessionId));
  return [...byId]
    .flatMap(([id, some]) => (id === undefined ? pairByTime(some) : [some]))
    .flatMap(splitBySubject)
    .map((some) => ({ some, timeMs: timeOf(some) }))
    .sort((a, b) => a.timeMs - b.timeMs)
    .map(({ some }) => some);
}

/** The upper median of the hosts' last entries, so that one host cannot backdate an operation. */
function timeOf(reports: readonly Report[]): number {
  const times = [...new Map(reports.map(({ host, timeMs }) => [host, timeMs])).values()];
  return times.sort((a, b) => a - b)[times.length >> 1] ?? 0;
}

const distinct = (values: readonly (string | undefined)[]): readonly string[] =>
  [...new Set(values)].filter((value) => value !== undefined);

/** A serving host computes its own part of a decryption even if all other holders refuse. */
const isOwnPart = ({ action, host, via, outcome }: Report): boolean =>
  action === 'key.decrypted' && host === via && outcome === 'ok';

const outcomeOf = (reports: readonly Report[]): Report['outcome'] =>
  MERGED_OUTCOMES.find((outcome) =>
    reports.some((one) => one.outcome === outcome && !isOwnPart(one)),
  ) ?? 'unknown';

/** The serving host cannot vouch for itself, and no holder can outvote one that did not verify. */
function attributionOf(reports: readonly Report[]): Report['attribution'] {
  const holders = reports.filter(({ host, via }) => host !== via);
  const isVerified =
    // One host alone could have invented the operation.
    distinct(reports.map(({ host }) => host)).length > 1 &&
    holders.some(({ attribution }) => attribution === 'verified') &&
    !holders.some(({ attribution, outcome }) => attribution !== 'verified' && outcome === 'ok');
  if (isVerified) return 'verified';
  return reports.every(({ attribution }) => attribution === 'claimed') ? 'claimed' : 'reported';
}

/** @param reports one group from {@link groupReports}. */
export function operationOf(reports: readonly Report[]): ClusterOperation {
  const callers = [...Map.groupBy(reports, ({ caller }) => caller)].flatMap(([caller, some]) =>
    caller === undefined
      ? []
      : { caller, attribution: attributionOf(some), hosts: distinct(some.map(({ host }) => host)) },
  );
  const [first, other] = callers;
  const isUser = other === undefined && first?.attribution !== 'claimed';
  const all = (field: 'key' | 'what', some = reports): string | null =>
    distinct(some.map((one) => one[field])).join(' | ') || null;
  const results = reports.filter((one) => SERVED.includes(one.action) && one.outcome === 'ok');
  // A host's summary at the end of a session supersedes only its own record of its share.
  const summarized = new Set(
    reports.flatMap((one) => (one.what && one.action !== CONTRIBUTED ? one.host : [])),
  );
  const described = reports.filter(
    (one) => one.action !== CONTRIBUTED || !summarized.has(one.host),
  );
  const approvedBy = distinct(reports.flatMap((one) => one.approvedBy ?? []));
  const verified = results.filter(({ attribution }) => attribution === 'verified');
  return {
    time: isoTime(timeOf(reports)),
    action: reports.every(({ action }) => isDecryption(action)) ? 'key.decrypt' : 'key.sign',
    user: (isUser && loginNameOf(first?.caller)) || null,
    callers,
    disputed: other !== undefined,
    approvedBy,
    disputedApprovers: approvedBy.filter(
      (name) =>
        loginNameOf(name) &&
        [...Map.groupBy(verified, ({ host }) => host).values()].some(
          (own) => !own.some((one) => one.approvedBy?.includes(name)),
        ),
    ),
    key: all('key'),
    what: all('what', described),
    outcome: outcomeOf(reports),
    cached: results.length === 0 && reports.some(({ cached }) => cached),
    results: distinct(results.map(({ sessionId, hash }) => sessionId ?? hash)).length,
    via: distinct(reports.map(({ via }) => via)),
    hosts: [...Map.groupBy(reports, ({ host }) => host)].map(([host, some]) => ({
      host,
      outcome: outcomeOf(some),
    })),
    entries: reports,
  };
}
