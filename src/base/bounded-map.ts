/**
 * A size-limited cache. When it is full, the least recently written entry is evicted, so use it
 * only for values that can be recomputed or fetched again.
 * @module
 */
export class BoundedMap<K, V> {
  readonly #limit: number;
  readonly #entries = new Map<K, V>();
  /**
   * Points at the next entry to evict. A new iterator would have to skip the slots of all entries
   * that were evicted since V8 last compacted the map.
   */
  #oldest: Iterator<K> | undefined;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get(key: K): V | undefined {
    return this.#entries.get(key);
  }

  set(key: K, value: V): void {
    this.delete(key);
    this.#entries.set(key, value);
    if (this.#entries.size <= this.#limit) return;
    this.#oldest ??= this.#entries.keys();
    this.#entries.delete(this.#oldest.next().value);
  }

  delete(key: K): void {
    // An iterator that does not advance keeps every earlier table of the map in memory.
    if (this.#entries.delete(key)) this.#oldest = undefined;
  }

  /** Returns the values, least recently written first. */
  values(): IterableIterator<V> {
    return this.#entries.values();
  }

  get size(): number {
    return this.#entries.size;
  }
}
