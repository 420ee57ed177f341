/** Duplicate suppression: concurrent calls with the same key share one run of the task. */
export class SingleFlight<Key, T = void> {
  readonly #running = new Map<Key, Promise<T>>();

  run(key: Key, task: () => Promise<T>): Promise<T> {
    const result = this.#running.get(key) ?? task().finally(() => this.#running.delete(key));
    this.#running.set(key, result);
    return result;
  }
}
