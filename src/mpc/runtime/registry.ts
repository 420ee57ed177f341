/**
 * The sessions of this node: opens them, feeds them messages from the network, and closes them some
 * time after their end. `party.ts` makes the one registry. No session speaks before its record is
 * written.
 * @module
 */
import type { KeyId, PeerId, RequestId, SessionId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Cancel } from '../../base/ports.ts';
import { TokenLedger } from '../join-token.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import { type PolicyContext, sizeOf } from '../policy/policy.ts';
import { isPrivate } from '../policy/private-results.ts';
import type { SigningRequest } from '../policy/request.ts';
import { DealtSession } from '../protocols/dkg/dealt-session.ts';
import { KeygenSession } from '../protocols/dkg/keygen-session.ts';
import type { OldEpoch } from '../protocols/dkg/machine/reshare-dealing.ts';
import { dealtSession, readPersisted } from '../protocols/dkg/recover.ts';
import { ReshareSession, requireUnlocked } from '../protocols/dkg/reshare-session.ts';
import type { RepairStart } from '../protocols/repair/machine/types.ts';
import { RepairSession } from '../protocols/repair/repair-session.ts';
import { Arbitration } from '../protocols/sign/arbiter.ts';
import type { VerifiedResult } from '../protocols/sign/machine/result.ts';
import type { SigningStart } from '../protocols/sign/machine/types.ts';
import { type SigningHost, SigningSession } from '../protocols/sign/signing-session.ts';
import { isSameApprovalScope } from '../sessions/approvals.ts';
import type { RegisterOptions } from '../sessions/store.ts';
import type {
  DkgProposal,
  KeygenProposal,
  ReshareProposal,
  SignedProposal,
  SignProposal,
} from '../types.ts';
import { checkStart } from './admit.ts';
import { EndedSessions } from './ended-sessions.ts';
import { Inbound } from './inbound.ts';
import type { Ended, Live } from './live.ts';
import { SessionNewsService } from './news.ts';
import type { Services } from './services.ts';
import { onEvent, onUnknownEvent } from './session-events.ts';
import { SessionReports } from './session-reports.ts';
import type { AnySession, Sessions } from './sessions.ts';
import { Watch } from './watchdog.ts';
import { type ProposeBody, TOPICS, wire } from './wire.ts';

/**
 * How long a message waits for a party of a session that needs them all. On a busy machine, one
 * that got another address is connected again after 15 s.
 */
const DEALT_TTL_MS = 60_000;

const UNFINISHED_PER_PROPOSER = 64;

/** Every session with a machine here. */
export class SessionRegistry implements Sessions {
  readonly reports: SessionReports;
  readonly #services: Services;
  /** The part of this node that sessions can use. */
  readonly #host: SigningHost;
  readonly #live = new Map<SessionId, AnySession>();
  readonly #ended = new EndedSessions((sid) => this.#live.delete(sid));
  readonly #opening = new Map<SessionId, Promise<void>>();
  readonly #inbound: Inbound;
  readonly #watch: Watch;
  readonly #news: SessionNewsService;
  readonly #arbitration: Arbitration;
  #unsubscribe: Cancel | undefined;
  #draining = false;
  #closed = false;

