/**
 * Summarizes what one host's audit log says about the use of a key: who requested signatures or
 * decryptions, and which of the signed certificates and tokens have not expired.
 * @module
 */
import { loginCaller } from '../access/types.ts';
import type { PeerId } from '../base/brands.ts';
import { loginOf } from './labels.ts';
import type { AuditReader } from './reader.ts';
import { type AuditRow, CONTRIBUTED, type Detail, REQUESTED, SERVED } from './row.ts';

export const USE_LIMITS = {
  /** Only this many of the key's newest rows are read. */
  rows: 20_000,
  /** The clients listed for each requester, and the credentials listed in all. */
  listed: 10,
} as const;

interface RequesterUse {
  readonly peerId: PeerId;
  readonly count: number;
  readonly lastMs: number;
  /** The most recent first. Of other hosts' clients, it lists only the users. */
  readonly clients: readonly string[];
}

export interface Credential {
  readonly messageHash: string;
  /** Its type, serial number or ID, and subject. */
  readonly what: string;
  /** Null if the credential never expires. */
  readonly untilMs: number | null;
}

export interface KeyUse {
  /** The time from which the log was searched. */
  readonly sinceMs: number;
  readonly requesters: readonly RequesterUse[];
  readonly credentialCount: number;
  /** The unexpired credentials that last longest. */
  readonly credentials: readonly Credential[];
}

/** Removes duplicates, and puts the credentials that last longest first. */
export const longestFirst = (credentials: readonly Credential[]): readonly Credential[] =>
  [...new Map(credentials.map((one) => [one.messageHash, one])).values()].sort(
    (a, b) => (b.untilMs ?? Number.MAX_VALUE) - (a.untilMs ?? Number.MAX_VALUE),
  );

/** Returns undefined unless the details describe a certificate or a JSON Web Token. */
function describeCredential(details: Readonly<Record<string, Detail>>): string | undefined {
  const { form, kind, serial, jti, names, subject, principals, sub, claims, parts } = details;
  const text = (type: string, id: Detail | undefined, owner: Detail | undefined): string =>
    [type, id, owner && `for ${owner}`].filter(Boolean).join(' ').slice(0, 200).toWellFormed();
  if (form === 'ssh-cert') return text('SSH certificate', serial, principals);
  if (form === 'x509' && kind === 'certificate') {
    return text('X.509 certificate', serial, names ?? subject);
  }
  // The list of claims may be in a later row.
  return form === 'jws' && (claims ?? parts) !== undefined ? text('token', jti, sub) : undefined;
}

function credentialOf({ action, details = {} }: AuditRow): readonly Credential[] {
  const { messageHash, until, part = 1 } = details;
  const what = action === CONTRIBUTED && part === 1 ? describeCredential(details) : undefined;
  if (what === undefined) return [];
  const untilMs = typeof until === 'string' ? Date.parse(until) : null;
  return [{ messageHash: String(messageHash), what, untilMs }];
}

const timeOf = ({ time }: AuditRow): number => Math.max(0, Date.parse(time));

function requestersOf(rows: readonly AuditRow[], self: PeerId): readonly RequesterUse[] {
  const use = (peerId: PeerId, some: readonly AuditRow[], clients: readonly string[]) => ({
    peerId,
    count: some.length,
    lastMs: some.reduce((last, row) => Math.max(last, timeOf(row)), 0),
    clients: [...new Set(clients)].slice(0, USE_LIMITS.listed),
  });
  const own = rows.filter(({ action }) => REQUESTED.includes(action));
  const served = rows.filter(({ action, actor }) => SERVED.includes(action) && actor !== 'self');
  const others = Map.groupBy(served, ({ actor }) => actor as PeerId);
  others.delete(self);
  const clients = own.map(({ actor, details }) => (details?.user ? `user ${details.user}` : actor));
  return [
    ...(own.length === 0 ? [] : [use(self, own, clients.reverse())]),
    ...[...others].map(([peerId, some]) =>
      use(
        peerId,
        some,
        some
          .flatMap((row) => loginOf(row) ?? [])
          .map(loginCaller)
          .reverse(),
      ),
    ),
  ];
}

/** May take seconds on a long log. */
export async function readKeyUse(
  reader: Pick<AuditReader, 'page'>,
  keyId: string,
  self: PeerId,
  nowMs: number,
): Promise<KeyUse> {
  const limit = USE_LIMITS.rows;
  const { rows } = await reader.page({ key: keyId, action: 'key', outcome: 'ok', limit });
  const [oldest] = rows.length < limit ? (await reader.page({ after: 0, limit: 1 })).rows : rows;
  const credentials = longestFirst(
    rows.flatMap(credentialOf).filter(({ untilMs }) => untilMs === null || untilMs > nowMs),
  );
  return {
    sinceMs: oldest === undefined ? nowMs : timeOf(oldest),
    requesters: requestersOf(rows, self),
    credentialCount: credentials.length,
    credentials: credentials.slice(0, USE_LIMITS.listed),
  };
}
