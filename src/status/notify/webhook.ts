/**
 * Delivers notifications to a webhook: in order, one at a time, from a bounded queue in memory, with
 * exponential backoff. Redirects are not followed. The URL is a secret, so failures are logged only
 * with a status or an error code.
 * @module
 */
import http from 'node:http';
import https from 'node:https';
import { backoff, randomFraction } from '../../base/backoff.ts';
import { systemCode } from '../../base/errors.ts';
import type { Clock, Env } from '../../base/ports.ts';
import { retryAfterMs } from '../../base/retry-after.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import type { Node } from '../../node/node.ts';
import type { Body } from './formats.ts';

export const WEBHOOK_LIMITS = {
  /** When the queue is full, the oldest notification is dropped. */
  queued: 256,
  /** The time for one attempt, up to the response's headers. */
  timeoutMs: 10_000,
  firstRetryMs: 1_000,
  maxRetryMs: 60_000,
  /** A notification is not retried after this age. */
  maxAgeMs: 3_600_000,
  /** Delivery counts as failing once a notification has waited this long, or is given up. */
  failingMs: 60_000,
};

type WebhookStats = Node['notifications'];

export interface Receiver {
  readonly url: string;
  /** The URL of an HTTP proxy. */
  readonly proxy?: string | undefined;
}

interface Queued {
  readonly body: Body;
  readonly queuedAt: number;
}

type Response =
  | { readonly status: number; readonly retryAfterMs: number }
  | { readonly status?: undefined; readonly code: string };

export const isDelivered = ({ status = 0 }: Response): boolean => status >= 200 && status < 300;

export const failureCause = (response: Response): string =>
  response.status === undefined ? response.code : `HTTP status ${response.status}`;

/** Other statuses, such as a redirect or 404, would be the same on every attempt. */
const isTransient = ({ status }: Response): boolean =>
  status === undefined || status >= 500 || status === 408 || status === 429;

export class Webhook {
  readonly #receiver: () => Receiver;
  readonly #stats: WebhookStats;
  readonly #deps: Env;
  readonly #limits: typeof WEBHOOK_LIMITS;
  readonly #queue: Queued[] = [];
  readonly #task: Task;

  /**
   * @param receiver is called for each attempt, so that a retry uses a corrected proxy.
   * @param stats is updated in place.
   */
  constructor(receiver: () => Receiver, stats: WebhookStats, deps: Env, limits = WEBHOOK_LIMITS) {
    this.#receiver = receiver;
    this.#stats = stats;
    this.#deps = deps;
    this.#limits = limits;
    this.#task = new Task(deps.clock, (context) => this.#run(context));
    this.#task.start();
  }

  /** Queues a body and returns at once. */
  send(body: Body): void {
    this.#queue.push({ body, queuedAt: this.#deps.clock.now() });
    if (this.#queue.length > this.#limits.queued) {
      this.#queue.shift();
      this.#stats.dropped++;
    }
    this.#task.wake();
  }

  /** Aborts the current attempt and drops the queue. */
  stop(): Promise<void> {
    this.#stats.dropped += this.#queue.splice(0).length;
    this.#stats.failure = undefined;
    return this.#task.stop();
  }

  async #run({ signal, wait, sleep }: TaskContext): Promise<void> {
    const { clock, random, log } = this.#deps;
    const { firstRetryMs, maxRetryMs, maxAgeMs, failingMs, timeoutMs } = this.#limits;
    let failures = 0;
    while (!signal.aborted) {
      const [next] = this.#queue;
      if (next === undefined) {
        await wait();
        continue;
      }
      const response = await post(this.#receiver(), next.body, { clock, signal, timeoutMs });
      if (signal.aborted) return;
      const { status } = response;
      if (isDelivered(response)) {
        this.#remove(next, 'delivered');
        this.#stats.failure = undefined;
        failures = 0;
        continue;
      }
      this.#stats.failed++;
      const ageMs = clock.now() - next.queuedAt;
      const willRetry = isTransient(response) && ageMs < maxAgeMs;
      if (!willRetry || ageMs >= failingMs) this.#stats.failure = failureCause(response);
      if (failures === 0 || !willRetry) {
        const hint = 'check the receiver and the setting notify.url, then run `bzzz notify test`';
        log.warn(
          { willRetry, hint },
          `failed to deliver a notification: ${failureCause(response)}`,
        );
      }
      if (!willRetry) this.#remove(next, 'dropped');
      if (!isTransient(response)) continue;
      const delayMs = backoff(failures++, firstRetryMs, maxRetryMs);
      const requestedMs = status === undefined ? 0 : Math.min(response.retryAfterMs, maxRetryMs);
      await sleep(Math.max(requestedMs, (delayMs * (1 + randomFraction(random))) / 2));
    }
  }

  #remove(queued: Queued, outcome: 'delivered' | 'dropped'): void {
    // A full queue may have dropped it during the attempt.
    if (this.#queue[0] !== queued) return;
    this.#queue.shift();
    this.#stats[outcome]++;
  }
}

/** Makes one attempt. The response's body is never read, so it cannot keep the connection busy. */
export function post(
  { url, proxy }: Receiver,
  { contentType, content }: Body,
  { clock, signal, timeoutMs }: { clock: Clock; signal: AbortSignal; timeoutMs: number },
): Promise<Response> {
  const { promise, resolve } = Promise.withResolvers<Response>();
  const { Agent, request } = /^https:/i.test(url) ? https : http;
  const headers = { 'content-type': contentType, 'user-agent': 'bzzz' };
  try {
    // The timeout also ends a tunnel that the proxy never opens.
    const agent = new Agent({
      proxyEnv: { http_proxy: proxy, https_proxy: proxy },
      timeout: 2 * timeoutMs,
    });
    const outgoing = request(url, { method: 'POST', headers, agent, signal });
    const cancel = clock.after(timeoutMs, () => resolve({ code: 'ETIMEDOUT' }));
    outgoing.on('error', (thrown) => resolve(failure(thrown)));
    outgoing.once('response', ({ statusCode: status = 0, headers: given }) =>
      resolve({ status, retryAfterMs: retryAfterMs(given['retry-after'], clock.wallMs()) }),
    );
    outgoing.end(content);
    return promise.finally(() => {
      cancel();
      outgoing.destroy();
    });
  } catch (thrown) {
    // For example, the password in the URL has a malformed escape.
    return Promise.resolve(failure(thrown));
  }
}

/** The error's message is left out, because it may contain a part of the URL. */
const failure = (thrown: unknown): Response => ({ code: systemCode(thrown) || 'invalid request' });
