/**
 * A per-key mutex. Tasks with the same key run one at a time, and tasks with different keys run
 * concurrently. Use it for read-modify-write on a stored row.
 * @module
 */

/** The queues are unbounded, so callers must limit how many tasks they add. */
export class KeyQueue {
  /** The last task of each key that has unfinished tasks. */
  readonly #tails = new Map<string, Promise<unknown>>();

  isBusy(key: string): boolean {
    return this.#tails.has(key);
  }

  /** Resolves when all tasks queued for the key so far have ended, including failed ones. */
  async settled(key: string): Promise<void> {
    await Promise.allSettled([this.#tails.get(key)]);
  }

  /** Like {@link settled}, for all keys. */
  async allSettled(): Promise<void> {
    await Promise.allSettled(this.#tails.values());
  }

  /** Runs `work` after all earlier tasks of the same key. @throws what `work` throws. */
  async run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const before = this.#tails.get(key) ?? Promise.resolve();
    // Run even if the previous task failed. Only that task's caller gets its error.
    const run = before.then(work, work);
    this.#tails.set(key, run);
    try {
      return await run;
    } finally {
      if (this.#tails.get(key) === run) this.#tails.delete(key);
    }
  }
}
