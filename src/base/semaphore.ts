/**
 * A counting semaphore with a bounded FIFO queue. A fixed number of tasks run, a fixed number wait,
 * and further ones are rejected.
 * @module
 */

/** The result of `acquire`. After `acquired`, the caller must call `release`. */
export type AcquireResult = 'acquired' | 'full' | 'aborted';

export class Semaphore {
  readonly #permits: number;
  readonly #maxWaiting: number;
  readonly #waiting = new Set<() => void>();
  #running = 0;

  constructor(permits: number, maxWaiting: number) {
    this.#permits = permits;
    this.#maxWaiting = maxWaiting;
  }

  get running(): number {
    return this.#running;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /**
   * Waits for a permit. Returns `aborted` if `signal` aborts first, and `full` if the queue is
   * full.
   */
  async acquire(signal: AbortSignal): Promise<AcquireResult> {
    if (signal.aborted) return 'aborted';
    if (this.#running < this.#permits) {
      this.#running++;
      return 'acquired';
    }
    if (this.#waiting.size >= this.#maxWaiting) return 'full';
    return new Promise((resolve) => {
      const grant = (): void => {
        signal.removeEventListener('abort', abort);
        resolve('acquired');
      };
      const abort = (): void => {
        this.#waiting.delete(grant);
        resolve('aborted');
      };
      signal.addEventListener('abort', abort, { once: true });
      this.#waiting.add(grant);
    });
  }

  /** Releases a permit, and passes it to the task that has waited longest. */
  release(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#running--;
      return;
    }
    this.#waiting.delete(next);
    next();
  }
}
