/**
 * Serves the signing requests of this host's clients. A request gets an existing signature if there
 * is one. Otherwise it shares the item of an equal request, or waits in its key's queue for a new
 * session. A `fresh` request always does the latter. Failed sessions are retried until the client's
 * deadline. A key's holders are the hosts that have its shares.
 * @module
 */

import { loginNameOf } from '../../../access/types.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { pause } from '../../../base/pause.ts';
import { sameHolders } from '../../key-config.ts';
import { isHolder } from '../../keys/key-entry.ts';
import { RateQueue } from '../../policy/rate-queue.ts';
import { tooFewHolders } from '../../request-errors.ts';
import { membership } from '../../runtime/plan.ts';
import { waitForPeers } from '../../runtime/presence.ts';
import { checkUser } from '../../runtime/users.ts';
import { failureError, throwIfAborted, waitForEnd } from '../../runtime/wait.ts';
import type { SignatureResult } from '../../types.ts';
import { checkMaySign, paymentFor } from './admit.ts';
import type { SignContext } from './context.ts';
import { toSignatureResult, type VerifiedResult } from './machine/result.ts';
import type { SigningOutcome } from './machine/types.ts';
import {
  type CheckedRequest,
  keyRequestOf,
  type RequestTag,
  takesLists,
} from './plan-signature.ts';
import { groupingOf, searchLater } from './propose.ts';
import { DEADLINE_MARGIN_MS, RequestQueue } from './request-queue.ts';
import { nextStep, noSignature, retryDelayMs, withRetryTime } from './retry.ts';
import type { RunningItem, SigningSessions } from './sessions.ts';

/** How long a request that already has a result waits for the DHT. It covers a slow round trip. */
const COMPARE_MS = 1_000;

/** The longest wait for the outbox. The other signers have the signature too. */
const OUTBOX_WAIT_MS = 1_000;

/** A signature. `cached` is true if it existed before the request. */
export interface SignResult {
  readonly result: SignatureResult;
  /** 0 for a cached signature. */
  readonly attempts: number;
  readonly cached: boolean;
}

/** The state that clients with equal requests share across all sessions of the request. */
interface SharedRequest extends RequestTag {
  clients: number;
  /** The item that is queued or running for them. */
  running?: Promise<RunningItem> | undefined;
}

/** Equal for requests that may share an item. Holders check and audit one user per item. */
const sharingId = ({ requestId, requestedBy }: CheckedRequest): string =>
  `${requestId} ${loginNameOf(requestedBy) ?? ''}`;

export class SignRequests {
  readonly #context: SignContext;
  readonly #sessions: SigningSessions;
  readonly #requested = new Map<string, SharedRequest>();
  readonly queue: RequestQueue<RunningItem>;
  readonly #rates: RateQueue;
  /** The inputs of a client's PSBT count once toward the rate limit, unless they are retried. */
  readonly #psbtTurns = new WeakMap<Uint8Array, Promise<void>>();
  /** The results of one write to the outbox share a timer. */
  readonly #writes = new WeakMap<Promise<void>, Promise<void>>();

  constructor(context: SignContext, sessions: SigningSessions) {
    this.#context = context;
    this.#sessions = sessions;
    this.queue = new RequestQueue(groupingOf(context, sessions));
    this.#rates = new RateQueue(context.deps.clock, (...all) => context.spending.take(...all));
  }

