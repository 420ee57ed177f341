/**
 * Opens this host's signing sessions and coordinates those that serve the same request. Several
 * hosts can propose an equal request at once. An arbiter then makes all sessions but one yield. The
 * first result (the record of a finished signature) ends the other sessions, so that every
 * requester gets the same signature (invariant S6 in src/INVARIANTS.md).
 * @module
 */

import type { KeyId, PeerId, RequestId, SessionId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import { isDelegate } from '../../keys/delegates.ts';
import { checkRequester } from '../../policy/policy.ts';
import { isPrivate } from '../../policy/private-results.ts';
import type { SigningRequest } from '../../policy/request.ts';
import { hashRequest } from '../../policy/request.ts';
import { hasFlag } from '../../proposal.ts';
import { verifyEvidence } from '../../runtime/users.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import { openMeta } from '../../sessions/meta.ts';
import { type ClientClaim, clientClaim, openOrigin } from '../../sessions/origin.ts';
import { optionsOf } from '../../signing-options.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import { checkAllowed, checkSessionUser } from './admit.ts';
import { Arbitration } from './arbiter.ts';
import type { SignContext } from './context.ts';
import { unpackResult } from './machine/messages.ts';
import type { VerifiedResult } from './machine/result.ts';
import { openResult, verifyResult } from './machine/result.ts';
import type { SigningStart } from './machine/types.ts';
import type { SigningSessionContext } from './session.ts';
import { SigningSession } from './session.ts';

export class SigningSessions {
  readonly #context: SigningSessionContext;
  readonly #arbitration: Arbitration;

  constructor(context: SignContext) {
    this.#arbitration = new Arbitration(context.deps.clock, ({ sid, supersession }) =>
      this.find(sid)?.applyRuling(supersession),
    );
    this.#context = {
      ...context,
      starting: (session) => this.#onStarting(session),
      ended: ({ signed }) => this.#arbitration.step({ type: 'ended' }, signed),
      shareWiped: (session) => this.#onShareWiped(session),
      released: ({ signed }, effect) => this.#arbitration.step(effect, signed),
      refused: ({ signed }) => this.#rankStuck(signed.proposal.requestId),
      learnResult: (start, result) => this.learnResult(start.signed, result, start),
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

  /**
   * Opens a signing session. The state machine starts while the session's record is being written,
   * so that the two overlap. The machine's messages are held back until the write has finished.
   * @param informed the peers that already have the proposal (the signed request that starts the
   * session). The first one sent it.
   * @throws BAD_MESSAGE if the proposal does not match its request; the errors of `checkAllowed`.
   * The caller must then wipe the share.
   */
  async open(
    start: SigningStart,
    body: ProposeBody,
    informed: readonly PeerId[],
  ): Promise<SigningSession> {
    const { registry, self } = this.#context;
    // The rules may have changed during admission.
    const user = checkAllowed(start, this.#context);
    const session = new SigningSession(this.#context, start, body, informed);
    const claim = clientClaim(body.client, informed[0] ?? self, start.signed, start.origin);
    const client = claim && { ...claim, ...user, operationId: body.operationId };
    const options = { participating: true, sync: false, meta: start.meta, client };
    const written = registry.register(session, start.key.threshold, options);
    registry.begin(session);
    try {
      await written;
    } catch (error) {
      this.#arbitration.step({ type: 'ended' }, session.signed);
      throw error;
    }
    if (registry.closed) session.close();
    else session.release();
    return session;
  }

  /** Stores the verified result of a session, and ends the other sessions of the same request. */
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
    for (const session of this.running()) {
      const { proposal } = session.signed;
      if (session.sid === sid || session.ended || proposal.requestId !== requestId) continue;
      if (!proposal.fresh) session.offer(result.envelope);
    }
  }

  /**
   * Verifies and stores the result of a session that ran without this host. The host that finished
   * the signature sends the proposal, the message and the result in one frame.
   * @param first the protocol message in that frame.
   * @returns false if `first` is not a result, or cannot be verified here.
   * @throws BAD_MESSAGE if the result does not belong to the proposal.
   */
  async acceptResult(
    signed: SignedProposal<SignProposal>,
    body: ProposeBody,
    first: Uint8Array,
  ): Promise<boolean> {
    const { deps, clusterId, background } = this.#context;
    const { message, shown } = body;
    const record = unpackResult(first);
    if (message === null || record === undefined) return false;
    const key = deps.keyring.byId(signed.proposal.keyId)?.key;
    if (key === undefined) return false;
    const { sid, proposal } = signed;
    checkRequester(key, proposal.proposer);
    const opened = openResult(record, clusterId);
    if (opened.record.requestId !== proposal.requestId || opened.record.sid !== sid) {
      throw new BzzzError('BAD_MESSAGE', 'received a signature for a different session');
    }
    const suite = suiteOf(key.suite, deps.suites);
    const request = hashRequest(key, { message, shown, options: optionsOf(proposal) }, clusterId);
    const epochs = deps.keyring.holdersOf(key.keyId);
    const result = verifyResult(opened, { ...request, suite, epochs });
    this.learnResult(signed, result, request);
    const parties = key.parties.map(({ peerId }) => peerId);
    const client =
      hasFlag(proposal, 'user') || key.guard
        ? await this.#userOf(signed, body, request)
        : undefined;
    // Gossip may have announced the session, or reported its completion, before the result arrived.
    const view = deps.sessions.get(sid)?.view;
    const wasUnverified = view?.state !== 'completed' || view.reported;
    const options = {
      participating: false,
      sync: false,
      evidence: true,
      client: client && { ...client, operationId: body.operationId },
    };
    // Do not wait for the disk, so that consecutive results can share one write.
    background('store a session', deps.sessions.register(signed, parties, key.threshold, options));
    if (wasUnverified && client?.login !== undefined)
      deps.emit('audit.result', { sessionId: sid, what: request.parsed() });
    return true;
  }

  /** Attributes a result. The signature exists already, so a failed check only leaves it `reported`. */
  async #userOf(
    signed: SignedProposal<SignProposal>,
    body: ProposeBody,
    request: SigningRequest,
  ): Promise<ClientClaim | undefined> {
    const { deps, self } = this.#context;
    const origin = openOrigin(body.origin, signed, deps.log);
    const claim = clientClaim(undefined, self, signed, origin);
    if (claim === undefined || request.key.guard === undefined) return claim;
    try {
      const evidence = await verifyEvidence(request.key, body.evidence, deps);
      const meta = openMeta(body.meta, signed, deps.log);
      return {
        ...claim,
        ...checkSessionUser({ ...request, signed, origin, meta, evidence }, deps),
      };
    } catch (thrown) {
      if (!(thrown instanceof BzzzError)) throw thrown;
      deps.log.info(
        { sessionId: signed.sid },
        `cannot verify the user of a signature: ${thrown.message}`,
      );
      return claim;
    }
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
    this.#rankStuck();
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
  #onShareWiped({ content: { key } }: SigningSession): void {
    const { self, otSetups } = this.#context;
    if (!isDelegate(key, self)) return;
    const isInUse = this.running().some(
      (one) => one.hasKeyShare && one.content.key.keyId === key.keyId,
    );
    if (!isInUse) otSetups.onDelegateShareWiped(key.keyId);
  }

  #onStarting(session: SigningSession): void {
    const { fresh, requestId } = session.signed.proposal;
    this.#rankStuck(requestId);
    this.#arbitration.step({ type: 'opened' }, session.signed);
    // Another session may have produced a result while this session was being admitted. Offer that
    // result, or this session would produce a second signature (invariant S6).
    const known = fresh ? undefined : this.#context.results.ofRequest(requestId);
    if (known !== undefined) session.offer(known);
  }

  /**
   * Tells the arbiter which sessions cannot reach the threshold, so that it ranks them last. This
   * must run whenever a session may have become stuck or unstuck. Otherwise hosts could rank the
   * sessions differently and deadlock.
   * @param only limits the update to one request.
   */
  #rankStuck(only?: RequestId): void {
    for (const session of this.running()) {
      if (session.ended || !session.wasRefused) continue;
      if (only !== undefined && session.signed.proposal.requestId !== only) continue;
      this.#arbitration.step({ type: session.isStuck ? 'stuck' : 'able' }, session.signed);
    }
  }
}
