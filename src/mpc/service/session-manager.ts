/**
 * The sessions as this node's operator sees them, and the operator's decisions: approve, deny,
 * cancel. Changes of keys that wait for operators are listed among them.
 * @module
 */
import type { ChangeId, SessionId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { ReviewResponse, SessionResponse } from '../api/responses.ts';
import type { ChangeSession } from '../changes/view.ts';
import { isPerRequest } from '../proposal.ts';
import type { ProtocolContext } from '../protocols/context.ts';
import type { Approvals, MessageContent } from '../protocols/sign/approvals.ts';
import { requestDetails } from '../review/message.ts';
import { ambiguousSessionId, type KnownSession } from '../sessions/store.ts';
import { sessionView } from './views.ts';

/** The longest wait for the end of a cancelled session before it is shown, in ms. */
const CANCEL_TIMEOUT_MS = 1_000;

/** The word of a party may take as long to come. In ms. */
const GOSSIP_DELAY_MS = 5_000;
const FULL_ID = /^[0-9a-f]{64}$/;

/** Ids may be cut to a prefix that only one session has. */
export class SessionManager {
  readonly #services: ProtocolContext;
  readonly #approvals: Approvals;

  constructor(services: ProtocolContext, approvals: Approvals) {
    this.#services = services;
    this.#approvals = approvals;
  }

  /** Newest first; changes of keys stand before all others. */
  list(): readonly SessionResponse[] {
    const { changes, deps } = this.#services;
    return [...changes.list(), ...deps.sessions.list().map((known) => this.#view(known))];
  }

  /** Those of {@link list} that wait for this host's operator. */
  waiting(): readonly SessionResponse[] {
    const { changes, deps } = this.#services;
    const keyChanges = changes
      .list()
      .filter(({ change }) => change.state === 'open' && change.answer === 'waiting');
    const signatures = this.#approvals
      .waiting()
      .flatMap((sid) => deps.sessions.get(sid) ?? [])
      .map((known) => this.#view(known));
    return [...keyChanges, ...signatures.reverse()];
  }

  /** @throws NOT_FOUND, CONFLICT. */
  get(id: string): SessionResponse {
    return this.#change(id) ?? this.#view(this.#services.deps.sessions.find(id));
  }

  /**
   * As `get`. Of a key's session it names the addresses, and reads there what did not come here:
   * the end of other parties, or the whole session if its id is given in full.
   * @throws NOT_FOUND, CONFLICT.
   */
  async inspect(id: string): Promise<SessionResponse> {
    if (this.#change(id) !== undefined) return this.get(id);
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
   * The bytes that a signature is asked for. The disk has only their hash.
   * @throws NOT_FOUND for a session that is not known, or has no message here; CONFLICT; TOO_LARGE
   * above 1 MiB.
   */
  content(id: string): MessageContent {
    return this.#approvals.content(this.#services.deps.sessions.find(id).signed.sid);
  }

  /**
   * Decodes the message of the session that `approve` would approve with the same ID.
   * @throws NOT_FOUND; CONFLICT unless it is a running signing session.
   */
  review(id: string): ReviewResponse {
    const { sid, content } = this.#approvals.current(this.#services.deps.sessions.find(id));
    return { sessionId: sid, details: requestDetails(content) };
  }

  /** @throws NOT_FOUND; CONFLICT when it waits for no answer here; SHARE_CORRUPT, DISK_FAILED. */
  async approve(id: string): Promise<SessionResponse> {
    const change = this.#change(id);
    if (change !== undefined) {
      await this.#services.changes.approve(change.sessionId as ChangeId);
      return this.get(change.sessionId);
    }
    const session = this.#approvals.current(this.#services.deps.sessions.find(id));
    await session.approve();
    return this.get(session.sid);
  }

  /**
   * Also takes back an earlier yes, until there is a signature. This host withdraws at once, and
   * the no is on the disk when this resolves.
   * @throws NOT_FOUND; CONFLICT when it waits for no answer here; DISK_FAILED.
   */
  async deny(id: string, reason: string): Promise<SessionResponse> {
    const change = this.#change(id);
    if (change !== undefined) {
      await this.#services.changes.deny(change.sessionId as ChangeId, reason);
      return this.get(change.sessionId);
    }
    return this.get(await this.#approvals.deny(this.#services.deps.sessions.find(id), reason));
  }

  /**
   * On a holder whose operator approved it, this takes the yes back.
   * @throws NOT_FOUND; CONFLICT when it has ended or has no machine here; DISK_FAILED.
   */
  async cancel(id: string): Promise<SessionResponse> {
    const { state, sessionId, change } = this.get(id);
    if (change !== undefined) {
      throw new BzzzError('CONFLICT', `a change of key ${change.key} cannot be cancelled`, {
        hint:
          change.answer === 'none'
            ? 'operators of its holders answer it'
            : `say no to it: bzzz session deny ${sessionId.slice(0, 16)}`,
      });
    }
    const { registry, deps } = this.#services;
    const session = registry.find(sessionId as SessionId);
    if (session === undefined || session.ended) {
      throw new BzzzError('CONFLICT', `session ${sessionId} is ${state}, and not under way here`, {
        hint:
          this.#approvals.decision(deps.sessions.find(sessionId).signed) === 'yes'
            ? `take back your yes to its request: bzzz session deny ${sessionId.slice(0, 16)}`
            : 'only a session under way can be cancelled',
      });
    }
    const reason = 'cancelled by an operator';
    if (this.#approvals.isApproved(session.sid)) await this.deny(sessionId, reason);
    else session.cancelByOperator(reason);
    await new Promise<void>((resolve) => {
      const stop = deps.clock.after(CANCEL_TIMEOUT_MS, resolve);
      session.onEnd(() => {
        stop();
        resolve();
      });
    });
    return this.get(sessionId);
  }

  /** An ambiguous id is refused: an approval must reach the question that the operator read. */
  #change(id: string): ChangeSession | undefined {
    const { changes, deps } = this.#services;
    const [found, ...more] = changes.list().filter(({ sessionId }) => sessionId.startsWith(id));
    if (found === undefined || id === '') return undefined;
    const count = more.length + deps.sessions.startingWith(id).length;
    if (count > 0) throw ambiguousSessionId(id, count + 1);
    return found;
  }

  #view(known: KnownSession): SessionResponse {
    const { signed, view } = known;
    return sessionView(
      known,
      this.#services.registry.kindOf(signed.proposal).describe(signed, view),
    );
  }
}