  constructor(services: Services) {
    this.#services = services;
    const { deps, options, self, clusterId, latency, background } = services;
    this.#arbitration = new Arbitration(deps.clock, ({ sid, standBack }) => {
      const live = this.#live.get(sid);
      if (live instanceof SigningSession) live.rule(standBack);
    });
    this.#watch = new Watch(deps, options.stallMs ?? 10_000, () => this.live());
    this.#news = new SessionNewsService({
      ...deps,
      clusterId,
      onEvent: (opened) => onEvent(opened, services),
      onUnknownEvent: (opened) => onUnknownEvent(opened, services),
      onProposal: (sealed) => this.#watch.observe(sealed),
    });
    this.reports = new SessionReports({ ...deps, self, latency, background, news: this.#news });
    this.#host = {
      ...services,
      reports: this.reports,
      send: (sid, to, envelope) => this.send(sid, to, envelope),
      over: (live, end) => this.#over(live, end),
      released: ({ sealed }, effect) => this.#arbitration.step(effect, sealed),
      refused: ({ sealed }) => this.#rankStuck(sealed.proposal.requestId),
      learnResult: (start, result) => this.learnResult(start.sealed, result, start),
    };
    this.#inbound = new Inbound({ ...services, ledger: new TokenLedger(), registry: this });
  }

  /** Sessions that have not ended. */
  get liveSessions(): number {
    return this.live().filter(({ ended }) => !ended).length;
  }

  get draining(): boolean {
    return this.#draining;
  }

  /** Running timers; none is left when no session runs. */
  get timers(): number {
    const sessions = this.live().reduce((sum, { timers }) => sum + timers, 0);
    const parts = [this.#inbound, this.#arbitration, this.#watch, this.#news, this.reports];
    return parts.reduce((sum, { timers }) => sum + timers, sessions);
  }

  get policy(): PolicyContext {
    const { self, deps } = this.#services;
    return {
      self,
      roster: deps.roster(),
      draining: this.#draining,
      running: this.live()
        .filter(({ ended }) => !ended)
        .map(({ sealed, body }) => ({
          proposer: sealed.proposal.proposer,
          bytes: sizeOf(body),
        })),
      suites: deps.suites,
      hasRoom: (creator) => deps.keyring.hasRoom(creator),
      wallMs: deps.clock.wallMs(),
    };
  }

  live(): readonly AnySession[] {
    return [...this.#live.values()];
  }

  find(sid: SessionId): AnySession | undefined {
    return this.#live.get(sid);
  }

  has(sid: SessionId): boolean {
    return this.#live.has(sid);
  }

  /** Watches a session that others run until it ends. */
  observe(sealed: SignedProposal): void {
    this.#watch.observe(sealed);
  }

  nameTaken(name: string, exceptImportsOf?: Uint8Array): boolean {
    const { deps, gatherings } = this.#services;
    if (deps.keyring.byName(name).length > 0 || gatherings.nameTaken(name)) return true;
    return this.live().some(
      (live) =>
        live instanceof KeygenSession &&
        live.sealed.proposal.name === name &&
        !(exceptImportsOf !== undefined && live.imports(exceptImportsOf)) &&
        (!live.ended || live.pending),
    );
  }

  /** Answers peers from now on. */
  start(): void {
    this.#inbound.start();
    this.#unsubscribe = this.#services.deps.direct.onPeer((peer, live) => {
      if (!live) this.#arbitration.gone(peer);
      for (const session of this.live()) {
        if (live && session instanceof DealtSession) session.met(peer);
        else if (!live && session instanceof SigningSession) {
          // It may be gone because it was removed.
          session.recheck();
          session.gone(peer);
        }
      }
      this.#rankStuck();
    });
    this.#news.start();
    this.#watch.resume();
  }

  /** Refuses new sessions from now on; running ones go on. */
  drain(): void {
    this.#draining = true;
  }

  /** Ends every session's machine, with all that it holds. */
  close(): void {
    this.#closed = true;
    for (const live of this.#live.values()) live.close();
    this.#live.clear();
    this.#ended.clear();
    this.#arbitration.close();
    this.#unsubscribe?.();
    this.reports.close();
    this.#inbound.close();
    this.#news.close();
    this.#watch.close();
  }

  /** Opens a key generation that this node may take part in. The machine remembers it durably. */
  async openKeygen(
    sealed: SignedProposal<KeygenProposal>,
    body: ProposeBody,
  ): Promise<KeygenSession> {
    const session = new KeygenSession(this.#host, sealed, body);
    // A party takes part from its stored `accepted` on; a proposer that is no party, from now.
    const participating = !session.parties.includes(this.#services.self);
    await this.#open(session, session.parties.length, { participating, sync: false });
    return session;
  }

  /** Opens a refresh or a reshare; see {@link openKeygen}. */
  async openReshare(
    sealed: SignedProposal<ReshareProposal>,
    body: ProposeBody,
    old: OldEpoch,
  ): Promise<ReshareSession> {
    const session = new ReshareSession(this.#host, sealed, body, old);
    const participating = !session.parties.includes(this.#services.self);
    await this.#open(session, session.parties.length, { participating, sync: false });
    return session;
  }

  /** Opens the repair of a share. */
  async openRepair(start: RepairStart, body: ProposeBody): Promise<RepairSession> {
    const session = new RepairSession(this.#host, start, body);
    await this.#open(session, session.parties.length, { participating: true, sync: true });
    return session;
  }

  /**
   * One change of an epoch at a time: a seat that agreed to one agrees to no other.
   * @throws CONFLICT.
   */
  checkUnlocked(proposal: ReshareProposal): void {
    requireUnlocked(this.live(), proposal, this.#services.deps);
  }

  /**
   * A session that this node attested waits for its outcome without a deadline, with a share on
   * disk. @throws BUSY if too many sessions of this proposer do.
   */
  checkUnfinished(proposer: PeerId, isHandover = false): void {
    const count = this.live().filter(
      (live) => live.pending && live.sealed.proposal.proposer === proposer,
    ).length;
    // Handovers get more, so that the refreshes that a holder stalls cannot block its removal.
    if (count < UNFINISHED_PER_PROPOSER * (isHandover ? 2 : 1)) return;
    throw new BzzzError('BUSY', `${count} key sessions of ${proposer} have not finished`, {
      hint: 'start their participants, or ask on another host',
    });
  }

  /**
   * Opens a signing session.
   * @param informed peers that have the proposal.
   * @throws BAD_MESSAGE when the proposal does not fit its request; what `checkStart` throws.
   */
  async openSigning(
    given: SigningStart,
    body: ProposeBody,
    informed: readonly PeerId[],
  ): Promise<SigningSession> {
    const start = checkStart(given, this.#services);
    const session = new SigningSession(this.#host, start, body, informed);
    const options = { participating: true, sync: false, meta: start.meta };
    const remembered = this.#remember(session, start.key.threshold, options);
    // The machine works while the record is written; its messages wait for that.
    this.#begin(session);
    try {
      await remembered;
    } catch (error) {
      this.#arbitration.step({ type: 'ended' }, session.sealed);
      throw error;
    }
    if (this.#closed) session.close();
    else session.release();
    return session;
  }

  /** Takes a session that ends in a certificate up again as the disk has it. */
  resumeDealt(sealed: SignedProposal<DkgProposal>): Promise<void> {
    return this.once(sealed.sid, async () => {
      if (this.#live.has(sealed.sid)) return;
      const persisted = await readPersisted(sealed, this.#host, this);
      if (persisted === undefined || this.#closed) return;
      const session = dealtSession(sealed, this.#host);
      const options = { participating: true, sync: true };
      const { parties } = session;
      await this.#services.deps.sessions.register(sealed, parties, parties.length, options);
      if (this.#closed) return;
      // Only now: before `resume`, the machine does not know that it attested, and would refuse.
      this.#live.set(sealed.sid, session);
      this.#watch.wake();
      session.resume(persisted);
    });
  }

  /** A key, or new terms of one, are known. */
  renewed(entry: KeyEntry): void {
    const { deps, background } = this.#services;
    if (entry.retirement !== undefined) this.endSigning(entry.key.keyId, 'the key was retired');
    background(
      'forget answers to former requesters',
      deps.sessions.approvals.deleteDisallowed(entry.key),
    );
    for (const live of this.live()) {
      if (live instanceof SigningSession) live.recheck();
      if (live.sid === entry.key.sid && live instanceof DealtSession) live.certify(entry.newest);
      else if (live instanceof ReshareSession) live.passedBy(entry);
    }
  }

  endImports(groupKey: Uint8Array): void {
    for (const live of this.live()) {
      if (live instanceof KeygenSession && live.imports(groupKey)) {
        live.abandon({ code: 'CANCELLED', message: 'the operator imported the key again' });
      }
    }
  }

  endResharing(keyId: KeyId, reason: string): void {
    for (const live of this.live()) {
      if (live instanceof ReshareSession && live.sealed.proposal.keyId === keyId) {
        live.abandon({ code: 'CANCELLED', message: reason });
      }
    }
  }

  endSigning(keyId: KeyId, reason: string): void {
    for (const live of this.live()) {
      const { proposal } = live.sealed;
      if (proposal.kind !== 'sign' || proposal.keyId !== keyId || live.ended) continue;
      live.cancel(this.#services.self, reason);
    }
  }

  send(sid: SessionId, to: readonly PeerId[], envelope: Uint8Array): void {
    const { self, deps } = this.#services;
    const body = wire.message(sid, envelope);
    const ttlMs = this.#live.get(sid) instanceof DealtSession ? DEALT_TTL_MS : undefined;
    for (const peer of to) {
      if (peer === self) continue;
      deps.direct.send(peer, TOPICS.message, body, ttlMs).catch((error: unknown) => {
        const { code } = toBzzzError(error);
        deps.logger.debug({ sessionId: sid, peer, code }, 'a session message was not heard');
      });
    }
  }

  /** A valid result that ended a session. Other sessions of the request end with it. */
  learnResult(
    { sid, proposal: { proposer } }: SignedProposal<SignProposal>,
    result: VerifiedResult,
    request: SigningRequest,
  ): void {
    const { requestId } = result.record;
    const { results, self, deps, background } = this.#services;
    if (isPrivate(request)) {
      const holders = request.key.parties.map(({ peerId }) => peerId);
      results.keepPrivate(sid, result, new Set([proposer, ...holders]));
    } else {
      results.keep(sid, result, result.author === self ? 'author' : 'witness');
    }
    background('forget an operator’s answer', deps.sessions.approvals.deleteForRequest(requestId));
    const made = this.#live.get(sid);
    for (const live of this.live()) {
      if (!(live instanceof SigningSession) || live.sid === sid || live.ended) continue;
      const { proposal } = live.sealed;
      if (proposal.requestId !== requestId) continue;
      if (!proposal.fresh) live.offer(result.envelope);
      else if (
        made instanceof SigningSession &&
        isSameApprovalScope(made.sealed.proposal, proposal)
      ) {
        live.spend();
      }
    }
  }

  #over(live: Live, end: Ended<object>): void {
    const { deps, background } = this.#services;
    if (end.state === 'completed') {
      background('note the end of a session', deps.sessions.markCompleted(live.sid));
      if (live instanceof RepairSession) this.#signAgain(live.sealed.proposal.keyId);
    }
    this.reports.end(live, end);
    if (live instanceof SigningSession) this.#arbitration.step({ type: 'ended' }, live.sealed);
    this.#ended.add(live);
  }

  // -- housekeeping

  /** A share may be back: signing sessions of this node that began without it can use it now. */
  #signAgain(keyId: KeyId): void {
    for (const live of this.live()) {
      if (!(live instanceof SigningSession) || live.sealed.proposal.keyId !== keyId) continue;
      this.#services.background('sign with a share that is back', live.regain());
    }
  }

  async #open(session: AnySession, needed: number, options: RegisterOptions): Promise<void> {
    await this.#remember(session, needed, options);
    if (this.#closed) session.close();
    else this.#begin(session);
  }

  async #remember(session: AnySession, needed: number, options: RegisterOptions): Promise<void> {
    const { sid, sealed, parties } = session;
    // Added before the first await: it reserves the key's name, and a second proposal finds it.
    this.#live.set(sid, session);
    this.reports.meter.begin(sid);
    try {
      // Stored before it sends: a party that forgets what it has signed would be blamed.
      await this.#services.deps.sessions.register(sealed, parties, needed, options);
    } catch (error) {
      session.close();
      this.#live.delete(sid);
      this.reports.forget(sid);
      throw error;
    }
  }

  #begin(session: AnySession): void {
    const { sid } = session;
    this.reports.begin(session);
    if (session instanceof SigningSession) {
      this.#rankStuck(session.sealed.proposal.requestId);
      this.#arbitration.step({ type: 'opened' }, session.sealed);
      this.#offerKnown(session);
    }
    session.start();
    for (const { from, envelope } of this.#inbound.takeEarly(sid)) session.receive(from, envelope);
    this.#watch.wake();
  }

  /**
   * Ranks sessions that cannot end with a signature now behind others of their request. Must be
   * called whenever that may have changed: holders that rank sessions differently wait for each
   * other.
   * @param only of this request. @default all
   */
  #rankStuck(only?: RequestId): void {
    for (const live of this.live()) {
      if (!(live instanceof SigningSession) || live.ended || !live.wasRefused) continue;
      if (only !== undefined && live.sealed.proposal.requestId !== only) continue;
      this.#arbitration.step({ type: live.isStuck ? 'stuck' : 'able' }, live.sealed);
    }
  }

  /**
   * Another session may have got a result while this one opened; without it, both would sign (S6).
   */
  #offerKnown(session: SigningSession): void {
    const { fresh, requestId } = session.sealed.proposal;
    const known = fresh ? undefined : this.#services.results.ofRequest(requestId);
    if (known !== undefined) session.offer(known);
  }

  /** One opening per session at a time; later callers get the first one's outcome. */
  once(sid: SessionId, work: () => Promise<void>): Promise<void> {
    const running = this.#opening.get(sid);
    if (running !== undefined) return running;
    const promise = work().finally(() => this.#opening.delete(sid));
    this.#opening.set(sid, promise);
    return promise;
  }
}
