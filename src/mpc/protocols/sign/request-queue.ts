/**
 * Limits the concurrent signing sessions of each key with a semaphore. Further requests wait in a
 * bounded FIFO queue. More concurrency would only add latency: thirty sessions at once have no
 * higher throughput than eight.
 * @module
 */

import type { KeyId } from '../../../base/brands.ts';
import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';

/** The limits per key on concurrent sessions and on queued requests. */
export interface QueueLimits {
  readonly parallel: number;
  readonly waiting: number;
}

/** Eight sessions keep two cores busy. */
const QUEUE_LIMITS: QueueLimits = { parallel: 8, waiting: 256 };

/** A key's semaphore exists only while it is in use. */
export class RequestQueue {
  readonly #limits: QueueLimits;
  readonly #semaphores = new Map<KeyId, Semaphore>();
  #dropped = 0;

  constructor(limits: QueueLimits = QUEUE_LIMITS) {
    this.#limits = limits;
  }

  /** The number of requests that found the queue full. */
  get dropped(): number {
    return this.#dropped;
  }

  /** The number of queued requests for all keys. */
  get waiting(): number {
    return [...this.#semaphores.values()].reduce((sum, { waiting }) => sum + waiting, 0);
  }

  /**
   * Waits for a free slot.
   * @returns an idempotent function that releases the slot.
   * @throws BUSY if the queue is full; INTERRUPTED if the signal aborts while waiting.
   */
  async enter(keyId: KeyId, signal: AbortSignal): Promise<() => void> {
    const { parallel, waiting } = this.#limits;
    const semaphore = this.#semaphores.get(keyId) ?? new Semaphore(parallel, waiting);
    this.#semaphores.set(keyId, semaphore);
    const entry = await semaphore.acquire(signal);
    if (entry === 'aborted') {
      this.#forget(keyId, semaphore);
      throw new BzzzError('INTERRUPTED', 'the request was canceled');
    }
    if (entry === 'full') {
      this.#dropped++;
      throw new BzzzError(
        'BUSY',
        `the queue for this key is full (${counted(semaphore.waiting, 'request')} waiting)`,
        {
          hint: 'try again shortly, or send the request to another holder of the key',
          details: { waiting: semaphore.waiting },
        },
      );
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
