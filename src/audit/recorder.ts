/**
 * Collects audit events from API calls, node events, membership changes and peers' protocol
 * violations, and rate-limits them. A node event is audited before it is published, so the audit
 * log and the event stream agree.
 *
 * These events are always written:
 *
 * - the actions of the daemon's owner, except reads and repeated `BULK_ACTIONS`
 * - successful API calls, except reads and `BULK_ACTIONS`; the API's rate limits bound their number
 * - the first row about each message for which this host has created a signature share
 * - new signatures, decryptions, changes that a quorum agreed to, and `LOCAL` events
 *
 * All other events count against their sender's *allowance*, a number of rows per ten minutes, so
 * that a cheap flood cannot push history out of the log. At the end of the ten minutes, the last
 * suppressed event of each kind is written, with the number of other suppressed events in
 * `details.omitted`. Repeated reads and writes of one file are summarized in the same way (repeats.ts).
 *
 * A daemon accepts API calls before it has joined a cluster and opened its store. Those events are
 * buffered here until the log exists.
 * @module
 */
import { MAX_USERS } from '../access/types.ts';

import { BoundedMap } from '../base/bounded-map.ts';
import type { PeerId } from '../base/brands.ts';
import { errorText } from '../base/errors.ts';
import { REPORT_IT } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, Logger } from '../base/ports.ts';
import { CA_CONFLICTS } from '../mpc/policy/authority.ts';
import { SESSION_AUDIT_ACTIONS } from '../mpc/proposal.ts';
import type { Entry } from '../roster/entry.ts';
import { Allowance } from '../system/limits/allowance.ts';
import { currentSender, OWNER } from '../system/limits/sender.ts';
import type { EventLog } from '../system/log/events.ts';
import type { AuditLog } from './audit-log.ts';
import { contributionEvents, identifiersOf, type SignedContent } from './contributions.ts';
import { detailsOf, type SessionMetadata, toAuditEvent } from './event-mapping.ts';
import { type KeyDirectory, withKeyIdentity } from './key-references.ts';
import { Repeats } from './repeats.ts';
import { type AuditEvent, CONTRIBUTED } from './row.ts';
import { REPORT_INTERVAL_MS, type ViolationKind, Violations } from './violations.ts';

/** Maximum events buffered before the log exists. Further events are only counted. */
const MAX_BUFFERED = 1_024;

/** The number of recent messages whose descriptions are added to `key.sign` and `key.signed` rows. */
const RECENT_MESSAGES = 4_096;

/** ECDSA keys parse the same bytes differently under each hash. */
const messageId = ({
  messageHash,
  hash = 'sha256',
}: Readonly<Record<string, unknown>> = {}): string => `${messageHash} ${hash}`;

/** The rows that one sender can cause per ten minutes. */
export const AUDIT_ROWS = {
  /**
   * Successful `BULK_ACTIONS`. A host can write faster than this, and a writer could then quickly push
   * the record of signatures out of the log.
   */
  bulk: 200_000,
  /** The other `BULK_ACTIONS`. Contention for a file must not suppress a key's refused requests. */
  failedBulk: 100,
  /** Cached signatures, which repeat an earlier result. */
  cached: 1_000,
  /** Approvals and denials, which are reported in addition to the API call's own row. */
  answers: 10_000,
  /**
   * The rows that continue a `key.contributed` row. Without a limit, a few hundred large
   * certificates could push the record of earlier ones out of the log.
   */
  parts: 1_000,
  /** Successful `READ_ACTIONS`. */
  reads: 10_000,
  /**
   * Refused and failed reads. The limit is low, because any token can cause these rows and choose
   * the address that they record.
   */
  failedReads: 100,
  other: 100,
  /** Guaranteed for each action and outcome, even if the sender has used up its allowance. */
  reserved: 5,
} as const;

/**
 * Actions that record a new signature, a decryption or a change that a quorum agreed to, if their
 * outcome is `ok`.
 */
const AGREED: ReadonlySet<string> = new Set([
  'key.sign',
  'key.decrypted',
  'key.created',
  'key.refreshed',
  'key.recovered',
  'key.repaired',
  'key.retired',
  ...SESSION_AUDIT_ACTIONS,
]);

const isAgreed = ({ action, outcome, details }: AuditEvent): boolean =>
  outcome === 'ok' &&
  (AGREED.has(action) || (action === 'key.change' && details?.state === 'done'));

/** The only successful calls whose rows may be suppressed, apart from cached signatures. */
export const BULK_ACTIONS: ReadonlySet<string> = new Set([
  'record.put',
  'record.post',
  'record.delete',
  'record.announce',
  'record.unseal',
  'lock.acquire',
  'lock.renew',
  'lock.release',
  'job.submit',
  'channel.publish',
]);

