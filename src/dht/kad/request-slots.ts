/**
 * Limits how many requests run at the same time. A request that waits too long for its turn fails
 * like one that gets no answer, with TIMEOUT.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';

/** Runs requests in the order in which they come. */
export class RequestSlots {
  readonly #slots: Semaphore;
  readonly #onBusy: () => void;

  /** @param onBusy called for each request that is refused because too many are waiting. */
  constructor(parallel: number, maxWaiting: number, onBusy: () => void) {
    this.#slots = new Semaphore(parallel, maxWaiting);
    this.#onBusy = onBusy;
  }

  /** @throws TIMEOUT if `signal` aborts before the request's turn, or too many are waiting. */
  async run<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const entry = await this.#slots.acquire(signal);
    if (entry === 'aborted') throw new BzzzError('TIMEOUT', 'it was not done in time');
    if (entry === 'full') {
      this.#onBusy();
      throw new BzzzError('TIMEOUT', 'too many record requests are waiting');
    }
    try {
      return await work();
    } finally {
      this.#slots.release();
    }
  }
}
