/**
 * The queue for signature requests: each key has a limited number of sessions at a time, and
 * further requests wait in the order of their arrival. Thirty sessions at once finish no sooner
 * than eight, and each of them later. The queue is bounded.
 * @module
 */
import type { KeyId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';

/** @property parallel sessions of a key at once. @property waiting requests behind them. */
export interface QueueLimits {
  readonly parallel: number;
  readonly waiting: number;
}

/** The default: eight sessions keep two cores busy. */
const QUEUE_LIMITS: QueueLimits = { parallel: 8, waiting: 256 };

/** One queue for each key, dropped when it is empty. */
export class RequestQueue {
  readonly #limits: QueueLimits;
  readonly #semaphores = new Map<KeyId, Semaphore>();
  #dropped = 0;

  constructor(limits: QueueLimits = QUEUE_LIMITS) {
    this.#limits = limits;
  }

  /** Requests that found the queue full. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Requests that wait, over all keys. */
  get waiting(): number {
    return [...this.#semaphores.values()].reduce((sum, { waiting }) => sum + waiting, 0);
  }

  /**
   * Waits for a turn.
   * @returns a function that ends the turn; further calls do nothing.
   * @throws BUSY when the queue is full; INTERRUPTED when the client leaves while it waits.
   */
  async enter(keyId: KeyId, signal: AbortSignal): Promise<() => void> {
    const { parallel, waiting } = this.#limits;
    const semaphore = this.#semaphores.get(keyId) ?? new Semaphore(parallel, waiting);
    this.#semaphores.set(keyId, semaphore);
    const entry = await semaphore.acquire(signal);
    if (entry === 'aborted') {
      this.#forget(keyId, semaphore);
      throw new BzzzError('INTERRUPTED', 'the request was withdrawn');
    }
    if (entry === 'full') {
      this.#dropped++;
      throw new BzzzError('BUSY', `${semaphore.waiting} requests for this key are waiting`, {
        hint: 'try again in a moment, or ask another holder of the key',
        details: { waiting: semaphore.waiting },
      });
    }
    let left = false;
    return () => {
      if (left) return;
      left = true;
      semaphore.release();
      this.#forget(keyId, semaphore);
    };
  }

  #forget(keyId: KeyId, semaphore: Semaphore): void {
    if (semaphore.running === 0 && this.#semaphores.get(keyId) === semaphore)
      this.#semaphores.delete(keyId);
  }
}
