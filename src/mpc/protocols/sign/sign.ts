/**
 * Gets a signature for a client of this host: an existing one, the result of a running session, or
 * a new one. `party.ts` calls this with a request that was checked and hashed once.
 * @module
 */

import type { RequestId } from '../../../base/brands.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { pause } from '../../../base/pause.ts';
import { readReturnedShare } from '../../keys/returned-share.ts';
import { checkCommon, sizeOf } from '../../policy/policy.ts';
import { checkProgram } from '../../policy/policy-program.ts';
import { checkRate } from '../../policy/rate.ts';
import { tooFewHolders } from '../../request-errors.ts';
import { membership } from '../../runtime/plan.ts';
import { missingOf } from '../../runtime/presence.ts';
import { failureError, throwIfGone, waitForEnd } from '../../runtime/wait.ts';
import type { SignatureResult } from '../../types.ts';
import { nextStep, noSignature } from './ask-again.ts';
import type { SignContext } from './context.ts';
import { toSignatureResult } from './machine/result.ts';
import type { SigningOutcome } from './machine/types.ts';
import { type Asking, type CheckedRequest, planSignature } from './plan-signature.ts';
import { RequestQueue } from './request-queue.ts';
import type { SigningSessions } from './sessions.ts';
import type { SigningSession } from './signing-session.ts';

/**
 * When a session takes longer than this, and longer than others of its key, the network is searched
 * for an existing answer. In ms.
 */
const SEARCH_MS = 300;

/** Less time than this is none for another session. In ms. */
const LEAST_MS = 50;
/** A session that ends so much later than the client's time is waited for. In ms. */
const LATE_MS = 1_000;
/** Before a request is asked again that somebody refused for the moment. In ms. */
const AGAIN_MS = 10_000;

/** A signature, and whether it existed before. */
export interface Signed {
  readonly result: SignatureResult;
  /** 0 when it existed before. */
  readonly attempts: number;
  readonly cached: boolean;
}

interface Running {
  readonly session: Promise<SigningSession>;
  clients: number;
}

/** A request of one or more clients, over all its sessions. */
interface Shared extends Asking {
  clients: number;
}

/** Requests of this node's clients; equal ones share a session. */
export class Signatures {
  readonly #services: SignContext;
  readonly #sessions: SigningSessions;
  readonly #running = new Map<RequestId, Running>();
  readonly #asked = new Map<RequestId, Shared>();
  readonly #queue = new RequestQueue();

  constructor(services: SignContext, sessions: SigningSessions) {
    this.#services = services;
    this.#sessions = sessions;
  }

  /** Requests that wait for their turn, and those that found the line full. */
  get queue(): Pick<RequestQueue, 'waiting' | 'dropped'> {
    return this.#queue;
  }

  /**
   * Asks in one session after the other, until the client's time is over.
   * @throws INSUFFICIENT_PARTIES when too few holders are connected; BUSY when many wait;
   * REFUSED_BY_POLICY when too many holders refuse; SESSION_FAILED, SESSION_EXPIRED, CANCELLED;
   * INTERRUPTED.
   */
  async get(request: CheckedRequest, signal: AbortSignal): Promise<Signed> {
    const { requestId, fresh, until } = request;
    const { clock } = this.#services.deps;
    const asked = (fresh ? undefined : this.#asked.get(requestId)) ?? newlyAsked();
    if (!fresh) this.#asked.set(requestId, asked);
    asked.clients++;
    try {
      for (;;) {
        throwIfGone(signal);
        const wasAsked = asked.name !== undefined;
        try {
          return await this.#once(request, asked, signal);
        } catch (thrown) {
          const next = nextStep(toBzzzError(thrown), request.key, wasAsked);
          if (next === 'end' || signal.aborted || until - clock.now() < LEAST_MS) throw thrown;
          if (next === 'later') await pause(clock, AGAIN_MS, signal);
        }
      }
    } finally {
      asked.clients--;
      if (asked.clients === 0 && !fresh) this.#asked.delete(requestId);
    }
  }

  async #once(request: CheckedRequest, asking: Asking, signal: AbortSignal): Promise<Signed> {
    if (request.fresh) {
      const session = await this.#open(request, asking, signal);
      return this.#outcome(session, request, signal, () => this.#cancel(session));
    }
    const known = await this.#known(request);
    if (known !== undefined) return known;
    throwIfGone(signal);
    const underway = await this.#underway(request, signal);
    if (underway !== undefined) return underway;
    return this.#shared(this.#join(request, asking, signal), request, signal);
  }

