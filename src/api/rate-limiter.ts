/**
 * Token-bucket rate limiting for API requests. It runs after authentication and before the body is
 * read. Each sender has one bucket for each operation. The daemon's owner is exempt.
 * @module
 */
import { BATCH_REQUESTS } from '../base/batches.ts';
import { API_BUDGETS, type Budget } from '../base/budgets.ts';
import { BzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import { measureBytes } from '../system/limits/measure.ts';
import { type Account, Meter, rateLimitError } from '../system/limits/meter.ts';
import { OWNER } from '../system/limits/sender.ts';

/** The part of a request that the rate limiter needs. */
export interface MeteredRequest {
  /**
   * Identifies the client for rate limits and for limits on its log output, such as `owner`,
   * `group` or `token NAME`.
   */
  readonly sender: string;
  /** Names the sender's bucket, such as `POST /v1/keys/:name/stop`. */
  readonly name: string;
  /** Aborts if the client disconnects, or its token is revoked or expires. */
  readonly signal: AbortSignal;
  /**
   * Delays a request that exceeds the rate instead of refusing it, for clients that never retry.
   * `bytes` is the size of the request, which is charged in advance.
   */
  readonly throttle?: { readonly bytes: number };
  /** Set for the requests of a batch. The batch has waited for its sender's turn, so they start together. */
  readonly batch?: object | undefined;
  /**
   * Registers a listener that is called when the response ends, with the number of transferred
   * bytes that have not been charged yet.
   */
  readonly onTransferred?: ((listener: (bytes: number) => void) => void) | undefined;
}

export class ApiRateLimiter {
  readonly #clock: Clock;
  readonly #meter: Meter;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#meter = new Meter(clock);
  }

  /**
   * Charges a request to its bucket, and resolves when it may start. Senders take turns, so that a
   * burst from one does not delay the others.
   * @throws BUSY above the rate; INTERRUPTED if the client of a throttled request disconnects.
   */
  async admit(budget: Budget, request: MeteredRequest): Promise<void> {
    const { sender, name, throttle, signal } = request;
    if (sender === OWNER) return;
    const account = { sender, name, budget };
    const accounts = [account];
    if (budget.shared !== undefined) {
      const { name: sharedName, rate } = budget.shared;
      accounts.push({ sender, name: sharedName, budget: { ...budget, rate } });
    }
    for (const charged of accounts) {
      if (throttle === undefined) this.#chargeOrRefuse(charged);
      else await this.#chargeAndWait(charged, throttle.bytes, signal);
    }
    request.onTransferred?.((bytes) => this.#meter.chargeMore(account, measureBytes(bytes)));
    if (request.batch !== undefined) return;
    // Signatures and writes that start together share a session or a commit.
    if (budget === API_BUDGETS.work)
      await this.#meter.schedule(`work of ${sender}`, BATCH_REQUESTS);
    else await this.#meter.schedule(sender);
  }

  #chargeOrRefuse(account: Account): void {
    const waitMs = this.#meter.charge(account, measureBytes(0));
    if (waitMs > 0) throw rateLimitError(account, waitMs);
  }

  async #chargeAndWait(account: Account, bytes: number, signal: AbortSignal): Promise<void> {
    const size = measureBytes(bytes);
    const waitMs = this.#meter.reserve(account, size);
    if (waitMs > 0) await pause(this.#clock, waitMs, signal);
    if (!signal.aborted) return;
    // Without a refund, clients that disconnect at once could overdraw the bucket and delay later
    // requests of the same sender.
    this.#meter.refund(account, size);
    throw new BzzzError('INTERRUPTED', 'the client disconnected');
  }
}
