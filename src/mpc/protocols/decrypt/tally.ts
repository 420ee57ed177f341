/**
 * The requester's state for one request and one epoch: the status of each holder, the holders to
 * ask next, and the outcome. It has no clock and does no I/O.
 *
 * | status        | the holder                                      | is asked again    |
 * | ------------- | ----------------------------------------------- | ----------------- |
 * | `unavailable` | has not responded, is offline, or is busy       | after `POLL_MS`   |
 * | `starting`    | is still fetching the access list               | after `POLL_MS`   |
 * | `limited`     | refused because of the key's rate limit         | after `POLL_MS`   |
 * | `answered`    | sent valid partial results                      | no                |
 * | `refused`     | refused the request                             | no                |
 * | `faulty`      | sent a partial result with an invalid proof     | no                |
 *
 * The request succeeds once a threshold of holders has answered. It fails as soon as too many have
 * refused or are faulty, or after too few have been available for `MISSING_MS`.
 * @module
 */
import type { Millis, PeerId } from '../../../base/brands.ts';
import { BzzzError, type ErrorCode } from '../../../base/errors.ts';
import { HOST_APPROVAL_MESSAGES } from '../../../base/previous-release.ts';
import {
  combinePartials,
  type OwnPartials,
  type PartialResult,
  verifyOwnPartials,
  verifyPartials,
} from '../../../threshold/decrypt/partials.ts';
import { rateError } from '../../policy/rate.ts';
import { refusalHint, tooFewHolders } from '../../request-errors.ts';
import type { DecryptionRequest } from './request.ts';
import type { ResponseMessage } from './wire.ts';

const POLL_MS = 1_000;
const HEDGE_MS = 100;
const MISSING_MS = 10_000;
/** Limits the text that another host can put into this host's error. */
const REASON_LENGTH = 512;
const TRANSIENT: readonly ErrorCode[] = ['PEER_UNREACHABLE', 'TIMEOUT', 'BUSY', 'DRAINING'];

type Status = 'unavailable' | 'starting' | 'limited' | 'answered' | 'refused' | 'faulty';

interface HolderState {
  readonly peerId: PeerId;
  /** From the key's certificate. A holder's response never supplies it. */
  readonly index: number;
  status: Status;
  /** Explains the status in an error. */
  reason: string;
  /** The policy rule behind a refusal. */
  rule?: string;
  /** Infinite while a message is in flight, and once the status is final. */
  askAt: number;
}

export class Tally {
  readonly request: DecryptionRequest;
  readonly #holders: readonly HolderState[];
  readonly #partials = new Map<number, readonly Pick<PartialResult, 'value'>[]>();
  /** The last time at which enough holders were available. */
  #availableAt: Millis;
  readonly #hedgeAt: number;

