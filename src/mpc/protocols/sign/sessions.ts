/**
 * Opens this host's signing sessions and coordinates those that serve the same request. Several
 * hosts can propose an equal request at once. An arbiter then makes all sessions but one yield that
 * item. The first result (the record of a finished signature) ends it in the other sessions, so that every
 * requester gets the same signature (invariant S6 in src/INVARIANTS.md).
 * @module
 */

import type { KeyId, PeerId, RequestId, SessionId } from '../../../base/brands.ts';
import { isDelegate } from '../../keys/delegates.ts';
import { isPrivate } from '../../policy/private-results.ts';
import type { SigningRequest } from '../../policy/request.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import type { AdmittedSigning } from './admit.ts';
import { Arbitration } from './arbiter.ts';
import type { SignContext } from './context.ts';
import { recordedOf } from './details.ts';
import type { ArbiterEvent } from './machine/arbiter.ts';
import type { VerifiedResult } from './machine/result.ts';
import type { SigningStart } from './machine/types.ts';
import type { SigningSessionContext } from './session.ts';
import { SigningSession } from './session.ts';
import { SessionItem } from './session-item.ts';

/** An item with the session that runs it. */
export interface RunningItem {
  readonly session: SigningSession;
  readonly item: SessionItem;
}

export class SigningSessions {
  readonly #context: SigningSessionContext;
  readonly #arbitration: Arbitration;
  /** The admitted items that have not ended and may share a signature, by request. */
  readonly #rivals = new Map<RequestId, readonly RunningItem[]>();

