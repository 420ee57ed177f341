/**
 * The sessions as this node's operator sees them, and the operator's decisions: approve, deny,
 * cancel. Changes of keys that wait for operators are listed among them.
 * @module
 */
import type { ChangeId, SessionId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { ReviewDocument, SessionDocument } from '../api/documents.ts';
import type { ChangeSession } from '../changes/document.ts';
import type { Content } from '../policy/request.ts';
import { isSigning, requestTagOf } from '../proposal.ts';
import { DealtSession } from '../protocols/dkg/dealt-session.ts';
import { isRefresh } from '../protocols/dkg/machine/reshare-rules.ts';
import { SigningSession } from '../protocols/sign/signing-session.ts';
import { requestDetails } from '../review/message.ts';
import { sendCancel } from '../runtime/propose.ts';
import type { Services } from '../runtime/services.ts';
import type { Sessions } from '../runtime/sessions.ts';
import { isSameApprovalScope } from '../sessions/approvals.ts';
import { ambiguousSessionId, type KnownSession } from '../sessions/store.ts';
import type { KeyInfo, Proposal, SignedProposal, SignProposal } from '../types.ts';
import { sessionDocument } from './documents.ts';

/** What an operator is asked to sign. */
interface Shown extends Omit<Content, 'message'> {
  readonly message: Uint8Array;
}

/** The longest wait for the end of a cancelled session before it is shown, in ms. */
const CANCEL_MS = 1_000;

type BookServices = Pick<Services, 'deps' | 'self' | 'changes' | 'results' | 'traces'>;

/** The word of a party may take as long to come. In ms. */
const NEWS_MS = 5_000;
const WHOLE_ID = /^[0-9a-f]{64}$/;

/** Ids may be cut to a prefix that only one session has. */
export class SessionBook {
  readonly #services: BookServices;
  readonly #registry: Pick<Sessions, 'find' | 'live'>;

  constructor(services: BookServices, registry: Pick<Sessions, 'find' | 'live'>) {
    this.#services = services;
    this.#registry = registry;
  }

  /** Newest first; changes of keys stand before all others. */
  list(): readonly SessionDocument[] {
    const { changes, deps } = this.#services;
    return [...changes.list(), ...deps.sessions.list().map((known) => this.#document(known))];
  }

  /** Those of {@link list} that wait for this host's operator. */
  waiting(): readonly SessionDocument[] {
    const { changes, deps } = this.#services;
    const asked = changes
      .list()
      .filter(({ change }) => change.state === 'open' && change.answer === 'waiting');
    const signatures = this.#registry
      .live()
      .filter((live) => live instanceof SigningSession && live.approval?.state === 'waiting')
      .flatMap(({ sealed }) => deps.sessions.get(sealed.sid) ?? [])
      .map((known) => this.#document(known));
    return [...asked, ...signatures.reverse()];
  }

  /** @throws NOT_FOUND, CONFLICT. */
  get(id: string): SessionDocument {
    return this.#change(id) ?? this.#document(this.#services.deps.sessions.find(id));
  }

  /**
   * As `get`. Of a key's session it names the addresses, and reads there what did not come here:
   * the end of other parties, or the whole session if its id is given in full.
   * @throws NOT_FOUND, CONFLICT.
   */
  async look(id: string): Promise<SessionDocument> {
    if (this.#change(id) !== undefined) return this.get(id);
    const { traces, deps } = this.#services;
    const { sessions, clock } = deps;
    const isNew = WHOLE_ID.test(id) && sessions.get(id as SessionId) === undefined;
    const left = isNew ? await traces.read(id as SessionId) : undefined;
    const known = left ?? sessions.find(id);
    if (isSigning(known.signed)) return this.#document(known);
    const { endedAtMs = Number.POSITIVE_INFINITY } = known.view;
    if (left === undefined && clock.wallMs() - endedAtMs > NEWS_MS) await traces.complete(known);
    const now = left ?? sessions.get(known.signed.sid) ?? known;
    return { ...this.#document(now), addresses: traces.places(now) };
  }

  /**
   * The bytes that a signature is asked for. The disk has only their hash.
   * @throws NOT_FOUND for a session that is not known, or has no message here; CONFLICT; TOO_LARGE
   * above 1 MiB.
   */
  content(id: string): Shown {
    const { sid } = this.#services.deps.sessions.find(id).signed;
    const live = this.#registry.find(sid);
    if (live instanceof SigningSession) {
      const { message, shown } = live.content;
      if (message instanceof Uint8Array) return { message, shown };
      throw new BzzzError('TOO_LARGE', `the message has ${message.length} bytes`, {
        why: 'up to 1 MiB are shown',
        hint: 'compare the SHA-256 in `bzzz session show` with that of the file',
      });
    }
    throw new BzzzError('NOT_FOUND', `no message of session ${sid} is here`, {
      why: 'it is not for a signature, or it is over: messages are kept in memory only',
      hint: 'ask the host that requested the signature',
    });
  }

  /**
   * Decodes the message of the session that `approve` would approve with the same ID.
   * @throws NOT_FOUND; CONFLICT unless it is a running signing session.
   */
  review(id: string): ReviewDocument {
    const { sid, content } = this.#waiting(id);
    return { sessionId: sid, details: requestDetails(content) };
  }

  /** @throws NOT_FOUND; CONFLICT when it waits for no answer here; SHARE_CORRUPT, DISK_FAILED. */
  async approve(id: string): Promise<SessionDocument> {
    const change = this.#change(id);
    if (change !== undefined) {
      await this.#services.changes.approve(change.sessionId as ChangeId);
      return this.get(change.sessionId);
    }
    const session = this.#waiting(id);
    await session.approve();
    return this.get(session.sid);
  }

  /**
   * Also takes back an earlier yes, until there is a signature. This host withdraws at once, and
   * the no is on the disk when this resolves.
   * @throws NOT_FOUND; CONFLICT when it waits for no answer here; DISK_FAILED.
   */
  async deny(id: string, reason: string): Promise<SessionDocument> {
    const change = this.#change(id);
    if (change !== undefined) {
      await this.#services.changes.deny(change.sessionId as ChangeId, reason);
      return this.get(change.sessionId);
    }
    const { signed: sealed } = this.#services.deps.sessions.find(id);
    const denied = isSigning(sealed) ? await this.#deny(sealed, reason) : undefined;
    // Throws, because nothing here waits for an answer.
    if (denied === undefined) this.#waiting(id).deny(reason);
    return this.get(denied ?? sealed.sid);
  }

  /**
   * On a holder whose operator approved it, this takes the yes back.
   * @throws NOT_FOUND; CONFLICT when it has ended or has no machine here; DISK_FAILED.
   */
  async cancel(id: string): Promise<SessionDocument> {
    const { state, sessionId, change } = this.get(id);
    if (change !== undefined) {
      throw new BzzzError('CONFLICT', `a change of key ${change.key} cannot be cancelled`, {
        hint:
          change.answer === 'none'
            ? 'operators of its holders answer it'
            : `say no to it: bzzz session deny ${sessionId.slice(0, 16)}`,
      });
    }
    const { self, deps } = this.#services;
    const live = this.#registry.find(sessionId as SessionId);
    if (live === undefined || live.ended) {
      throw new BzzzError('CONFLICT', `session ${sessionId} is ${state}, and not under way here`, {
        hint:
          this.#answer(deps.sessions.find(sessionId).signed) === 'yes'
            ? `take back your yes to its request: bzzz session deny ${sessionId.slice(0, 16)}`
            : 'only a session under way can be cancelled',
      });
    }
    const reason = 'cancelled by an operator';
    const isApproved = live instanceof SigningSession && live.approval?.state === 'approved';
    if (isApproved) await this.deny(sessionId, reason);
    else live.cancel(self, reason);
    if (live instanceof DealtSession && live.sealed.proposal.proposer === self) {
      sendCancel(live, reason, this.#services);
    }
    await new Promise<void>((resolve) => {
      const stop = deps.clock.after(CANCEL_MS, resolve);
      live.onEnd(() => {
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

  /**
   * Ends all that a yes to the question holds up, and the session that asks it.
   * @returns the last session that was denied; undefined if there is neither answer nor question.
   */
  async #deny(
    sealed: SignedProposal<SignProposal>,
    reason: string,
  ): Promise<SessionId | undefined> {
    const { sessions, clock, logger, emit } = this.#services.deps;
    const { proposal } = sealed;
    const running = this.#running(proposal).filter(({ approval, sealed: { proposal: other } }) =>
      approval?.state === 'waiting'
        ? requestTagOf(other) === requestTagOf(proposal)
        : approval?.state === 'approved',
    );
    // A no can be said again: it may not have reached the disk.
    if (running.length === 0 && this.#answer(sealed) === undefined) return undefined;
    for (const live of running) live.deny(reason);
    const last = running.at(-1)?.sealed ?? sealed;
    await sessions.approvals.put(last.proposal, { answer: 'no', reason }, clock.wallMs());
    if (running.length > 0) return last.sid;
    const { key, purpose, requester, messageHash } = this.get(last.sid);
    const question = { key, purpose, requester, messageHash };
    const said = { sessionId: last.sid, state: 'denied', ...question, reason };
    logger.info(said, 'approval: denied');
    emit('session.approval', said);
    return last.sid;
  }

  /**
   * The session that an operator answers. A request that waits for long takes several, one after
   * the other; the id of each of them leads to the one that runs.
   */
  #waiting(id: string): SigningSession {
    const { signed: sealed, view } = this.#services.deps.sessions.find(id);
    const { sid, proposal } = sealed;
    const live = this.#registry.find(sid);
    const next = live?.ended === false ? undefined : this.#nextOf(proposal);
    const found = next ?? live;
    if (found instanceof SigningSession) return found;
    throw new BzzzError('CONFLICT', `session ${sid} is ${view.state}, and waits for no answer`, {
      hint: '`bzzz session ls` shows what waits',
    });
  }

  /** What this node's operator said, as far as it counts for the next session of the request. */
  #answer(sealed: SignedProposal): 'yes' | 'no' | undefined {
    const { sessions, clock } = this.#services.deps;
    if (!isSigning(sealed)) return undefined;
    return sessions.approvals.find(sealed.proposal, clock.wallMs())?.answer;
  }

  /** The running session of the same request. */
  #nextOf(proposal: Proposal): SigningSession | undefined {
    if (proposal.kind !== 'sign') return undefined;
    const asking = requestTagOf(proposal);
    return this.#running(proposal).find((live) => requestTagOf(live.sealed.proposal) === asking);
  }

  /** The running sessions that an answer to a proposal may count for. */
  #running(proposal: SignProposal): readonly SigningSession[] {
    return this.#registry
      .live()
      .filter(
        (live): live is SigningSession =>
          live instanceof SigningSession &&
          !live.ended &&
          isSameApprovalScope(live.sealed.proposal, proposal),
      );
  }

  #document(known: KnownSession): SessionDocument {
    const { sid, proposal } = known.signed;
    const live = this.#registry.find(sid);
    const { approval, refusals } =
      live instanceof SigningSession ? live : { approval: undefined, refusals: new Map() };
    const signers = this.#services.results.signersOf(sid);
    return sessionDocument(known, this.#keyOf(proposal), {
      approval,
      signers,
      refusals,
      isRefresh: this.#isRefresh(proposal),
    });
  }

  /** Also false for a change of an epoch that this node does not know. */
  #isRefresh(proposal: Proposal): boolean {
    if (proposal.kind !== 'reshare') return false;
    const epochs = this.#services.deps.keyring.epochsOf(proposal.keyId);
    const before = epochs.find(({ epoch }) => epoch === proposal.keyEpoch);
    return before !== undefined && isRefresh(proposal, before);
  }

  #keyOf(proposal: Proposal): KeyInfo | undefined {
    if (proposal.kind === 'keygen') return undefined;
    return this.#services.deps.keyring.byId(proposal.keyId)?.key;
  }
}