  constructor(request: DecryptionRequest, now: Millis) {
    this.request = request;
    this.#availableAt = now;
    this.#hedgeAt = now + HEDGE_MS;
    this.#holders = request.key.parties.map(({ peerId, index }) => ({
      peerId,
      index,
      status: 'unavailable',
      reason: 'no response',
      askAt: now,
    }));
  }

  /**
   * Returns the holders to ask now. The caller must {@link record} a response for each.
   * @param isSlow such a holder is asked only after `HEDGE_MS`, or if the others may be too few.
   * More requests would only lengthen its queue.
   */
  takeDue(
    now: Millis,
    connected: ReadonlySet<PeerId>,
    isSlow: (peer: PeerId) => boolean = () => false,
  ): readonly PeerId[] {
    const prompt = this.#holders.filter(
      ({ peerId, status, askAt }) =>
        status === 'answered' ||
        (status === 'unavailable' &&
          (askAt <= now || askAt === Number.POSITIVE_INFINITY) &&
          connected.has(peerId) &&
          !isSlow(peerId)),
    );
    const maySpare = now < this.#hedgeAt && prompt.length >= this.request.key.threshold;
    const due: PeerId[] = [];
    for (const holder of this.#holders.filter(({ askAt }) => askAt <= now)) {
      if (maySpare && isSlow(holder.peerId)) continue;
      if (connected.has(holder.peerId)) {
        holder.askAt = Number.POSITIVE_INFINITY;
        due.push(holder.peerId);
      } else set(holder, 'unavailable', 'not connected');
    }
    return due;
  }

  /**
   * Records a holder's response or error.
   * @returns true if the response proves that the holder is faulty.
   */
  record(from: PeerId, response: ResponseMessage | OwnPartials | BzzzError, now: Millis): boolean {
    const holder = this.#holders.find(({ peerId }) => peerId === from);
    if (holder === undefined || this.#isComplete) return false;
    if (response instanceof BzzzError) {
      const { code, message, details } = response;
      const rule = code === 'REFUSED_BY_POLICY' ? String(details.rule).slice(0, 32) : undefined;
      const transient = details.access === 'starting' ? 'starting' : 'unavailable';
      const status = rule === 'rate' ? 'limited' : TRANSIENT.includes(code) ? transient : 'refused';
      set(holder, status, message.slice(0, REASON_LENGTH));
      if (status !== 'refused') holder.askAt = now + POLL_MS;
      else if (rule !== undefined) holder.rule = rule;
    } else if (response.type === HOST_APPROVAL_MESSAGES.waiting) {
      set(holder, 'unavailable', 'has not applied the conversion of the key');
      holder.askAt = now + POLL_MS;
    } else if (
      (response.type === 'partials' &&
        verifyPartials(this.request, holder.index, response.partials)) ||
      (response.type === 'own' && verifyOwnPartials(this.request, holder.index, response))
    ) {
      set(holder, 'answered', '');
      this.#partials.set(holder.index, response.partials);
    } else set(holder, 'faulty', 'sent an invalid partial result');
    return holder.status === 'faulty';
  }

  /**
   * @param deadline the end of the client's timeout.
   * @returns the shared secrets, which the caller must wipe, or undefined if the request goes on.
   * @throws REFUSED_BY_POLICY, SESSION_FAILED, INSUFFICIENT_PARTIES.
   */
  outcome(now: Millis, deadline: number): readonly Uint8Array[] | undefined {
    if (this.#isComplete) return combinePartials(this.request, this.#partials);
    const { threshold } = this.request.key;
    if (this.#holders.length - this.#with('refused', 'faulty').length < threshold) {
      throw this.#refusal() ?? this.#shortage();
    }
    if (this.#with('answered', 'limited', 'starting').length >= threshold) this.#availableAt = now;
    if (this.#with('answered', 'limited').length >= threshold) {
      if (now >= deadline) throw this.#limitError();
    } else if (now >= Math.min(deadline, this.#availableAt + MISSING_MS)) throw this.#shortage();
    return undefined;
  }

  /** Erases the partial results. */
  wipe(): void {
    for (const partials of this.#partials.values()) for (const { value } of partials) value.fill(0);
  }

  get #isComplete(): boolean {
    return this.#partials.size >= this.request.key.threshold;
  }

  #with(...statuses: readonly Status[]): readonly PeerId[] {
    return this.#holders.filter(({ status }) => statuses.includes(status)).map((h) => h.peerId);
  }

  /** The fields that all errors share. */
  #explanation() {
    const why = this.#holders
      .filter(({ status }) => status !== 'answered')
      .map(({ peerId, reason }) => `${peerId}: ${reason}`)
      .join('; ');
    return { why, details: { culprits: this.#with('faulty') } };
  }

  /** Returns undefined if the holders only lack their shares. */
  #refusal(): BzzzError | undefined {
    const { name } = this.request.key;
    const { why, details } = this.#explanation();
    const rule = this.#holders.find((holder) => holder.rule !== undefined)?.rule;
    if (rule !== undefined) {
      return new BzzzError('REFUSED_BY_POLICY', `holders refused to decrypt with key ${name}`, {
        why,
        ...refusalHint(rule, name),
        details: { ...details, rule },
      });
    }
    if (details.culprits.length === 0) return undefined;
    return new BzzzError('SESSION_FAILED', `holders of key ${name} sent invalid partial results`, {
      why,
      hint: 'investigate those hosts, and replace each with `bzzz roster replace OLD NEW`',
      details,
    });
  }

  #shortage(): BzzzError {
    const { name, threshold: need } = this.request.key;
    const { why, details } = this.#explanation();
    const have = this.#with('answered', 'limited').length;
    const missing = this.#with('unavailable', 'starting', 'refused', 'faulty');
    const message = `key ${name} needs ${need} holders to decrypt, but has only ${have} available`;
    return tooFewHolders(message, { why, need, have, missing }).withDetails(details);
  }

  #limitError(): BzzzError {
    return rateError(this.request.key, POLL_MS).withDetails(this.#explanation().details);
  }
}

function set(holder: HolderState, status: Status, reason: string): void {
  holder.status = status;
  holder.reason = reason;
}
