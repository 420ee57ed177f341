/**
 * The retry queue for under-replicated DHT records, each with the time of its next attempt. Retries
 * use exponential back-off with jitter. Pure: times and random numbers are arguments.
 * @module
 */
import { backoff } from '../../base/backoff.ts';

/**
 * A queued record. Writing the record again replaces this object. An attempt that began before that
 * write holds the old object, and so cannot remove the new entry when it succeeds.
 */
export interface BacklogEntry {
  readonly name: string;
  readonly key: Uint8Array;
  /** Number of consecutive failed attempts. */
  readonly attempts: number;
  readonly dueAt: number;
  readonly isBelowQuorum: boolean;
}

/** Times in ms. */
export interface BacklogOptions {
  /** Maximum number of entries. */
  readonly limit: number;
  /** Delay before the first attempt. */
  readonly firstMs: number;
  /** Maximum delay between attempts. */
  readonly maxMs: number;
}

/** When full, the backlog drops its oldest entry. A pass over all records finds it again. */
export class Backlog {
  readonly #options: BacklogOptions;
  readonly #entries = new Map<string, BacklogEntry>();

  constructor(options: BacklogOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Number of records below quorum. */
  get belowQuorum(): number {
    return [...this.#entries.values()].filter(({ isBelowQuorum }) => isBelowQuorum).length;
  }

  /**
   * Adds a record. A record that is already queued keeps the time of its next attempt.
   * @returns the entry that was dropped to make space, if any.
   */
  add(
    name: string,
    key: Uint8Array,
    now: number,
    isBelowQuorum: boolean,
  ): BacklogEntry | undefined {
    const known = this.#entries.get(name);
    if (known !== undefined) {
      this.#entries.set(name, { ...known, isBelowQuorum });
      return undefined;
    }
    const [dropped] = this.#entries.size >= this.#options.limit ? this.#entries.values() : [];
    if (dropped !== undefined) this.#entries.delete(dropped.name);
    const dueAt = now + this.#options.firstMs;
    this.#entries.set(name, { name, key, attempts: 0, dueAt, isBelowQuorum });
    return dropped;
  }

  get(name: string): BacklogEntry | undefined {
    return this.#entries.get(name);
  }

  /** Returns up to `max` entries that are due: those below quorum first, and then the oldest. */
  due(now: number, max: number): readonly BacklogEntry[] {
    const due = [...this.#entries.values()].filter(({ dueAt }) => dueAt <= now);
    const urgent = due.filter(({ isBelowQuorum }) => isBelowQuorum);
    // A batch has only one kind, because the other kind waits for slow members.
    return (urgent.length > 0 ? urgent : due).slice(0, max);
  }

  /** Returns the time of the next attempt, or undefined if the backlog is empty. */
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
   * Doubles the retry delay, up to `maxMs`.
   * @param jitter a random number from 0 to 1, so that nodes that failed together do not retry
   * together.
   */
  postpone(entry: BacklogEntry, now: number, jitter: number, isBelowQuorum: boolean): void {
    const current = this.#entries.get(entry.name);
    if (current === undefined) return;
    const { firstMs, maxMs } = this.#options;
    const attempts = entry.attempts + 1;
    const wait = backoff(attempts, firstMs, maxMs);
    const dueAt = now + wait * (0.5 + jitter / 2);
    // If the record was written again during the attempt, the newer entry's flag wins.
    const isStillBelowQuorum = current === entry ? isBelowQuorum : current.isBelowQuorum;
    this.#entries.set(entry.name, { ...entry, attempts, dueAt, isBelowQuorum: isStillBelowQuorum });
  }

  /**
   * Call when the network recovers. Records below quorum become due at once, and their back-off is
   * reset. Other records keep their schedule, to avoid overloading a flapping network.
   */
  retryBelowQuorumNow(now: number): void {
    for (const entry of this.#entries.values()) {
      if (entry.isBelowQuorum) this.#entries.set(entry.name, { ...entry, attempts: 0, dueAt: now });
    }
  }
}