/** Reads of content, which are recorded only with the setting `audit.reads`. */
export const READ_ACTIONS = [
  'record.get',
  'record.resolve',
  'record.history',
  'record.navigate',
  'record.discover',
  'record.query',
  'record.announcers',
  'record.contents',
  'record.watch',
  'channel.subscribe',
  'session.message',
] as const;

const isRead = (action: string): boolean => READ_ACTIONS.some((read) => read === action);

/** Events that no peer can trigger at will: changes in a share's state, and local operations. */
const LOCAL: ReadonlySet<string> = new Set([
  'key.stale',
  'key.lost',
  'key.share-expired',
  'config.reloaded',
  'config.refused',
]);

const isClient = (sender: string): boolean => /^(?:group$|token |login |page of )/.test(sender);

/** These events result from an API call, which may have been made on another host. */
const APPROVAL_ACTIONS: readonly string[] = ['session.approved', 'session.denied'];

type Limit = Exclude<keyof typeof AUDIT_ROWS, 'reserved'>;

/** Returns the allowance that an event counts against, or undefined if it is always written. */
function limitOf(event: AuditEvent, sender: string): Limit | undefined {
  const { action, outcome, details } = event;
  if (isRead(action)) return outcome === 'ok' ? 'reads' : 'failedReads';
  if (sender === OWNER || LOCAL.has(action)) return undefined;
  if (action === CONTRIBUTED) return (details?.part ?? 1) === 1 ? undefined : 'parts';
  if (BULK_ACTIONS.has(action)) return outcome === 'ok' ? 'bulk' : 'failedBulk';
  if (outcome !== 'ok' || details?.unverified === true) return 'other';
  if (details?.cached === true) return 'cached';
  if (isAgreed(event) || isClient(sender)) return undefined;
  return APPROVAL_ACTIONS.includes(action) ? 'answers' : 'other';
}

/** Codes of refusals that are the requester's fault, rather than a result of this host's state. */
const FORBIDDEN: readonly unknown[] = ['REFUSED_BY_POLICY', 'BAD_MESSAGE', 'UNAUTHORISED'];

/** A conflict with a CA's state is no violation by the requester. */
const BLAMELESS = [...CA_CONFLICTS.values()];

const isRefusal = (kind: string, { outcome }: Readonly<Record<string, unknown>>): boolean =>
  kind === 'session.refused' || (kind === 'audit.item' && outcome === 'refused');

const isForbidden = ({ actor }: AuditEvent, { code, message }: Readonly<Record<string, unknown>>) =>
  actor !== 'self' &&
  FORBIDDEN.includes(code) &&
  !BLAMELESS.some((text) => String(message).startsWith(text));

/** The parts of a running node that the recorder needs. */
export interface RecorderTarget {
  readonly log: Pick<AuditLog, 'append'>;
  readonly sessionMetadata: (sessionId: string) => SessionMetadata | undefined;
  readonly keys: KeyDirectory;
}

const ROSTER_ACTIONS = {
  admit: 'roster.admitted',
  remove: 'roster.removed',
  promote: 'roster.promoted',
  demote: 'roster.demoted',
  harden: 'roster.hardened',
  recover: 'roster.recovered',
} as const;

/** Created once per run of the daemon, before the node exists. */
export class Recorder {
  readonly violations = new Violations();
  readonly #allowances: Readonly<Record<Limit, Allowance>>;
  readonly #repeats: Repeats;
  readonly #identifiers = new BoundedMap<
    string,
    { readonly ids: AuditEvent['details']; readonly what: string }
  >(RECENT_MESSAGES);
  readonly #clock: Clock;
  readonly #log: Logger;
  #target: RecorderTarget | undefined;
  #buffered: { readonly event: AuditEvent; readonly wallMs: number }[] = [];
  #lost = 0;

  constructor(events: EventLog, clock: Clock, log: Logger) {
    this.#clock = clock;
    this.#log = log;
    const limits = {
      windowMs: REPORT_INTERVAL_MS,
      reserved: AUDIT_ROWS.reserved,
      senders: LIMITS.rosterMembers + LIMITS.tokens + MAX_USERS,
    };
    const allowance = (entries: number) => new Allowance({ ...limits, entries }, clock);
    this.#allowances = {
      bulk: allowance(AUDIT_ROWS.bulk),
      failedBulk: allowance(AUDIT_ROWS.failedBulk),
      cached: allowance(AUDIT_ROWS.cached),
      answers: allowance(AUDIT_ROWS.answers),
      parts: allowance(AUDIT_ROWS.parts),
      reads: allowance(AUDIT_ROWS.reads),
      failedReads: allowance(AUDIT_ROWS.failedReads),
      other: allowance(AUDIT_ROWS.other),
    };
    this.#repeats = new Repeats(clock);
    events.beforeEach((kind, data) => this.#event(kind, data));
  }

