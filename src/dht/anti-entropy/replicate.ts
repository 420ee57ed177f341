/**
 * Retries records that lack copies, a few at a time and with increasing pauses, from a bounded
 * backlog in memory. Records that a restart or a full backlog loses are found by the republisher.
 * @module
 */
import type { Millis } from '../../base/brands.ts';
import type { Cancel, Clock, Logger, Random } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import { Backlog, type BacklogEntry } from './backlog.ts';
import { chanceOf } from './republish.ts';

export type BacklogEvent =
  /** The full backlog dropped its oldest entry. */
  | { readonly type: 'dropped' }
  /** All records have a quorum of copies again. */
  | { readonly type: 'caughtUp' }
  /** A record is still below its quorum after `REFUSED_AFTER` successive attempts. */
  | { readonly type: 'refused'; readonly name: string; readonly attempts: number };

export interface ReplicatorDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly counters: Counters;
  /** Completes copies. @returns true if all exist now, `short` if they are fewer than a quorum. */
  ensure(key: Uint8Array, signal: AbortSignal): Promise<boolean | 'short'>;
  emit?(event: BacklogEvent): void;
}

/** Most records in the backlog. */
const LIMIT = 1_024;
/** Records that are tried at the same time. */
const PARALLEL = 4;
/** The longest pause between attempts, as a multiple of the first. */
const MAX_FACTOR = 60;
/**
 * Pause after a round, as a multiple of its duration. Longer if copies failed, because members that
 * do not answer in time are busy, and this work must not add to their load.
 */
const REST = { done: 1, failed: 4 } as const;
/**
 * Number of successive attempts, which take two minutes or more, after which a record below its
 * quorum counts as refused.
 */
export const REFUSED_AFTER = 8;

/** Works between `start` and `stop`. Records can be added before. */
export class Replicator {
  readonly #deps: ReplicatorDeps;
  readonly #backlog: Backlog;
  #cancel: Cancel | undefined;
  #stop: AbortController | undefined;
  #round: Promise<void> | undefined;
  /** The next round begins no earlier. */
  #restsUntil: Millis = 0 as Millis;
  #dropped = 0;
  /** Number of dropped entries whose records a later pass has handled. */
  #covered = 0;

  constructor(options: { readonly retryMs: number }, deps: ReplicatorDeps) {
    const firstMs = options.retryMs;
    this.#backlog = new Backlog({ limit: LIMIT, firstMs, maxMs: firstMs * MAX_FACTOR });
    this.#deps = deps;
  }

  get size(): number {
    return this.#backlog.size;
  }

  /** Number of records with fewer copies than a quorum. */
  get short(): number {
    return this.#backlog.short;
  }

  /** Number of entries that the full backlog has dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Whether records that are not in the backlog may lack copies. */
  get isIncomplete(): boolean {
    return this.#dropped > this.#covered;
  }

  /** To be called after a pass over all records. @param dropped its value when the pass began. */
  passed(dropped: number): void {
    this.#covered = dropped;
    this.#checkCaughtUp();
  }

  /** Begins with the records below their quorum. */
  start(): void {
    this.#stop = new AbortController();
    this.#restsUntil = 0 as Millis;
    this.#backlog.renew(this.#deps.clock.now());
    this.#arm();
  }

  async stop(): Promise<void> {
    this.#stop?.abort();
    this.#stop = undefined;
    this.#cancel?.();
    await this.#round;
  }

  /** Adds a record to the backlog. @param isShort whether it has fewer copies than a quorum. */
  add(name: string, key: Uint8Array, isShort = false): void {
    const { clock, counters } = this.#deps;
    if (this.#backlog.add(name, key, clock.now(), isShort)) {
      this.#dropped++;
      counters.add('replicateDropped');
      this.#deps.emit?.({ type: 'dropped' });
    }
    this.#arm();
  }

  /** Sets the timer for the next round. While a round runs, its end does so. */
  #arm(): void {
    if (this.#stop === undefined || this.#round !== undefined) return;
    const at = this.#backlog.nextAt();
    this.#cancel?.();
    if (at === undefined) return;
    const { clock } = this.#deps;
    const from = Math.max(at, this.#restsUntil);
    this.#cancel = clock.after(Math.max(0, from - clock.now()), () => {
      const signal = this.#stop?.signal;
      if (signal === undefined || this.#round !== undefined) return;
      this.#round = this.#work(signal).finally(() => {
        this.#round = undefined;
        this.#arm();
      });
    });
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const since = clock.now();
    const due = this.#backlog.due(since, PARALLEL);
    const done = await Promise.all(due.map((entry) => this.#one(entry, signal)));
    // The duration of an interrupted round does not show how busy the members are.
    if (signal.aborted) return;
    const { done: short, failed: long } = REST;
    const lengths = done.every((one) => one) ? short : long;
    this.#restsUntil = (clock.now() + lengths * (clock.now() - since)) as Millis;
  }

  /** @returns whether the record has all copies now. */
  async #one(entry: BacklogEntry, signal: AbortSignal): Promise<boolean> {
    const { clock, counters, log, random, ensure } = this.#deps;
    const { name, key } = entry;
    let isShort = entry.isShort;
    try {
      const copies = await ensure(key, signal);
      if (copies === true) {
        this.#backlog.remove(entry);
        counters.add('replicated');
        if (entry.isShort) this.#checkCaughtUp();
        return true;
      }
      isShort = copies === 'short';
    } catch (err) {
      log.warn({ err, record: name }, 'a record has too few copies; it is tried again');
    }
    if (signal.aborted) return false;
    counters.add('replicateFailed');
    this.#backlog.postpone(entry, clock.now(), chanceOf(random), isShort);
    if (entry.isShort && !isShort) this.#checkCaughtUp();
    const attempts = entry.attempts + 1;
    if (isShort && attempts === REFUSED_AFTER) {
      this.#deps.emit?.({ type: 'refused', name, attempts });
    }
    return false;
  }

  #checkCaughtUp(): void {
    if (!this.isIncomplete && this.short === 0) this.#deps.emit?.({ type: 'caughtUp' });
  }
}
