/**
 * Retries under-replicated records from a bounded in-memory backlog, a few at a time and with
 * exponential back-off. If a restart or an overflow loses backlog entries, the next *pass* over all
 * stored records finds those records again.
 * @module
 */
import { randomFraction } from '../../base/backoff.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Env } from '../../base/ports.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import type { Counters } from '../counters.ts';
import { Backlog, type BacklogEntry } from './backlog.ts';

export type BacklogEvent =
  /** The backlog overflowed and dropped its oldest entry. */
  | { readonly type: 'dropped' }
  /** No record is below quorum any more. */
  | { readonly type: 'caughtUp' }
  /** A record is still below quorum after `REFUSED_AFTER` consecutive attempts. */
  | { readonly type: 'refused'; readonly name: string; readonly attempts: number };

export interface ReplicatorDeps extends Env {
  readonly counters: Counters;
  /**
   * Creates missing replicas.
   * @param isUrgent whether the record is below quorum. Others like it may be waiting.
   * @returns whether the record is now fully replicated, or `belowQuorum` if it does not even have
   * a quorum.
   */
  ensure(key: Uint8Array, signal: AbortSignal, isUrgent: boolean): Promise<boolean | 'belowQuorum'>;
  /** Called after each batch of retries. */
  readonly afterBatch?: () => void;
}

/** Maximum size of the backlog. */
const LIMIT = 1_024;
/** The backlog counts as drained at this size, because a busy host may never empty it. */
const DRAINED = 64;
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
  readonly backlog: Backlog;
  readonly events: Listeners<BacklogEvent>;
  readonly #deps: ReplicatorDeps;
  readonly #task: Task;
  #dropped = 0;
  /** How many of the dropped entries a later pass over all records has handled. */
  #covered = 0;
  /** The value of `dropped` after the last drop of a record below quorum. */
  #lastDropBelowQuorum = 0;

  constructor(options: { readonly retryMs: number }, deps: ReplicatorDeps) {
    const firstMs = options.retryMs;
    this.backlog = new Backlog({ limit: LIMIT, firstMs, maxMs: firstMs * MAX_FACTOR });
    this.events = new Listeners(deps.log);
    this.#deps = deps;
    this.#task = new Task(deps.clock, (context) => this.#run(context));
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
   * Whether the backlog has dropped records and has since drained. An offline member keeps the
   * backlog full of records that have a quorum. A pass is then needed only if a dropped record had
   * none.
   */
  get needsPass(): boolean {
    if (!this.isIncomplete) return false;
    const isQuorumMissing = this.#lastDropBelowQuorum > this.#covered;
    return (isQuorumMissing ? this.backlog.belowQuorum : this.backlog.size) <= DRAINED;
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
    this.backlog.retryBelowQuorumNow(this.#deps.clock.now());
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  /** Queues an under-replicated record. */
  add(name: string, key: Uint8Array, isBelowQuorum = false): void {
    const { clock, counters } = this.#deps;
    const dropped = this.backlog.add(name, key, clock.now(), isBelowQuorum);
    if (dropped !== undefined) {
      this.#dropped++;
      if (dropped.isBelowQuorum) this.#lastDropBelowQuorum = this.#dropped;
      counters.add('replicateDropped');
      this.events.emit({ type: 'dropped' });
    }
    this.#task.wake();
  }

  async #run({ signal, wait }: TaskContext): Promise<void> {
    const { clock } = this.#deps;
    let cooldownUntil = 0;
    const delayMs = (): number => {
      const dueAt = this.backlog.nextAt() ?? Number.POSITIVE_INFINITY;
      return Math.max(0, Math.max(dueAt, cooldownUntil) - clock.now());
    };
    while (await wait(delayMs())) {
      // `add` ends the wait early, possibly before anything is due.
      if (delayMs() > 0) continue;
      const startedAt = clock.now();
      const due = this.backlog.due(startedAt, PARALLEL);
      const results = await Promise.all(due.map((entry) => this.#retry(entry, signal)));
      const factor = results.includes(false) ? COOLDOWN_FACTOR.failed : COOLDOWN_FACTOR.done;
      cooldownUntil = clock.now() + factor * (clock.now() - startedAt);
      if (!signal.aborted) this.#deps.afterBatch?.();
    }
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
      const result = await ensure(key, signal, isBelowQuorum);
      if (result === true) {
        this.backlog.remove(entry);
        counters.add('replicated');
        if (entry.isBelowQuorum) this.#checkCaughtUp();
        return true;
      }
      isBelowQuorum = result === 'belowQuorum';
    } catch (err) {
      log.warn({ err, record: name }, 'failed to replicate a record; retrying');
    }
    if (signal.aborted) return false;
    counters.add('replicateFailed');
    this.backlog.postpone(entry, clock.now(), randomFraction(random), isBelowQuorum);
    if (entry.isBelowQuorum && !isBelowQuorum) this.#checkCaughtUp();
    const attempts = entry.attempts + 1;
    if (isBelowQuorum && attempts === REFUSED_AFTER) {
      this.events.emit({ type: 'refused', name, attempts });
    }
    return false;
  }

  #checkCaughtUp(): void {
    if (!this.isIncomplete && this.backlog.belowQuorum === 0)
      this.events.emit({ type: 'caughtUp' });
  }
}
