/**
 * Connection draining for requests that a client can safely repeat. At a shutdown, they get a grace
 * period and then fail, because a request that waits for a majority can outlast the daemon.
 * @module
 */
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';

export const GRACE_MS = 1_000;

export class RunningRequests {
  /** The functions that fail the running requests. */
  readonly #running = new Set<(reason: unknown) => void>();
  readonly #interrupted = new AbortController();
  #idle: AbortController | undefined;

  /** Aborts when `drain` ends. */
  get signal(): AbortSignal {
    return this.#interrupted.signal;
  }

  /** Settles like `work`, unless `drain` fails it first. The work may then still take effect. */
  async track<T>(work: T | Promise<T>): Promise<T> {
    const { promise, reject } = Promise.withResolvers<never>();
    this.#running.add(reject);
    try {
      return await Promise.race([work, promise]);
    } finally {
      this.#running.delete(reject);
      if (this.#running.size === 0) this.#idle?.abort();
    }
  }

  /** Waits up to `GRACE_MS` for the running requests, and fails the rest with `reason`. */
  async drain(clock: Clock, reason: Error): Promise<void> {
    this.#idle = new AbortController();
    if (this.#running.size > 0) await pause(clock, GRACE_MS, this.#idle.signal);
    this.#interrupted.abort(reason);
    for (const fail of this.#running) fail(reason);
  }
}
