/**
 * Maps node events, as shown by `bzzz events`, to audit events. The tables here define which node
 * events are audited, and which of their fields are recorded.
 *
 * Every new event belongs in `AUDITED` or `NOT_AUDITED`. List a new audit action in
 * src/cli/terminal/help-audit-actions.ts, and explain it in labels.ts if its name is not clear.
 * @module
 */
import type { Attribution as UserAttribution } from '../mpc/policy/guard.ts';
import type { AuditEvent, Detail, Outcome } from './row.ts';

type Data = Readonly<Record<string, unknown>>;

/** The user behind a request. The detail `user` is taken: it names a Unix user. */
export interface Attribution extends Partial<UserAttribution> {
  /** The same in all entries of one client request, on every host. */
  readonly operationId?: string | undefined;
}

/** These details come first, because an oversized row loses its last ones. */
export const ATTRIBUTION_DETAILS = ['login', 'attribution', 'operationId', 'approvedBy'] as const;

/**
 * What the audit log records about a session (one run of a threshold protocol). It never includes
 * the message or a share.
 */
export interface SessionMetadata extends Attribution {
  /** The audit action for this kind of session, such as `key.signed`. */
  readonly action: string;
  readonly requester: string;
  /** Set if the session ran without this host. */
  readonly isObserved?: true;
  /** The key's name, if this host knows it. */
  readonly key?: string | undefined;
  readonly keyId?: string | undefined;
  readonly purpose?: string | undefined;
  readonly messageHash?: string | undefined;
  /** The hash of an ECDSA request, and the derivation path. */
  readonly hash?: string;
  readonly path?: string;
  readonly meta?: string | undefined;
  /** The number of requests in a signing session that has several. Each has entries of its own. */
  readonly items?: number;
  /** The client that asked, according to the requester or to the host that relayed the request. */
  readonly claimedClient?: string;
  readonly relayedBy?: string;
}

/** The details that name the client of a session. */
export const CLIENT_DETAILS = ['claimedClient', 'relayedBy'] as const;

/** How one kind of node event maps to an audit event. */
interface Mapping {
  /** @default the kind of the event */
  readonly action?: string;
  /** The event field that holds the host that caused the event. By default it is this host. */
  readonly actor?: string;
  /** @default ok */
  readonly outcome?: Outcome;
  /** The event fields to copy into `details`, if present. */
  readonly details?: readonly string[];
  /** The event field that holds the peer concerned. */
  readonly peer?: string;
  /** The event field that holds the key's name. */
  readonly key?: string;
}

const keyMapping = (...details: readonly string[]): Mapping => ({
  key: 'name',
  details: ['keyId', 'epoch', ...details],
});

const decryptionMapping = (...details: readonly string[]): Mapping => ({
  ...keyMapping(...ATTRIBUTION_DETAILS, 'requestId', 'count', 'label', 'claimedClient', ...details),
  action: 'key.decrypted',
  actor: 'requester',
});

/** The audited node events. Sessions and protocol violations are handled separately. */
const AUDITED: Readonly<Record<string, Mapping>> = {
  'author.forked': { outcome: 'failed', peer: 'peerId', details: ['address', 'versions'] },
  'backend.switched': { details: ['component', 'command', 'from', 'to', 'percent', 'by'] },
  'config.refused': { outcome: 'refused', details: ['code', 'message'] },
  'config.reloaded': { details: ['applied', 'needRestart'] },
  'disk.older': { outcome: 'failed', peer: 'peerId' },
  dead_letter: { outcome: 'refused', details: ['name', 'attempts'] },
  'identity.copied': { outcome: 'failed', peer: 'peerId' },
  'join.refused': { outcome: 'refused', details: ['code', 'message'] },
  'key.brought': { key: 'name' },
  'key.change': keyMapping('state', 'answer', 'sessionId', 'reason'),
  'key.conflict': { ...keyMapping('configHash', 'peerHash'), outcome: 'refused', peer: 'from' },
  'key.created': { ...keyMapping('sessionId', 'imported', 'owner'), actor: 'requester' },
  'key.decrypted': decryptionMapping(),
  'key.decrypt-refused': { ...decryptionMapping('code', 'rule', 'message'), outcome: 'refused' },
  'key.recovered': keyMapping(
    'fromEpoch',
    'threshold',
    'holders',
    'configHash',
    'replaced',
    'sessionId',
  ),
  'key.trusted': keyMapping('configHash', 'replaced'),
  'key.forgotten': keyMapping('creator', 'count'),
  'key.lost': { ...keyMapping(), outcome: 'failed' },
  'key.refreshed': keyMapping('threshold', 'holders', 'sessionId'),
  'key.repaired': keyMapping('sessionId'),
  'key.retired': keyMapping('by'),
  'key.share-expired': keyMapping(),
  'key.share-exported': keyMapping(),
  'key.share-taken': keyMapping(),
  'key.stale': { ...keyMapping(), outcome: 'failed' },
  'key.started': keyMapping(),
  'key.stopped': keyMapping(),
  'leader.changed': { peer: 'leader', details: ['term', 'trigger'] },
  'leader.deposed': { details: ['term', 'trigger'] },
  'leader.elected': { peer: 'leader', details: ['term', 'epoch', 'trigger', 'votes'] },
  'leader.lost': { peer: 'leader', details: ['term', 'trigger'] },
  'party.faulty': { outcome: 'failed', details: ['sessionId'] },
  'party.reported': { outcome: 'failed', peer: 'by', details: ['sessionId'] },
};

export const EVENT_ACTIONS: readonly string[] = Object.entries(AUDITED).map(
  ([kind, { action = kind }]) => action,
);

