/**
 * A mutex for asynchronous work: runs tasks one at a time, in the order in which they were added.
 * @module
 */

/** The queue is unbounded, so callers must limit how many tasks they add. */
export class SerialQueue {
  #tail: Promise<unknown> = Promise.resolve();

  /** Runs `task` after all earlier tasks. If it fails, only its own caller gets the error. */
  run<T>(task: () => T | Promise<T>): Promise<T> {
    const result = this.#tail.then(task);
    this.#tail = result.catch(() => {});
    return result;
  }

  /** Resolves when all tasks added so far have finished or failed. */
  async idle(): Promise<void> {
    await this.#tail;
  }
}
