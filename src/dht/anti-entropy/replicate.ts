/**
 * Retries under-replicated records from a bounded in-memory backlog, a few at a time and with
 * exponential back-off. If a restart or an overflow loses backlog entries, the republisher's next
 * pass over all records finds them.
 * @module
 */
import type { Millis } from '../../base/brands.ts';
import type { Cancel, Clock, Logger, Random } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import { Backlog, type BacklogEntry } from './backlog.ts';
import { chanceOf } from './republish.ts';

export type BacklogEvent =
  /** The backlog overflowed and dropped its oldest entry. */
  | { readonly type: 'dropped' }
  /** No record is below quorum any more. */
  | { readonly type: 'caughtUp' }
  /** A record is still below quorum after `REFUSED_AFTER` consecutive attempts. */
  | { readonly type: 'refused'; readonly name: string; readonly attempts: number };

export interface ReplicatorDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly counters: Counters;
  /**
   * Creates missing replicas.
   * @returns whether the record is now fully replicated, or `belowQuorum` if it does not even have
   * a quorum.
   */
  ensure(key: Uint8Array, signal: AbortSignal): Promise<boolean | 'belowQuorum'>;
  emit?(event: BacklogEvent): void;
}

/** Maximum size of the backlog. */
const LIMIT = 1_024;
/** Number of records retried concurrently. */
const PARALLEL = 4;
/** The maximum retry delay, as a multiple of the first. */
const MAX_FACTOR = 60;
/**
 * Cooldown after a batch, as a multiple of the batch's duration. It is longer after a failure,
 * because members that time out are busy and retries must not add to their load.
 */
const COOLDOWN_FACTOR = { done: 1, failed: 4 } as const;
/**
 * A record that is still below quorum after this many attempts counts as refused. The attempts take
 * at least two minutes.
 */
export const REFUSED_AFTER = 8;

/** Records can be added before `start`, but are retried only between `start` and `stop`. */
export class Replicator {
  readonly #deps: ReplicatorDeps;
  readonly #backlog: Backlog;
  #cancel: Cancel | undefined;
  #stop: AbortController | undefined;
  #batch: Promise<void> | undefined;
  /** The earliest time for the next batch. */
  #cooldownUntil: Millis = 0 as Millis;
  #dropped = 0;
  /** Number of dropped entries that a later pass has covered. */
  #covered = 0;

  constructor(options: { readonly retryMs: number }, deps: ReplicatorDeps) {
    const firstMs = options.retryMs;
    this.#backlog = new Backlog({ limit: LIMIT, firstMs, maxMs: firstMs * MAX_FACTOR });
    this.#deps = deps;
  }

  get size(): number {
    return this.#backlog.size;
  }

  /** Number of records below quorum. */
  get belowQuorum(): number {
    return this.#backlog.belowQuorum;
  }

  /** Number of entries that the backlog has dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Whether some under-replicated records may be missing from the backlog. */
  get isIncomplete(): boolean {
    return this.#dropped > this.#covered;
  }

  /**
   * Call after a complete pass over all records.
   * @param dropped the value of `dropped` when the pass began.
   */
  passFinished(dropped: number): void {
    this.#covered = dropped;
    this.#checkCaughtUp();
  }

  /** Starts retrying, beginning with the records below quorum. */
  start(): void {
    this.#stop = new AbortController();
    this.#cooldownUntil = 0 as Millis;
    this.#backlog.retryBelowQuorumNow(this.#deps.clock.now());
    this.#schedule();
  }

  async stop(): Promise<void> {
    this.#stop?.abort();
    this.#stop = undefined;
    this.#cancel?.();
    await this.#batch;
  }

  /** Queues an under-replicated record. */
  add(name: string, key: Uint8Array, isBelowQuorum = false): void {
    const { clock, counters } = this.#deps;
    if (this.#backlog.add(name, key, clock.now(), isBelowQuorum)) {
      this.#dropped++;
      counters.add('replicateDropped');
      this.#deps.emit?.({ type: 'dropped' });
    }
    this.#schedule();
  }

  /** Schedules the next batch. A running batch does this itself when it ends. */
  #schedule(): void {
    if (this.#stop === undefined || this.#batch !== undefined) return;
    const at = this.#backlog.nextAt();
    this.#cancel?.();
    if (at === undefined) return;
    const { clock } = this.#deps;
    const from = Math.max(at, this.#cooldownUntil);
    this.#cancel = clock.after(Math.max(0, from - clock.now()), () => {
      const signal = this.#stop?.signal;
      if (signal === undefined || this.#batch !== undefined) return;
      this.#batch = this.#runBatch(signal).finally(() => {
        this.#batch = undefined;
        this.#schedule();
      });
    });
  }

  async #runBatch(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const since = clock.now();
    const due = this.#backlog.due(since, PARALLEL);
    const done = await Promise.all(due.map((entry) => this.#retry(entry, signal)));
    // The duration of an aborted batch says nothing about the members' load.
    if (signal.aborted) return;
    const { done: short, failed: long } = COOLDOWN_FACTOR;
    const factor = done.every((one) => one) ? short : long;
    this.#cooldownUntil = (clock.now() + factor * (clock.now() - since)) as Millis;
  }

  /**
   * Retries one record.
   * @returns whether it is now fully replicated.
   */
  async #retry(entry: BacklogEntry, signal: AbortSignal): Promise<boolean> {
    const { clock, counters, log, random, ensure } = this.#deps;
    const { name, key } = entry;
    let isBelowQuorum = entry.isBelowQuorum;
    try {
      const replicas = await ensure(key, signal);
      if (replicas === true) {
        this.#backlog.remove(entry);
        counters.add('replicated');
        if (entry.isBelowQuorum) this.#checkCaughtUp();
        return true;
      }
      isBelowQuorum = replicas === 'belowQuorum';
    } catch (err) {
      log.warn({ err, record: name }, 'a record has too few copies; it is tried again');
    }
    if (signal.aborted) return false;
    counters.add('replicateFailed');
    this.#backlog.postpone(entry, clock.now(), chanceOf(random), isBelowQuorum);
    if (entry.isBelowQuorum && !isBelowQuorum) this.#checkCaughtUp();
    const attempts = entry.attempts + 1;
    if (isBelowQuorum && attempts === REFUSED_AFTER) {
      this.#deps.emit?.({ type: 'refused', name, attempts });
    }
    return false;
  }

  #checkCaughtUp(): void {
    if (!this.isIncomplete && this.belowQuorum === 0) this.#deps.emit?.({ type: 'caughtUp' });
  }
}