  constructor(context: SignContext) {
    this.#arbitration = new Arbitration(context.deps.clock, (requestId, { sid, supersession }) => {
      const ruled = this.itemsOf(requestId).find(({ session }) => session.sid === sid);
      ruled?.session.applyRuling(ruled.item, supersession);
    });
    this.#context = {
      ...context,
      admitted: (session, item) => this.#onAdmitted(session, item),
      shareWiped: (session) => this.#onShareWiped(session),
      released: (item, effect) => this.#arbitrate(effect, item),
      refused: ({ content }) => this.#rankStuck(content.requestId),
      learnResult: ({ signed, content }, result) => this.learnResult(signed, result, content),
    };
    context.otSetups.changed.add(() => {
      for (const session of this.list()) session.onSetupsChanged();
    });
  }

  get timers(): number {
    return this.#arbitration.timers;
  }

  /** All signing sessions in memory, including ended ones. */
  list(): readonly SigningSession[] {
    return this.#context.registry.listOf(SigningSession);
  }

  /** The signing sessions that have not ended. */
  running(): readonly SigningSession[] {
    return this.#context.registry.running().filter((session) => session instanceof SigningSession);
  }

  find(sid: SessionId): SigningSession | undefined {
    return this.#context.registry.findOf(SigningSession, sid);
  }

  /** The sessions that are working on a request, except those that make a `fresh` signature. */
  itemsOf(requestId: RequestId): readonly RunningItem[] {
    return this.#rivals.get(requestId) ?? [];
  }

  /**
   * Opens a signing session. The state machine starts while the session's record is being written,
   * so that the two overlap. The machine's messages are held back until the write has finished.
   * @param informed the peers that already have the proposal (the signed request that starts the
   * session).
   * @throws BAD_MESSAGE if the proposal does not match its requests; the refusal of the only item.
   * The caller must then wipe the share.
   */
  async open(
    { items: requests, ...given }: AdmittedSigning & Pick<SigningStart, 'signed' | 'countFrom'>,
    body: ProposeBody,
    informed: readonly PeerId[],
  ): Promise<SigningSession> {
    const { registry, options } = this.#context;
    const items = requests.map((request, position) => {
      const item = new SessionItem(this.#context, given.signed, position, request);
      const { verdict } = request;
      const error = verdict instanceof Promise ? undefined : item.decide(verdict);
      if (error !== undefined && requests.length === 1) throw error;
      return item;
    });
    const start = {
      ...given,
      boot: options.boot,
      items: items.map(({ content }) => content),
      pending: items.flatMap(({ isOpen, position }) => (isOpen ? [] : [position])),
      results: items.flatMap(({ verdict }) => verdict?.result ?? []),
    };
    const session = new SigningSession(this.#context, start, items, body, informed);
    const record = { participating: true, sync: false, ...recordedOf(items) };
    const written = registry.register(session, given.key.threshold, record);
    registry.begin(session);
    for (const item of items.filter(({ verdict }) => verdict === undefined)) {
      const later = Promise.resolve(requests[item.position]?.verdict);
      void later.then((verdict) => verdict && session.decide(item, verdict));
    }
    await written;
    if (registry.closed) session.close();
    else session.release();
    return session;
  }

  /** Stores the verified result of an item, and ends the same request in other sessions. */
  learnResult(
    { sid, proposal: { proposer } }: SignedProposal<SignProposal>,
    result: VerifiedResult,
    request: SigningRequest,
  ): void {
    const { requestId } = result.record;
    const { results, self, background } = this.#context;
    if (isPrivate(request)) {
      const holders = request.key.parties.map(({ peerId }) => peerId);
      results.keepPrivate(sid, result, new Set([proposer, ...holders]));
    } else {
      results.keep(sid, result, result.author === self ? 'author' : 'witness');
    }
    if (request.clearance)
      background("store a CA's signature", request.clearance.signed(result.record.signature));
    for (const { session } of this.itemsOf(requestId))
      if (session.sid !== sid) session.offer([result.envelope]);
  }

  onPeer(peer: PeerId, connected: boolean): void {
    if (!connected) {
      this.#arbitration.onDisconnected(peer);
      this.#context.results.onDisconnected(peer);
      for (const session of this.list()) {
        // The peer may have disconnected because it was removed from the cluster. Its requests are
        // then no longer allowed.
        session.recheck();
        session.onDisconnected(peer);
      }
    }
    for (const requestId of [...this.#rivals.keys()]) this.#rankStuck(requestId);
  }

  /** Cancels this host's part in every running session of a key. */
  cancelAll(keyId: KeyId, reason: string): void {
    for (const session of this.running()) {
      if (session.signed.proposal.keyId === keyId) session.cancel(this.#context.self, reason);
    }
  }

  close(): void {
    this.#arbitration.close();
  }

  /** A delegate's concurrent sessions share their OT setups, which must not outlive the last one. */
  #onShareWiped({ key }: SigningSession): void {
    const { self, otSetups } = this.#context;
    if (!isDelegate(key, self)) return;
    const isInUse = this.running().some((one) => one.hasKeyShare && one.key.keyId === key.keyId);
    if (!isInUse) otSetups.onDelegateShareWiped(key.keyId);
  }

  #arbitrate(event: ArbiterEvent, { content, signed }: SessionItem): void {
    this.#arbitration.step(event, content.requestId, signed);
  }

  #onAdmitted(session: SigningSession, item: SessionItem): void {
    const { requestId } = item.content;
    if (session.signed.proposal.fresh || item.ended) return;
    this.#rankStuck(requestId);
    this.#rivals.set(requestId, [...this.itemsOf(requestId), { session, item }]);
    this.#arbitrate({ type: 'opened' }, item);
    item.onEnd(() => {
      const others = this.itemsOf(requestId).filter((other) => other.item !== item);
      if (others.length > 0) this.#rivals.set(requestId, others);
      else this.#rivals.delete(requestId);
      this.#arbitrate({ type: 'ended' }, item);
    });
    // Another session may have produced a result while this item was being admitted. Offer that
    // result, or this session would produce a second signature (invariant S6).
    const known = this.#context.results.ofRequest(requestId);
    if (known !== undefined) session.offer([known]);
  }

  /**
   * Tells the arbiter which sessions cannot reach the threshold for a request, so that it ranks them
   * last. This must run whenever one may have become stuck or unstuck. Otherwise hosts could rank the
   * sessions differently and deadlock.
   */
  #rankStuck(requestId: RequestId): void {
    for (const { session, item } of this.itemsOf(requestId)) {
      if (session.refusalsOf(item).size > 0)
        this.#arbitrate({ type: session.isStuck(item) ? 'stuck' : 'able' }, item);
    }
  }
}
