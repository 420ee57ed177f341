/**
 * A counting semaphore with a bounded FIFO queue. A fixed number of tasks run, a fixed number wait,
 * and further ones are rejected.
 * @module
 */

/** The result of `acquire`. After `acquired`, the caller must call `release`. */
export type Entry = 'in' | 'full' | 'gone';

export class Slots {
  readonly #parallel: number;
  readonly #maxWaiting: number;
  readonly #waiting = new Set<() => void>();
  #inside = 0;

  constructor(parallel: number, maxWaiting: number) {
    this.#parallel = parallel;
    this.#maxWaiting = maxWaiting;
  }

  get inside(): number {
    return this.#inside;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /**
   * Waits for a permit. Returns `aborted` if `signal` aborts first, and `full` if the queue is
   * full.
   */
  async enter(signal: AbortSignal): Promise<Entry> {
    if (signal.aborted) return 'gone';
    if (this.#inside < this.#parallel) {
      this.#inside++;
      return 'in';
    }
    if (this.#waiting.size >= this.#maxWaiting) return 'full';
    return new Promise((resolve) => {
      const turn = (): void => {
        signal.removeEventListener('abort', giveUp);
        resolve('in');
      };
      const giveUp = (): void => {
        this.#waiting.delete(turn);
        resolve('gone');
      };
      signal.addEventListener('abort', giveUp, { once: true });
      this.#waiting.add(turn);
    });
  }

  /** Releases a permit, and passes it to the task that has waited longest. */
  leave(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#inside--;
      return;
    }
    this.#waiting.delete(next);
    next();
  }
}
