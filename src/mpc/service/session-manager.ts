/**
 * The operator's interface to sessions (runs of a threshold protocol): list, inspect, approve, deny
 * and cancel. Proposed changes of a key's holders or rules need the operators' consent, so they are
 * presented as sessions too, and so are decryptions that need approval.
 * @module
 */
import type { ChangeId, SessionId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { pause } from '../../base/pause.ts';
import type { ReviewResponse, SessionResponse } from '../api/responses.ts';
import type { ChangeSession } from '../changes/view.ts';
import { isPerRequest } from '../proposal.ts';
import type { ProtocolContext } from '../protocols/context.ts';
import type { DecryptionApprovals } from '../protocols/decrypt/approvals.ts';
import { KeygenSession } from '../protocols/dkg/keygen-session.ts';
import type { Approvals, MessageContent } from '../protocols/sign/approvals.ts';
import type { Replacements } from '../replacement/replacements.ts';
import { requestDetails } from '../review/message.ts';
import type { ApprovalCall } from '../runtime/decisions.ts';
import type { RequestIdentity } from '../sessions/approvals.ts';
import { type Approver, DEFAULT_CALLER } from '../sessions/approver.ts';
import { ambiguousSessionId, type KnownSession } from '../sessions/store.ts';
import { tooLate } from '../sessions/too-late.ts';
import { sessionView } from './views.ts';

/** How long `cancel` waits for the session to end. */
const CANCEL_TIMEOUT_MS = 5_000;
const POLL_MS = 20;

/** How long a participant's final event may take to arrive by gossip. */
const GOSSIP_DELAY_MS = 5_000;
const FULL_ID = /^[0-9a-f]{64}$/;

/**
 * Every method accepts a unique prefix of an id. It throws NOT_FOUND for an unknown id and CONFLICT
 * for an ambiguous one.
 */
export class SessionManager {
  readonly #services: ProtocolContext;
  readonly #approvals: Approvals;
  readonly #decryptions: DecryptionApprovals;

  constructor(
    services: ProtocolContext,
    replacements: Pick<Replacements, 'includes'>,
    approvals: Approvals,
    decryptions: DecryptionApprovals,
  ) {
    this.#decryptions = decryptions;
    this.#services = services;
    this.#approvals = approvals;
    services.changes.onChange((session) => {
      // A host replacement is announced once, for all its keys.
      if (!replacements.includes(session)) this.#announcePending(session);
    });
  }

  /** Lists key changes, then decryptions and then sessions, each newest first. */
  list(): readonly SessionResponse[] {
    const { sessions } = this.#services.deps;
    return [
      ...this.#pseudoSessions().map((one) => this.#withDecisions(one)),
      ...sessions.list().map((known) => this.#view(known)),
    ];
  }

  /** The entries of {@link list} that wait for this host's operator. */
  waiting(): readonly SessionResponse[] {
    const { changes, deps } = this.#services;
    const keyChanges = changes
      .list()
      .filter(({ change }) => change.state === 'open' && change.answer === 'waiting');
    const signatures = this.#approvals
      .waiting()
      .flatMap((sid) => deps.sessions.get(sid) ?? [])
      .map((known) => this.#view(known));
    const decryptions = this.#decryptions
      .list()
      .filter(({ approval }) => approval?.state === 'waiting');
    return [...keyChanges, ...decryptions, ...signatures.reverse()];
  }

  get(id: string): SessionResponse {
    const pseudo = this.#findPseudo(id);
    if (pseudo !== undefined) return this.#withDecisions(pseudo);
    return this.#view(this.#services.deps.sessions.find(id));
  }

  /**
   * Like `get`, but for a key management session it also reads the records that participants
   * published in the DHT, and returns the addresses of those records. It fetches final events that
   * did not arrive by gossip. Given a full id, it can also find a session that this host has never
   * seen.
   */
  async inspect(id: string): Promise<SessionResponse> {
    if (this.#findPseudo(id) !== undefined) return this.get(id);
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
   * Returns the message of a signing session.
   * @throws NOT_FOUND if the message is no longer in memory; TOO_LARGE above 1 MiB.
   */
  content(id: string): MessageContent {
    if (this.#findPseudo(id)?.kind === 'decrypt') {
      throw new BzzzError('NOT_FOUND', `session ${id} is a decryption and has no message`, {
        hint: 'run `bzzz session show ID` without --out to review the request',
      });
    }
    return this.#approvals.content(this.#services.deps.sessions.find(id).signed.sid);
  }

  /**
   * Decodes the message of the session that `approve` would approve with the same ID.
   * @throws NOT_FOUND; CONFLICT unless it is a running signing session.
   */
  review(id: string): ReviewResponse {
    const pseudo = this.#findPseudo(id);
    if (pseudo?.kind === 'decrypt') return this.#decryptions.review(pseudo.sessionId);
    const { sid, content } = this.#approvals.current(this.#services.deps.sessions.find(id));
    return { sessionId: sid, details: requestDetails(content) };
  }

  /**
   * @throws CONFLICT if the session is not waiting for this operator's decision;
   * REFUSED_BY_POLICY if the caller may not approve it; SHARE_CORRUPT, DISK_FAILED.
   */
  async approve(
    id: string,
    call: ApprovalCall = { by: DEFAULT_CALLER, reason: '' },
  ): Promise<SessionResponse> {
    const pseudo = this.#findPseudo(id);
    if (pseudo !== undefined) {
      if (pseudo.kind === 'decrypt') this.#decryptions.approve(pseudo.sessionId, call);
      else await this.#services.changes.approve(pseudo.sessionId as ChangeId);
      this.#services.decisions.publish(pseudo.sessionId, { state: 'approved', ...call });
      return this.get(pseudo.sessionId);
    }
    const session = this.#approvals.current(this.#services.deps.sessions.find(id));
    await session.approve(call);
    return this.get(session.sid);
  }

  /**
   * Also revokes an earlier approval. This host leaves the session at once, and the denial is on
   * disk when the promise resolves.
   * @param request identifies the request, in case this host does not know the session `id`.
   * @throws CONFLICT if the session is not waiting for this operator's decision, or if the denial
   * comes too late; NOT_FOUND with `details.recorded` if it was stored in advance; DISK_FAILED.
   */
  async deny(
    id: string,
    reason: string,
    by = DEFAULT_CALLER,
    request?: RequestIdentity,
  ): Promise<SessionResponse> {
    if (request !== undefined) return this.#denyRequest(id, request, { by, reason });
    const pseudo = this.#findPseudo(id);
    if (pseudo === undefined) {
      const known = this.#services.deps.sessions.find(id);
      return this.get(await this.#approvals.deny(known, { by, reason }));
    }
    if (pseudo.kind === 'decrypt') await this.#decryptions.deny(pseudo.sessionId, { by, reason });
    else await this.#denyChange(pseudo, { by, reason });
    return this.get(pseudo.sessionId);
  }

  async #denyChange(
    { sessionId, keyId, change }: SessionResponse,
    approver: Approver,
  ): Promise<void> {
    const { changes, decisions } = this.#services;
    await changes.deny(sessionId as ChangeId, approver.reason);
    decisions.publish(sessionId, { state: 'denied', ...approver });
    const state = changes.find(sessionId)?.change.state;
    if (state === 'agreed' || state === 'done') {
      throw tooLate(sessionId, 'enough other holders have approved the change');
    }
    const isResharing = (one: SessionResponse): boolean =>
      one.kind === 'reshare' && one.keyId === keyId && !one.change && one.endedAt === undefined;
    if (change?.state === 'agreed' && this.list().some(isResharing)) {
      throw tooLate(sessionId, 'this host has withdrawn, but the reshare has already begun');
    }
  }

  /** Denies the request's running session, or else any session that arrives later. */
  async #denyRequest(
    id: string,
    request: RequestIdentity,
    approver: Approver,
  ): Promise<SessionResponse> {
    const { sessions, keyring, clock, log, emit } = this.#services.deps;
    const { keyId, requestId, requester, askId } = request;
    const current = this.list().find(
      (one) =>
        one.requestId === requestId &&
        one.requester === requester &&
        one.askId === askId &&
        (one.state === 'completed' || (one.approval !== undefined && one.endedAt === undefined)),
    );
    if (current !== undefined) return this.deny(current.sessionId, approver.reason, approver.by);
    await sessions.approvals.denyInAdvance(request, approver, clock.wallMs());
    const key = keyring.byId(keyId)?.key.name;
    const event = { sessionId: id, state: 'denied', keyId, key, requester, ...approver };
    log.info(event, 'approval: denied');
    if (requester !== this.#services.self) emit('session.approval', event);
    throw new BzzzError('NOT_FOUND', `session ${id} is not waiting for approval on this host`, {
      why: 'the denial is recorded, and applies if the request arrives later',
      hint: 'no further action is needed on this host',
      details: { recorded: true },
    });
  }

  /**
   * Cancels a running session. If this host's operator has approved it, the approval is revoked.
   * Also abandons a key generation that has ended but still waits for its certificate.
   * @throws CONFLICT if the session has ended, is not active here or does not stop; DISK_FAILED.
   */
  async cancel(id: string, by = DEFAULT_CALLER): Promise<SessionResponse> {
    const { kind, state, sessionId, change } = this.get(id);
    const reason = 'canceled by an operator';
    if (kind === 'decrypt') return this.deny(sessionId, reason, by);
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
        {
          hint:
            this.#approvals.decision(deps.sessions.find(sessionId).signed) === 'yes'
              ? `withdraw your approval with \`bzzz session deny ${sessionId.slice(0, 16)}\``
              : 'only running sessions can be canceled',
        },
      );
    }
    if (this.#approvals.isApproved(session.sid)) await this.deny(sessionId, reason, by);
    else session.cancelByOperator(reason);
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

  /** The entries that are presented as sessions, but are not in the session store. */
  #pseudoSessions(): readonly SessionResponse[] {
    return [...this.#services.changes.list(), ...this.#decryptions.list()];
  }

  /**
   * Finds a key change or a decryption. Rejects an ambiguous id, so that an approval cannot apply
   * to the wrong request.
   */
  #findPseudo(id: string): SessionResponse | undefined {
    const { deps } = this.#services;
    const [found, ...more] = this.#pseudoSessions().filter(({ sessionId }) =>
      sessionId.startsWith(id),
    );
    if (found === undefined || id === '') return undefined;
    const count = more.length + deps.sessions.startingWith(id).length;
    if (count > 0) throw ambiguousSessionId(id, count + 1);
    return found;
  }

  #view(known: KnownSession): SessionResponse {
    const { signed, view } = known;
    const description = this.#services.registry.kindOf(signed.proposal).describe(signed, view);
    return this.#withDecisions(sessionView(known, description));
  }

  #withDecisions(session: SessionResponse): SessionResponse {
    const decisions = this.#services.decisions.of(session.sessionId);
    return decisions.length === 0 ? session : { ...session, decisions };
  }

  #announcePending({ sessionId, initiator, expiresAt, change }: ChangeSession): void {
    const { self, decisions } = this.#services;
    if (change.state !== 'open' || (initiator !== self && change.answer !== 'waiting')) return;
    const { key, waitingFor: approvers, needs } = change;
    const request = { sessionId, kind: 'change', key, requester: initiator };
    decisions.pending({ ...request, approvers, needs, deadline: expiresAt });
  }
}
