/**
 * Tracks signing requests that outlive an MCP tool call. Users may take hours to approve a
 * request, but MCP clients time out after a minute, so a tool call returns "pending" before the
 * client times out. The request stays open at the daemon, and a later call with the same arguments
 * collects its result.
 * @module
 */
import { createHash } from 'node:crypto';
import { BzzzError, errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { pause } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { SessionResponse, SignResponse } from '../../mpc/api/responses.ts';
import type { ControlClient } from '../terminal/client.ts';

/** The default wait of one call. With LOOKUP_MS, it stays below the official SDK's 60 s timeout. */
export const SIGN_WAIT_MS = 45_000;
/** Each open request occupies one of the daemon's 256 connections. */
export const MAX_PENDING = 64;
/**
 * How many requests beyond `MAX_PENDING` may wait for a connection. Each waits until its tool call
 * times out.
 */
const MAX_QUEUED = 1_024;
/** Outcomes that nobody has collected are evicted beyond this number, oldest first. */
const MAX_UNCOLLECTED = 1_024;
const LOOKUP_MS = 5_000;
/**
 * The client's timeout is this much longer than the daemon's, so that the daemon's more informative
 * error arrives first.
 */
const SLACK_MS = 5_000;

const CALL_AGAIN =
  'call sign again with the same key and message; the request stays open, and approvers are not asked twice';

interface Arguments {
  readonly key: string;
  readonly message: string;
  readonly path?: string | undefined;
}

interface Request {
  readonly outcome: Promise<SignResponse>;
  readonly withdraw: AbortController;
  /** Calls that are waiting for the outcome now. */
  callers: number;
  /** False while the request is queued for a connection. */
  isSent: boolean;
  /** Whether a call has returned "pending". */
  isReported: boolean;
  isSettled: boolean;
}

export interface PendingSignature {
  readonly status: 'pending';
  readonly reason: string;
  readonly next: string;
  readonly sessionId?: string;
  /** The users that have not decided yet. */
  readonly waitingFor?: readonly string[];
}

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');

const tooMany = (): BzzzError =>
  new BzzzError('BUSY', `too many pending signing requests (the limit is ${MAX_PENDING})`, {
    hint: 'ask the approvers to approve or deny the requests listed by `bzzz session ls`',
  });

/** Finds a request that waits for approval by users, and so has no session on a host yet. */
type FindPending = (
  key: string,
  messageHash: string,
  path: string,
) => Promise<SessionResponse | undefined>;

export class McpSignRequests {
  readonly #findPending: FindPending | undefined;
  readonly #client: ControlClient;
  readonly #clock: Clock;
  readonly #waitMs: number;
  /** Keyed by message hash, key name and path, oldest first. */
  readonly #requests = new Map<string, Request>();
  readonly #connections = new Semaphore(MAX_PENDING, MAX_QUEUED);

  constructor(client: ControlClient, clock: Clock, waitMs: number, findPending?: FindPending) {
    this.#findPending = findPending;
    this.#client = client;
    this.#clock = clock;
    this.#waitMs = waitMs;
  }

  /**
   * Starts a request or joins an equal one, and waits for it for a limited time.
   * @param cancelled ends the wait. The request is then withdrawn, unless another call is waiting
   * for it or an earlier call has returned "pending".
   * @throws BUSY, INTERRUPTED, or the error of the request. A failed request is forgotten, so a
   * later call starts a new one.
   */
  async sign(input: Arguments, cancelled: AbortSignal): Promise<SignResponse | PendingSignature> {
    const { key, message, path = 'm' } = input;
    const messageHash = sha256(message);
    const id = JSON.stringify([messageHash, key, path]);
    const request = this.#requests.get(id) ?? this.#start(id, input);
    const done = new AbortController();
    request.callers++;
    await Promise.race([
      Promise.allSettled([request.outcome]),
      pause(this.#clock, this.#waitMs, AbortSignal.any([cancelled, done.signal])),
    ]);
    done.abort();
    request.callers--;
    if (cancelled.aborted || !request.isSent) {
      if (request.callers === 0 && !request.isReported) {
        this.#requests.delete(id);
        request.withdraw.abort();
      }
      throw cancelled.aborted ? new BzzzError('INTERRUPTED', 'interrupted') : tooMany();
    }
    if (request.isSettled) {
      this.#requests.delete(id);
      return request.outcome;
    }
    request.isReported = true;
    return {
      status: 'pending',
      ...(await this.#progressOf(key, messageHash, path)),
      next: CALL_AGAIN,
    };
  }

  /** Withdraws all open requests. */
  close(): void {
    for (const { withdraw } of this.#requests.values()) withdraw.abort();
    this.#requests.clear();
  }

  #start(id: string, input: Arguments): Request {
    const reported = [...this.#requests].filter(([, { isReported }]) => isReported);
    const uncollected = reported.filter(([, { isSettled }]) => isSettled);
    if (reported.length - uncollected.length >= MAX_PENDING) throw tooMany();
    for (const [old] of uncollected.slice(0, -MAX_UNCOLLECTED)) this.#requests.delete(old);
    const withdraw = new AbortController();
    const outcome = this.#connections.acquire(withdraw.signal).then(async (entry) => {
      if (entry !== 'acquired') throw tooMany();
      request.isSent = true;
      try {
        return await this.#client.until(withdraw.signal).invoke('POST /v1/sign', {
          body: { ...input, encoding: 'utf8', timeoutMs: LIMITS.signRequestMs },
          timeoutMs: LIMITS.signRequestMs + SLACK_MS,
        });
      } finally {
        this.#connections.release();
      }
    });
    const request: Request = {
      outcome,
      withdraw,
      callers: 0,
      isSent: false,
      isReported: false,
      isSettled: false,
    };
    const settle = (): void => {
      request.isSettled = true;
    };
    outcome.then(settle, settle);
    this.#requests.set(id, request);
    return request;
  }

  async #progressOf(
    key: string,
    messageHash: string,
    path: string,
  ): Promise<Omit<PendingSignature, 'status' | 'next'>> {
    let sessions: readonly SessionResponse[];
    try {
      const pending = await this.#findPending?.(key, messageHash, path);
      if (pending !== undefined) {
        const { sessionId, waitingFor = [] } = pending;
        const reason = `pending approval: approvers must run \`bzzz session approve ${sessionId}\``;
        return { reason, sessionId, waitingFor };
      }
      sessions = await this.#client.invoke('GET /v1/sessions', { timeoutMs: LOOKUP_MS });
    } catch (thrown) {
      // For example, a token may have the scope `sign` without `read`.
      return {
        reason: `the signature is not ready, and reading its session failed: ${errorText(thrown)}`,
      };
    }
    const session = sessions.find(
      (one) =>
        one.endedAt === undefined &&
        one.messageHash === messageHash &&
        (one.path ?? 'm') === path &&
        (one.key === key || one.keyId?.startsWith(key) === true),
    );
    if (session === undefined) return { reason: 'the signature is not ready yet' };
    return { reason: 'the holders have not finished signing', sessionId: session.sessionId };
  }
}