  /**
   * Starts writing to this log, beginning with the buffered events. Pass undefined to buffer again.
   */
  attach(target: RecorderTarget | undefined): void {
    for (const allowance of Object.values(this.#allowances)) allowance.flush();
    this.#repeats.flush();
    this.#target = target;
    if (target === undefined) return;
    for (const { event, wallMs } of this.#buffered) target.log.append(event, wallMs);
    this.#buffered = [];
    if (this.#lost === 0) return;
    const details = { count: this.#lost };
    this.#lost = 0;
    this.#write({ actor: 'self', action: 'audit.lost', outcome: 'failed', details });
  }

  /** Writes an event, unless its sender has used up its allowance or repeats itself. Never throws. */
  record(given: AuditEvent): void {
    const event = this.#withIdentifiers(given);
    const { actor, action, outcome } = event;
    const sender = currentSender() ?? (actor === 'self' ? (event.peer ?? actor) : actor);
    const limit = limitOf(event, sender);
    const report = (count: number): void =>
      this.#write(
        count === 1 ? event : { ...event, details: { ...event.details, omitted: count - 1 } },
      );
    const kind = `${action} ${outcome}`;
    if (limit !== undefined && !this.#allowances[limit].take(sender, kind, report)) return;
    const mayRepeat = BULK_ACTIONS.has(action) || isRead(action);
    if (!mayRepeat || this.#repeats.take(event, report)) this.#write(event);
  }

  /** Adds the identifiers and the summary, to show what a client obtained or was refused. */
  #withIdentifiers(event: AuditEvent): AuditEvent {
    if (event.action !== 'key.sign' && event.action !== 'key.signed') return event;
    const known = this.#identifiers.get(messageId(event.details));
    if (known === undefined) return event;
    const what = event.details?.what ?? known.what;
    return { ...event, details: { ...known.ids, ...event.details, what } };
  }

  #signedContent(content: SignedContent, hasContributed: boolean): void {
    const { what } = content;
    this.#identifiers.set(messageId({ ...content }), { ids: identifiersOf(what), what: what.text });
    if (hasContributed) for (const event of contributionEvents(content)) this.record(event);
  }

  #write(event: AuditEvent): void {
    const wallMs = this.#clock.wallMs();
    if (this.#target === undefined) {
      if (this.#buffered.length < MAX_BUFFERED) this.#buffered.push({ event, wallMs });
      else this.#lost++;
      return;
    }
    try {
      this.#target.log.append(withKeyIdentity(event, this.#target.keys), wallMs);
    } catch (thrown) {
      this.#log.error(
        { action: event.action, error: errorText(thrown), hint: REPORT_IT },
        'failed to write an audit log entry; the entry is lost',
      );
    }
  }

  /** Counts a protocol violation by a peer, and audits it at a bounded rate. */
  recordViolation(peer: PeerId, kind: ViolationKind, reason: string): void {
    const count = this.violations.add(peer, kind, this.#clock.now());
    if (count === 0) return;
    const details = { kind, count, reason };
    this.#write({ actor: peer, action: 'peer.violation', peer, outcome: 'refused', details });
  }

  /** Audits new entries of the roster, the cluster's membership log. */
  rosterChanged(entries: readonly Entry[]): void {
    for (const { body } of entries) {
      const { kind, ...change } = body.change;
      const peer = 'peer' in change ? { peer: change.peer } : {};
      const details = {
        ...detailsOf({ ...body }, ['epoch', 'term']),
        ...detailsOf({ ...change }, ['role', 'name', 'reason', 'voters']),
      };
      this.#write({ actor: 'self', action: ROSTER_ACTIONS[kind], ...peer, outcome: 'ok', details });
    }
  }

  #event(kind: string, data: Readonly<Record<string, unknown>>): void {
    if (kind === 'audit.contributed' || kind === 'audit.requested') {
      this.#signedContent(data as unknown as SignedContent, kind === 'audit.contributed');
      return;
    }
    const lookup = (sessionId: string) => this.#target?.sessionMetadata(sessionId);
    const event = toAuditEvent(kind, data, lookup);
    if (event !== undefined) this.record(event);
    if (kind === 'election.equivocation') {
      this.recordViolation(data.voter as PeerId, 'votes', 'voted twice in one term');
    } else if (kind === 'session.progress' && data.event === 'culprit') {
      const peer = data.peerId ?? data.party;
      const reason = String(data.fault ?? data.crime ?? 'sent an invalid share');
      if (typeof peer === 'string') this.recordViolation(peer as PeerId, 'shares', reason);
    } else if (kind === 'key.invalid-partial') {
      this.recordViolation(data.peerId as PeerId, 'shares', 'sent an invalid partial result');
    } else if (isRefusal(kind, data) && event !== undefined && isForbidden(event, data)) {
      this.recordViolation(event.actor as PeerId, 'requests', String(data.message));
    }
  }
}
