/**
 * The list of records that lack copies, each with the time of the next attempt to make them. The
 * replicator works through it. Pure: times and random numbers are arguments.
 * @module
 */

/** One record. A new write replaces the entry, so that an older attempt cannot remove it. */
export interface BacklogEntry {
  readonly name: string;
  readonly key: Uint8Array;
  /** Attempts that failed in a row. */
  readonly attempts: number;
  readonly dueAt: number;
  /** Whether it has fewer copies than a quorum. */
  readonly isShort: boolean;
}

/** Times in ms. */
export interface BacklogOptions {
  /** Largest number of records. */
  readonly limit: number;
  /** Time until the first attempt. */
  readonly firstMs: number;
  /** Longest time between two attempts. */
  readonly maxMs: number;
}

/** Drops the oldest entry when it is full. The republisher finds that record again. */
export class Backlog {
  readonly #options: BacklogOptions;
  readonly #entries = new Map<string, BacklogEntry>();

  constructor(options: BacklogOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Number of records with fewer copies than a quorum. */
  get short(): number {
    return [...this.#entries.values()].filter(({ isShort }) => isShort).length;
  }

  /**
   * Adds a record. If it is listed already, the time of its next attempt stays.
   * @returns whether the oldest entry was dropped for it.
   */
  add(name: string, key: Uint8Array, now: number, isShort: boolean): boolean {
    const known = this.#entries.get(name);
    if (known !== undefined) {
      this.#entries.set(name, { ...known, isShort });
      return false;
    }
    const full = this.#entries.size >= this.#options.limit;
    if (full) {
      const [oldest] = this.#entries.keys();
      if (oldest !== undefined) this.#entries.delete(oldest);
    }
    const dueAt = now + this.#options.firstMs;
    this.#entries.set(name, { name, key, attempts: 0, dueAt, isShort });
    return full;
  }

  /** Up to `max` records whose next attempt is due, the oldest entry first. */
  due(now: number, max: number): readonly BacklogEntry[] {
    const due: BacklogEntry[] = [];
    for (const entry of this.#entries.values()) {
      if (due.length >= max) break;
      if (entry.dueAt <= now) due.push(entry);
    }
    return due;
  }

  /** Time of the next attempt; undefined if the list is empty. */
  nextAt(): number | undefined {
    let next: number | undefined;
    for (const { dueAt } of this.#entries.values()) {
      if (next === undefined || dueAt < next) next = dueAt;
    }
    return next;
  }

  /** Removes an entry, unless a newer one has replaced it. */
  remove(entry: BacklogEntry): void {
    if (this.#entries.get(entry.name) === entry) this.#entries.delete(entry.name);
  }

  /**
   * Doubles the time until the next attempt, up to `maxMs`.
   * @param chance random number from 0 to 1, so that nodes that failed together do not all retry at
   *   the same time.
   */
  postpone(entry: BacklogEntry, now: number, chance: number, isShort: boolean): void {
    const current = this.#entries.get(entry.name);
    if (current === undefined) return;
    const { firstMs, maxMs } = this.#options;
    const attempts = entry.attempts + 1;
    const wait = Math.min(maxMs, firstMs * 2 ** Math.min(attempts, 30));
    const dueAt = now + wait * (0.5 + chance / 2);
    // If the record was written again during the attempt, the newer entry's value counts.
    const isStillShort = current === entry ? isShort : current.isShort;
    this.#entries.set(entry.name, { ...entry, attempts, dueAt, isShort: isStillShort });
  }

  /**
   * To be called when the network works again. Records below their quorum are due at once, and
   * their failed attempts are forgotten. The others stay as they are, so that a network that often
   * fails is not overloaded.
   */
  renew(now: number): void {
    for (const entry of this.#entries.values()) {
      if (entry.isShort) this.#entries.set(entry.name, { ...entry, attempts: 0, dueAt: now });
    }
  }
}