  async #shared(running: Running, request: CheckedRequest, signal: AbortSignal): Promise<Signed> {
    running.clients++;
    const session = await running.session;
    return this.#outcome(session, request, signal, () => {
      running.clients--;
      if (running.clients === 0) this.#cancel(session);
    });
  }

  /**
   * Looks for an existing result: here, or at its address. A holder looks only here, because the
   * other holders answer its proposal with the result if they have it, and a slow session searches
   * the network. After a change of the epoch the holders may be others, which never saw earlier
   * results.
   */
  async #known(request: CheckedRequest): Promise<Signed | undefined> {
    const { key } = request;
    const { results, self } = this.#services;
    const holds = key.epoch === 0 && key.parties.some(({ peerId }) => peerId === self);
    const found =
      (await results.find(request, 'local')) ??
      (holds ? undefined : await results.find(request, 'anywhere'));
    if (found === undefined) return undefined;
    return { result: toSignatureResult(found), attempts: 0, cached: true };
  }

  /**
   * Waits for another node's session of this request that runs here already. That session may have
   * ended elsewhere with a result that did not arrive here.
   */
  async #underway(request: CheckedRequest, signal: AbortSignal): Promise<Signed | undefined> {
    const { requestId } = request;
    const { self } = this.#services;
    for (const live of this.#sessions.list()) {
      if (live.ended) continue;
      const { proposal } = live.sealed;
      if (proposal.requestId !== requestId || proposal.fresh || proposal.proposer === self)
        continue;
      this.#searchLater(live, request);
      const outcome = await this.#endOf(live, request, signal, () => {});
      if (outcome.state === 'completed') {
        await this.#services.results.held(requestId);
        return { result: outcome.result, attempts: outcome.attempts, cached: false };
      }
    }
    return undefined;
  }

  /**
   * The end of a session, or of this client's time: the session may have more.
   * @param gone is called when the client does not wait for the end.
   * @throws SESSION_EXPIRED, INTERRUPTED.
   */
  #endOf(
    session: SigningSession,
    request: CheckedRequest,
    signal: AbortSignal,
    gone: () => void,
  ): Promise<SigningOutcome> {
    const { clock } = this.#services.deps;
    const leftMs = Math.max(0, request.until - clock.now());
    if (session.sealed.proposal.ttlMs <= leftMs + LATE_MS) return waitForEnd(session, signal, gone);
    const over = new AbortController();
    const stop = clock.after(leftMs, () => over.abort());
    const either = AbortSignal.any([signal, over.signal]);
    return waitForEnd(session, either, gone)
      .catch((thrown: unknown) => {
        if (signal.aborted) throw thrown;
        throw noSignature(session.sid, request, session.silent, this.#services.deps);
      })
      .finally(stop);
  }

  #join(request: CheckedRequest, asking: Asking, signal: AbortSignal): Running {
    const { requestId } = request;
    const known = this.#running.get(requestId);
    if (known !== undefined) return known;
    const running: Running = { session: this.#open(request, asking, signal), clients: 0 };
    this.#running.set(requestId, running);
    const gone = (): void => {
      if (this.#running.get(requestId) === running) this.#running.delete(requestId);
    };
    running.session.then((session) => {
      session.onEnd(gone);
      this.#searchLater(session, request);
    }, gone);
    return running;
  }

  /** Opens a session in its turn. Requests that operators approve do not wait in the queue. */
  async #open(
    request: CheckedRequest,
    asking: Asking,
    signal: AbortSignal,
  ): Promise<SigningSession> {
    const { key } = request;
    if (key.policy === 'approve') return this.#begin(request, asking, signal);
    const leave = await this.#queue.enter(key.keyId, signal);
    try {
      const session = await this.#begin(request, asking, signal);
      session.onEnd(leave);
      return session;
    } catch (error) {
      leave();
      throw error;
    }
  }

  async #begin(
    request: CheckedRequest,
    asking: Asking,
    signal: AbortSignal,
  ): Promise<SigningSession> {
    const { key, message, shown, parsed, messageHash, requestId, meta } = request;
    const { deps, self, options, rates, shares } = this.#services;
    // A request that waits for hours goes on while a host is away.
    if (asking.name === undefined) await this.#enoughHolders(request, signal);
    const { sealed, body } = planSignature(request, asking, options, deps);
    checkCommon(sealed.proposal, this.#services.registry.policy, sizeOf(request));
    checkRate(key, self, rates, deps.clock.now());
    await checkProgram(deps.judge, sealed, request);
    const holders = key.parties.map(({ peerId }) => peerId);
    const share =
      request.share !== undefined
        ? readReturnedShare(request.share, key, self, deps.suites)
        : holders.includes(self)
          ? await shares.open(key)
          : undefined;
    const start = {
      signed: sealed,
      boot: options.boot,
      key,
      message,
      shown,
      parsed,
      messageHash,
      requestId,
      meta,
      ...(share === undefined ? {} : { share }),
    };
    const session = await this.#sessions.open(start, body, []);
    session.spread();
    const { handOut } = request;
    if (handOut !== undefined) session.onEnd(handOut.onMore(() => session.spread()));
    return session;
  }

  /** @throws INSUFFICIENT_PARTIES, INTERRUPTED. */
  async #enoughHolders({ key, until }: CheckedRequest, signal: AbortSignal): Promise<void> {
    const { parties, threshold, name } = key;
    const { deps } = this.#services;
    const holders = parties.map(({ peerId }) => peerId);
    const mostMs = until - deps.clock.now();
    const missing = await missingOf(holders, threshold, deps, signal, mostMs);
    const have = holders.length - missing.length;
    if (have >= threshold) return;
    throw tooFewHolders(`${have} of ${threshold} holders connected`, {
      why: `key ${name} needs ${threshold} holders`,
      need: threshold,
      have,
      missing,
      isMember: membership(deps.roster()),
    });
  }

  /** Searches the network for a signature that was made while this node was away. */
  #searchLater(session: SigningSession, request: CheckedRequest): void {
    const { results, deps, latency, background } = this.#services;
    const look = async (): Promise<void> => {
      const found = await results.find(request, 'anywhere');
      if (found !== undefined) session.offer(found.envelope);
    };
    const stop = deps.clock.after(latency.longMs(request.key.keyId, SEARCH_MS), () => {
      background('look for a signature', look());
    });
    session.onEnd(stop);
  }

  async #outcome(
    session: SigningSession,
    request: CheckedRequest,
    signal: AbortSignal,
    gone: () => void,
  ): Promise<Signed> {
    const outcome = await this.#endOf(session, request, signal, gone);
    if (outcome.state === 'expired') {
      throw noSignature(session.sid, request, outcome.silent, this.#services.deps);
    }
    if (outcome.state !== 'completed') throw failureError(outcome, session.sid);
    const { result, attempts } = outcome;
    await this.#services.results.held(result.requestId);
    // Another session of the request made the signature, and a holder answered with it.
    const existed = result.sid !== session.sid;
    return { result, attempts: existed ? 0 : attempts, cached: existed };
  }

  #cancel(session: SigningSession): void {
    session.cancel(this.#services.self, 'its client went away');
  }
}

const newlyAsked = (): Shared => ({ name: undefined, clients: 0 });