  /**
   * Runs one session after another until there is a signature or the client's deadline passes.
   * @throws INSUFFICIENT_PARTIES if too few holders are connected; BUSY if the queue is full or the holders are busy;
   * REFUSED_BY_POLICY if too many holders refuse, or if the rate limit does not admit the request
   * in time; SESSION_FAILED, SESSION_EXPIRED, CANCELLED,
   * INTERRUPTED.
   */
  async get(request: CheckedRequest, signal: AbortSignal): Promise<SignResult> {
    const { fresh, until } = request;
    const id = sharingId(request);
    const { clock } = this.#context.deps;
    const shared = (fresh ? undefined : this.#requested.get(id)) ?? newSharedRequest();
    if (!fresh) this.#requested.set(id, shared);
    shared.clients++;
    try {
      for (;;) {
        throwIfAborted(signal);
        checkUser(keyRequestOf(request, this.#context), this.#context.deps);
        const isPatient = shared.bytes !== undefined || !!request.evidence?.approvals.length;
        const hadLists = takesLists(request.key, this.#context.deps);
        try {
          return await this.#attempt(request, shared, signal);
        } catch (thrown) {
          const error = toBzzzError(thrown);
          // A holder that has connected meanwhile may have refused the proposal for its version.
          const isUnread = hadLists && !takesLists(request.key, this.#context.deps);
          const next = isUnread ? 'now' : nextStep(error, request.key, isPatient);
          const delayMs = retryDelayMs(next, until - clock.now());
          if (delayMs === undefined || signal.aborted) throw withRetryTime(error, request.key);
          if (delayMs > 0) await pause(clock, delayMs, signal);
        }
      }
    } finally {
      shared.clients--;
      if (shared.clients === 0) {
        if (!fresh) this.#requested.delete(id);
        // If the item could not be opened, a client has already got that error.
        shared.running?.then(abandon, () => {});
      }
    }
  }

  async #attempt(
    request: CheckedRequest,
    shared: SharedRequest,
    signal: AbortSignal,
  ): Promise<SignResult> {
    if (request.fresh) return this.#sign(request, shared, signal);
    const known = await this.#known(request);
    if (known !== undefined) return known;
    throwIfAborted(signal);
    const fromPeer = await this.#awaitPeerSession(request, signal);
    if (fromPeer !== undefined) return fromPeer;
    const signed = await this.#sign(request, shared, signal);
    // The holder that returned an existing result may have no replica, and so not know the winner.
    const mayHaveLost = signed.cached && !this.#context.deps.records.reachesAllMembers();
    return (mayHaveLost ? await this.#known(request) : undefined) ?? signed;
  }

  /**
   * Looks for an existing result, locally and then in the DHT. A holder skips the DHT, because the
   * other holders reply to a new session with any result that they have. If the key may have had
   * other holders, it searches the DHT too, because new holders may lack the earlier results.
   *
   * If some members get no replica, a local result is compared with the DHT's. A result that sorts
   * before it might otherwise never reach this host.
   */
  async #known(request: CheckedRequest): Promise<SignResult | undefined> {
    const { key } = request;
    const { results, self, deps } = this.#context;
    const entry = deps.keyring.byId(key.keyId);
    // A certificate may omit earlier epochs, but never an agreed change.
    const wasOnlyRefreshed =
      entry?.changeCount === 0 && entry.earlierEpochs.every((epoch) => sameHolders(epoch, key));
    const holds = isHolder(key, self) && (key.epoch === 0 || wasOnlyRefreshed);
    let found = await results.find(request, 'local');
    if (found === undefined) found = holds ? undefined : await results.find(request, 'anywhere');
    else if (!deps.records.reachesAllMembers()) found = await this.#compareWithDht(request, found);
    if (found === undefined) return undefined;
    return { result: toSignatureResult(found), attempts: 0, cached: true };
  }

  /**
   * Returns the canonical result, or `local` if the DHT is slow or fails. A slow lookup continues,
   * and updates the cache for the next request.
   */
  #compareWithDht(request: CheckedRequest, local: VerifiedResult): Promise<VerifiedResult> {
    const { results, deps, background } = this.#context;
    const lookup = results.find(request, 'anywhere');
    background('look up an existing signature', lookup);
    const waitMs = Math.min(COMPARE_MS, Math.max(0, request.until - deps.clock.now()) / 2);
    return new Promise((resolve) => {
      const useLocal = (): void => resolve(local);
      const cancel = deps.clock.after(waitMs, useLocal);
      void lookup.then((found) => resolve(found ?? local), useLocal).finally(cancel);
    });
  }

  /**
   * Waits for another host's session of the same request, if this host takes part in such a
   * session. That session may have completed elsewhere without its result arriving, so the DHT is
   * searched as well.
   */
  async #awaitPeerSession(
    request: CheckedRequest,
    signal: AbortSignal,
  ): Promise<SignResult | undefined> {
    const { requestId } = request;
    const { self } = this.#context;
    for (const running of this.#sessions.itemsOf(requestId)) {
      const { session, item } = running;
      if (item.ended || item.via === self) continue;
      if (loginNameOf(request.requestedBy) || loginNameOf(item.content.origin?.by)) continue;
      item.onEnd(searchLater(session, [item], this.#context));
      const outcome = await this.#endOf(running, request, signal);
      if (outcome.state === 'completed') {
        await this.#persisted();
        return { result: outcome.result, attempts: outcome.attempts, cached: false };
      }
    }
    return undefined;
  }

  /**
   * Waits for the item's outcome or for the client's deadline, whichever comes first. If the session
   * expires shortly after that deadline, it waits for the outcome.
   * @throws SESSION_EXPIRED, INTERRUPTED.
   */
  #endOf(
    { session, item }: RunningItem,
    request: CheckedRequest,
    signal: AbortSignal,
  ): Promise<SigningOutcome> {
    const { clock } = this.#context.deps;
    const remainingMs = Math.max(0, request.until - clock.now());
    if (session.signed.proposal.ttlMs <= remainingMs + DEADLINE_MARGIN_MS)
      return waitForEnd(item, signal, () => {});
    const over = new AbortController();
    const stop = clock.after(remainingMs, () => over.abort());
    const either = AbortSignal.any([signal, over.signal]);
    return waitForEnd(item, either, () => {})
      .catch((thrown: unknown) => {
        if (signal.aborted) throw thrown;
        throw noSignature(session, request, session.silentFor(item), this.#context);
      })
      .finally(stop);
  }

  /** Returns the item that equal requests share, and opens one if there is none. */
  #join(request: CheckedRequest, shared: SharedRequest, signal: AbortSignal): Promise<RunningItem> {
    if (shared.running !== undefined) return shared.running;
    shared.running = this.#open(request, shared, signal);
    const forget = (): void => {
      shared.running = undefined;
    };
    shared.running.then(({ item }) => item.onEnd(forget), forget);
    return shared.running;
  }

  /** Waits for the key's rate limit, counts the payment, and then waits in the queue for a session. */
  async #open(request: CheckedRequest, tag: RequestTag, signal: AbortSignal): Promise<RunningItem> {
    const { key, requestedBy, until: deadline } = request;
    // Only the request's first session checks that enough holders are connected. A long-running
    // request must survive a holder's outage.
    if (tag.bytes === undefined) await this.#requireHolders(request, signal);
    if (key.limits?.perMinute !== undefined) {
      const enter = (): Promise<void> => this.#rates.enter(key, { requestedBy, deadline, signal });
      const psbt = request.spend && tag.bytes === undefined ? request.shown : undefined;
      await (psbt ? this.#psbtTurns.getOrInsertComputed(psbt, enter) : enter());
      throwIfAborted(signal);
      // The key may have been stopped meanwhile.
      checkMaySign(this.#context.deps.keyring.get(key.keyId), this.#context);
    }
    const { self: via, spending } = this.#context;
    const { evidence } = request;
    const payment = paymentFor({ content: request, via, evidence }, requestedBy, this.#context);
    if (payment) await spending.reserve(key, payment, { deadline, signal });
    return this.queue.enter({ request, tag }, signal);
  }

  /** @throws INSUFFICIENT_PARTIES, INTERRUPTED. */
  async #requireHolders(request: CheckedRequest, signal: AbortSignal): Promise<void> {
    const { key, until } = request;
    const { parties, threshold, name } = key;
    const { deps } = this.#context;
    const holders = parties.map(({ peerId }) => peerId);
    const maxMs = until - deps.clock.now();
    const missing = await waitForPeers(holders, threshold, deps, signal, maxMs);
    const have = holders.length - missing.length;
    if (have >= threshold) return;
    throw tooFewHolders(`only ${have} of ${threshold} required holders are connected`, {
      why: `key ${name} requires ${threshold} holders to sign`,
      need: threshold,
      have,
      missing,
      isMember: membership(deps.roster()),
    });
  }

  /** Waits for the signature of the request's item. */
  async #sign(
    request: CheckedRequest,
    shared: SharedRequest,
    signal: AbortSignal,
  ): Promise<SignResult> {
    const running = await this.#join(request, shared, signal);
    const { session, item } = running;
    const outcome = await this.#endOf(running, request, signal);
    if (outcome.state === 'expired') {
      throw noSignature(session, request, outcome.silent, this.#context);
    }
    const expired = outcome.state === 'failed' ? session.expiredHolders(item) : [];
    if (expired.length > 0) throw noSignature(session, request, expired, this.#context);
    if (outcome.state !== 'completed') throw failureError(outcome, session.sid);
    const { result, attempts } = outcome;
    await this.#persisted();
    // A result from another session means that a holder returned an existing signature.
    const existed = result.sid !== session.sid;
    return { result, attempts: existed ? 0 : attempts, cached: existed };
  }

  /** Waits until the results are in the outbox. An overdue write is tolerated, like a failed one. */
  #persisted(): Promise<void> {
    const { results, deps } = this.#context;
    return this.#writes.getOrInsertComputed(results.persisted(), (written) => {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      void written.then(resolve, reject).then(deps.clock.after(OUTBOX_WAIT_MS, resolve));
      return promise;
    });
  }
}

const abandon = ({ session, item }: RunningItem): void =>
  session.abandon(item, 'the client disconnected');

const newSharedRequest = (): SharedRequest => ({ bytes: undefined, clients: 0 });
