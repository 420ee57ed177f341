/**
 * The operator's interface to sessions (runs of a threshold protocol): list, inspect and cancel.
 * Proposed changes of a key's holders or rules are presented as sessions too, and the operator
 * approves or denies them here.
 * @module
 */
import type { ChangeId, SessionId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { pause } from '../../base/pause.ts';
import type { SessionResponse } from '../api/responses.ts';
import type { ChangeSession } from '../changes/view.ts';
import { checkNoRemovedRule } from '../policy/removed-rules.ts';
import { isPerRequest } from '../proposal.ts';
import type { ProtocolContext } from '../protocols/context.ts';
import { KeygenSession } from '../protocols/dkg/keygen-session.ts';
import type { Replacements } from '../replacement/replacements.ts';
import type { Decisions } from '../runtime/decisions.ts';
import { type Approver, DEFAULT_CALLER } from '../sessions/approver.ts';
import { ambiguousSessionId, type KnownSession } from '../sessions/store.ts';
import { sessionView } from './views.ts';

/** How long `cancel` waits for the session to end. */
const CANCEL_TIMEOUT_MS = 5_000;
const POLL_MS = 20;

/** How long a participant's final event may take to arrive by gossip. */
const GOSSIP_DELAY_MS = 5_000;
const FULL_ID = /^[0-9a-f]{64}$/;

/** The error for a denial or cancellation that came after `event`. */
const tooLate = (sessionId: string, event: string): BzzzError =>
  new BzzzError('CONFLICT', `it is too late to stop session ${sessionId.slice(0, 16)}: ${event}`, {
    hint: `run \`bzzz session show ${sessionId.slice(0, 16)}\`, and assume that the request has taken effect`,
    details: { tooLate: true },
  });

/**
 * Every method accepts a unique prefix of an id. It throws NOT_FOUND for an unknown id and CONFLICT
 * for an ambiguous one.
 */
export class SessionManager {
  readonly #services: ProtocolContext;
  readonly #decisions: Decisions;

  constructor(
    services: ProtocolContext,
    replacements: Pick<Replacements, 'includes'>,
    decisions: Decisions,
  ) {
    this.#services = services;
    this.#decisions = decisions;
    services.changes.onChange((session) => {
      // A host replacement is announced once, for all its keys.
      if (!replacements.includes(session)) this.#announcePending(session);
    });
  }

  /** Lists key changes and then sessions, each newest first. */
  list(): readonly SessionResponse[] {
    const { changes, deps } = this.#services;
    return [
      ...changes.list().map((one) => this.#withDecisions(one)),
      ...deps.sessions.list().map((known) => this.#view(known)),
    ];
  }

  /** The key changes that wait for this host's operator. */
  waiting(): readonly ChangeSession[] {
    return this.#services.changes
      .list()
      .filter(({ change }) => change.state === 'open' && change.answer === 'waiting');
  }

  get(id: string): SessionResponse {
    const change = this.#findChange(id);
    if (change !== undefined) return this.#withDecisions(change);
    return this.#view(this.#services.deps.sessions.find(id));
  }

  /**
   * Like `get`, but for a key management session it also reads the records that participants
   * published in the DHT, and returns the addresses of those records. It fetches final events that
   * did not arrive by gossip. Given a full id, it can also find a session that this host has never
   * seen.
   */
  async inspect(id: string): Promise<SessionResponse> {
    if (this.#findChange(id) !== undefined) return this.get(id);
    const { registry, deps } = this.#services;
    const { archive: traces } = registry;
    const { sessions, clock } = deps;
    const isNew = FULL_ID.test(id) && sessions.get(id as SessionId) === undefined;
    const archived = isNew ? await traces.read(id as SessionId) : undefined;
    const known = archived ?? sessions.find(id);
    if (isPerRequest(known.signed)) return this.#view(known);
    const { endedAtMs = Number.POSITIVE_INFINITY } = known.view;
    if (archived === undefined && clock.wallMs() - endedAtMs > GOSSIP_DELAY_MS)
      await traces.fetchMissingEvents(known);
    const now = archived ?? sessions.get(known.signed.sid) ?? known;
    return { ...this.#view(now), addresses: traces.addresses(now) };
  }

  /**
   * Approves a key change.
   * @throws CONFLICT if it is not waiting for this operator's decision; BAD_REQUEST if it adds a
   * removed rule; SHARE_CORRUPT, DISK_FAILED.
   */
  async approve(
    id: string,
    approver: Approver = { by: DEFAULT_CALLER, reason: '' },
  ): Promise<SessionResponse> {
    const { sessionId, change } = this.#requireChange(id);
    if (change.after !== null) checkNoRemovedRule(change.after, change.before);
    await this.#services.changes.approve(sessionId as ChangeId);
    this.#decisions.publish(sessionId, { state: 'approved', ...approver });
    return this.get(sessionId);
  }

  /**
   * Denies a key change, or withdraws its approval. The denial is on disk when the promise resolves.
   * @throws CONFLICT if it is not waiting for this operator's decision, or if the denial comes too
   * late; DISK_FAILED.
   */
  async deny(id: string, reason: string, by = DEFAULT_CALLER): Promise<SessionResponse> {
    const { changes } = this.#services;
    const { sessionId, keyId, change } = this.#requireChange(id);
    await changes.deny(sessionId as ChangeId, reason);
    this.#decisions.publish(sessionId, { state: 'denied', by, reason });
    const state = changes.find(sessionId)?.change.state;
    if (state === 'agreed' || state === 'done') {
      throw tooLate(sessionId, 'enough other holders have approved the change');
    }
    const isResharing = (one: SessionResponse): boolean =>
      one.kind === 'reshare' && one.keyId === keyId && !one.change && one.endedAt === undefined;
    if (change.state === 'agreed' && this.list().some(isResharing)) {
      throw tooLate(sessionId, 'this host has withdrawn, but the reshare has already begun');
    }
    return this.get(sessionId);
  }

  /**
   * Cancels a running session, or abandons a key generation that has ended but still waits for its
   * certificate.
   * @throws CONFLICT if the session has ended, is not active here or does not stop; DISK_FAILED.
   */
  async cancel(id: string): Promise<SessionResponse> {
    const { state, sessionId, change } = this.get(id);
    const reason = 'canceled by an operator';
    if (change !== undefined) {
      throw new BzzzError('CONFLICT', `cannot cancel a change to key ${change.key}`, {
        hint:
          change.answer === 'none'
            ? "only the operators of the key's holders can approve or deny the change"
            : `deny the change with \`bzzz session deny ${sessionId.slice(0, 16)}\``,
      });
    }
    const { registry, deps } = this.#services;
    const session = registry.find(sessionId as SessionId);
    if (session instanceof KeygenSession && session.pending) return this.#abandon(session, reason);
    if (session === undefined || session.ended) {
      throw new BzzzError(
        'CONFLICT',
        `session ${sessionId} is not running on this host (state: ${state})`,
        { hint: 'only running sessions can be canceled' },
      );
    }
    session.cancelByOperator(reason);
    await new Promise<void>((resolve) => {
      const stop = deps.clock.after(CANCEL_TIMEOUT_MS, resolve);
      session.onEnd(() => {
        stop();
        resolve();
      });
    });
    const after = this.get(sessionId);
    if (after.state === 'completed') throw tooLate(sessionId, 'it has completed');
    if (session.ended) return after;
    throw new BzzzError(
      'CONFLICT',
      `session ${sessionId} has not stopped (state: ${after.state})`,
      {
        hint: `check its state with \`bzzz session show ${sessionId.slice(0, 16)}\``,
      },
    );
  }

  async #abandon(session: KeygenSession, reason: string): Promise<SessionResponse> {
    const { clock } = this.#services.deps;
    const deadline = clock.now() + CANCEL_TIMEOUT_MS;
    session.abandon(reason);
    while (session.pending && clock.now() < deadline) await pause(clock, POLL_MS);
    const after = this.get(session.sid);
    if (after.state === 'completed') throw tooLate(session.sid, 'it has completed');
    if (!session.pending) return after;
    throw new BzzzError('DISK_FAILED', `cannot store the cancellation of session ${session.sid}`, {
      hint: CHECK_DISK,
    });
  }

  #requireChange(id: string): ChangeSession {
    const change = this.#findChange(id);
    if (change !== undefined) return change;
    const { sid } = this.#services.deps.sessions.find(id).signed;
    throw new BzzzError('CONFLICT', `session ${sid} is not a key change`, {
      why: "a host's operator approves and denies only key changes",
      hint: `to stop the session, run \`bzzz session cancel ${sid.slice(0, 16)}\``,
    });
  }

  /** Rejects an ambiguous id, so that an approval cannot apply to the wrong change. */
  #findChange(id: string): ChangeSession | undefined {
    const { changes, deps } = this.#services;
    const [found, ...more] = changes.list().filter(({ sessionId }) => sessionId.startsWith(id));
    if (found === undefined || id === '') return undefined;
    const count = more.length + deps.sessions.startingWith(id).length;
    if (count > 0) throw ambiguousSessionId(id, count + 1);
    return found;
  }

  #view(known: KnownSession): SessionResponse {
    const { signed, view } = known;
    const description = this.#services.registry.kindOf(signed.proposal).describe(signed, view);
    return sessionView(known, description);
  }

  #withDecisions(session: SessionResponse): SessionResponse {
    const decisions = this.#decisions.of(session.sessionId);
    return decisions.length === 0 ? session : { ...session, decisions };
  }

  #announcePending({ sessionId, initiator, expiresAt, change }: ChangeSession): void {
    const { self } = this.#services;
    if (change.state !== 'open' || (initiator !== self && change.answer !== 'waiting')) return;
    const { key, waitingFor: approvers, needs } = change;
    const request = { sessionId, kind: 'change', key, requester: initiator };
    this.#decisions.pending({ ...request, approvers, needs, deadline: expiresAt });
  }
}
