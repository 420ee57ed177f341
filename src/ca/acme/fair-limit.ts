/**
 * A concurrency limit with fair queuing. Each sender has its own semaphore in front of the shared
 * one, so a sender that floods the host mostly delays itself.
 * @module
 */
import { deadline } from '../../base/deadline.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { Semaphore } from '../../base/semaphore.ts';

const MAX_WAITING = 256;

interface FairLimitOptions {
  /** Names the tasks in the error, in the plural. */
  readonly what: string;
  readonly total: number;
  readonly perSender: number;
  readonly waitMs: number;
}

export class FairLimit {
  readonly #options: FairLimitOptions;
  readonly #clock: Clock;
  readonly #shared: Semaphore;
  readonly #senders = new Map<string, Semaphore>();

  constructor(options: FairLimitOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#shared = new Semaphore(options.total, MAX_WAITING);
  }

  /** @throws BUSY if the task cannot start in time, or before the signal aborts. */
  async run<T>(sender: string, task: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const { what, perSender, waitMs } = this.#options;
    const own = this.#senders.get(sender) ?? new Semaphore(perSender, MAX_WAITING);
    this.#senders.set(sender, own);
    const wait = deadline(this.#clock, waitMs, signal);
    const held: Semaphore[] = [];
    try {
      for (const semaphore of [own, this.#shared]) {
        if ((await semaphore.acquire(wait.signal)) !== 'acquired')
          throw new BzzzError('BUSY', `too many ${what} are in progress; retry later`);
        held.push(semaphore);
      }
      return await task();
    } finally {
      wait.end();
      for (const semaphore of held) semaphore.release();
      if (this.#senders.get(sender)?.running === 0) this.#senders.delete(sender);
    }
  }
}
