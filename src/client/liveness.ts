/**
 * The liveness check of one host, which all of its long calls share. A host that hangs or loses power
 * does not close its connections, and a call may take hours, so only a poll of `/livez` can tell.
 * @module
 */
import type { Cancel, Clock } from '../base/ports.ts';
import type { Host } from './host.ts';

const INTERVAL_MS = 2_000;
const TIMEOUT_MS = 5_000;

export type PollListener = (isAlive: boolean, tookMs: number) => void;

export class Liveness {
  /** When the host last completed a call. That outweighs a poll that fails. */
  completedAt = Number.NEGATIVE_INFINITY;
  readonly #host: Host;
  readonly #clock: Clock;
  readonly #listeners = new Set<PollListener>();
  /** The poll that is scheduled or running. */
  #poll: { readonly at: number; readonly cancel: Cancel } | undefined;

  constructor(host: Host, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
  }

  /**
   * Reports the result of each poll, until the returned function is called.
   * @param firstMs the first poll starts within this time.
   */
  watch(listener: PollListener, firstMs: number): Cancel {
    this.#listeners.add(listener);
    this.#schedule(Math.min(INTERVAL_MS, firstMs));
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size > 0) return;
      this.#poll?.cancel();
      this.#poll = undefined;
    };
  }

  #schedule(ms: number): void {
    const at = this.#clock.now() + ms;
    if (this.#poll !== undefined && this.#poll.at <= at) return;
    this.#poll?.cancel();
    this.#poll = { at, cancel: this.#clock.after(ms, () => void this.#run()) };
  }

  async #run(): Promise<void> {
    const abort = new AbortController();
    const cancelTimer = this.#clock.after(TIMEOUT_MS, () => abort.abort());
    const poll = { at: this.#clock.now(), cancel: () => abort.abort() };
    this.#poll = poll;
    let isAlive = true;
    try {
      const request = { method: 'GET', path: '/livez', signal: abort.signal } as const;
      const { chunks } = await this.#host.send({ ...request, isRepeatable: true });
      for await (const _ of chunks);
    } catch {
      // Any failure counts as a timeout. If a connection broke, its call fails by itself.
      isAlive = this.completedAt > poll.at;
    }
    cancelTimer();
    if (this.#poll !== poll) return;
    this.#poll = undefined;
    this.#schedule(INTERVAL_MS);
    for (const listener of [...this.#listeners]) listener(isAlive, this.#clock.now() - poll.at);
  }
}
