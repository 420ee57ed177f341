/**
 * Named event counters of one component. The names become metric labels, so each component lists
 * all of them in advance.
 * @module
 */

/** A set of monotonic counters that start at 0. */
export class EventCounters<Name extends string> {
  readonly #values: Map<Name, number>;

  constructor(names: readonly Name[]) {
    this.#values = new Map(names.map((name) => [name, 0]));
  }

  add(name: Name, n = 1): void {
    this.#values.set(name, this.get(name) + n);
  }

  get(name: Name): number {
    return this.#values.get(name) ?? 0;
  }

  /** Returns a copy of all counters, including those at 0. */
  snapshot(): ReadonlyMap<Name, number> {
    return new Map(this.#values);
  }
}