/**
 * The node events that are not audited, with the reason. A test checks that every event is either
 * here or in `AUDITED`.
 */
const NOT_AUDITED: Readonly<Record<string, string>> = {
  'access.changed': 'recorded directly, together with a row for each user',
  'agent.refused': 'a refused signature is already recorded as `key.sign`',
  'approval.pending': 'the request and its outcome are already recorded',
  'backend.*': 'network status',
  'election.equivocation': 'counted as a violation',
  'election.refused': 'also caused by late messages',
  'job.*': 'maintenance, whose sessions are already recorded',
  'key.invalid-partial': 'counted as a violation',
  'key.learned': 'only reports a certificate for an action of other hosts',
  'peer.*': 'network status',
  'roster.changed': 'each roster entry is already recorded',
  'roster.removed': 'each roster entry is already recorded',
  'session.*': 'the end of a session is already recorded, and some session data is secret',
  'state.transferred': 'maintenance',
};

const isDetail = (value: unknown): value is Detail =>
  typeof value === 'string' ||
  typeof value === 'boolean' ||
  Number.isFinite(value) ||
  (Array.isArray(value) && value.every((item) => typeof item === 'string'));

/** Picks the named fields, skipping values that an audit row cannot hold. */
export function detailsOf(data: Data, names: readonly string[]): Record<string, Detail> {
  const out: Record<string, Detail> = {};
  for (const name of names) {
    const value = data[name];
    if (isDetail(value)) out[name] = value;
  }
  return out;
}

const textOf = (value: unknown): string | undefined =>
  typeof value === 'string' ? value : undefined;

/** The one-line summary of the message to be signed, if the event has one. */
const summaryOf = ({ what }: Data): Record<string, Detail> =>
  typeof what === 'object' && what !== null && 'text' in what
    ? detailsOf({ what: what.text }, ['what'])
    : {};

/** The audit outcome for each event that ends a session. */
const SESSION_OUTCOMES: Readonly<Record<string, Outcome>> = {
  'session.completed': 'ok',
  // This holder received only the result of a user's request.
  'audit.result': 'ok',
  'session.refused': 'refused',
  'session.failed': 'failed',
  'session.expired': 'failed',
  'session.cancelled': 'failed',
};

/**
 * @param lookup returns the metadata of a session.
 * @returns undefined if the event is not audited.
 */
export function toAuditEvent(
  kind: string,
  data: Data,
  lookup: (sessionId: string) => SessionMetadata | undefined,
): AuditEvent | undefined {
  // A host that took no part knows only that no ending reached it. The session may have succeeded.
  if (kind === 'session.expired' && lookup(String(data.sessionId))?.isObserved) return undefined;
  if (kind === 'audit.item') {
    const item = { ...data, action: 'key.signed' } as unknown as SessionMetadata;
    return sessionEndEvent(data.outcome as Outcome, data, () => item);
  }
  const end = SESSION_OUTCOMES[kind];
  if (end !== undefined) return sessionEndEvent(end, data, lookup);
  if (kind === 'approval.decided') return decisionEvent(data);
  const mapping = Object.hasOwn(AUDITED, kind) ? AUDITED[kind] : undefined;
  if (mapping === undefined) return undefined;
  const peer = textOf(data[mapping.peer ?? '']);
  const key = textOf(data[mapping.key ?? '']);
  return {
    actor: textOf(data[mapping.actor ?? '']) ?? 'self',
    action: mapping.action ?? kind,
    ...(key === undefined ? {} : { key }),
    ...(peer === undefined ? {} : { peer }),
    outcome: mapping.outcome ?? 'ok',
    details: detailsOf(data, mapping.details ?? []),
  };
}

/**
 * Audits the end of a session on this host. An event with an `author` reports how the session ended
 * on another host, and is skipped.
 */
function sessionEndEvent(
  outcome: Outcome,
  data: Data,
  lookup: (sessionId: string) => SessionMetadata | undefined,
): AuditEvent | undefined {
  const sessionId = textOf(data.sessionId);
  if (sessionId === undefined || data.author !== undefined) return undefined;
  const known = lookup(sessionId);
  if (known === undefined || (known.items !== undefined && outcome === 'ok')) return undefined;
  const { action, requester, key, ...rest } = known;
  return {
    actor: requester,
    action,
    ...(key === undefined ? {} : { key }),
    outcome,
    details: {
      ...detailsOf(rest, [
        'keyId',
        ...ATTRIBUTION_DETAILS,
        'messageHash',
        'purpose',
        'hash',
        'path',
        'items',
      ]),
      ...summaryOf(data),
      ...detailsOf(data, ['sessionId', 'cached', 'unverified', 'code', 'message', 'culprits']),
      ...detailsOf(rest, [...CLIENT_DETAILS, 'meta']),
    },
  };
}

/** Audits, on the requesting host, the decision that another host has reported. */
function decisionEvent(data: Data): AuditEvent {
  const key = textOf(data.key);
  return {
    actor: String(data.peerId),
    action: `session.${data.state}`,
    ...(key === undefined ? {} : { key }),
    outcome: 'ok',
    details: detailsOf(data, ['keyId', 'by', 'sessionId', 'reason']),
  };
}

/** Whether this kind of event is listed, as either audited or not audited. */
export const isClassified = (kind: string): boolean =>
  [
    'approval.decided',
    'audit.contributed',
    'audit.item',
    'audit.requested',
    'audit.result',
  ].includes(kind) ||
  kind in AUDITED ||
  kind in NOT_AUDITED ||
  kind.replace(/\..*/, '.*') in NOT_AUDITED;
