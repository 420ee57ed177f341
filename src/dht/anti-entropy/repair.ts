/**
 * Re-replicates records after members have left or returned. `Repairer` polls which members are
 * reachable, feeds that to the state machine in repair-core.ts, and runs the resulting *passes*,
 * which are scans over the stored records. A repair normally starts on an *order* from the elected
 * leader.
 *
 * To keep the load low, it runs one pass at a time, pauses between batches, and checks whether a
 * member has a record before sending it.
 * @module
 */

import { backoff } from '../../base/backoff.ts';
import type { PeerId } from '../../base/brands.ts';
import { coarseClock } from '../../base/coarse-clock.ts';
import { Listeners } from '../../base/listeners.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { every } from '../../base/task.ts';
import type { Counters } from '../counters.ts';
import type { Page } from '../storage/validating-datastore.ts';
import {
  initialRepairState,
  type RepairEffect,
  type RepairEvent,
  type RepairPass,
  type RepairState,
  type RepairTiming,
  repairRank,
  repairStep,
} from './repair-core.ts';

/** The topic on which the leader orders repairs. */
export const REPAIR_TOPIC = 'records/repair';

/** The repairer's interface to leader election. */
export interface RepairOrders {
  leader(): 'self' | 'other' | 'none';
  /** Tells all members to repair. Called only on the leader. Must not throw. */
  order(changed: readonly PeerId[]): void;
}

/** The result of a pass on this node. */
export interface RepairReport {
  /** Number of records checked. */
  readonly checked: number;
  /**
   * Number of checked records that are now fully replicated among the reachable members. `whole` is
   * the name in logs and job results.
   */
  readonly whole: number;
}

export interface RepairOptions extends RepairTiming {
  /** Polling interval for reachable members. */
  readonly tickMs: number;
  /** Pause between two batches of a pass. */
  readonly pauseMs: number;
}

export interface RepairerDeps {
  readonly self: PeerId;
  /** The cluster's members, this node included. */
  readonly members: () => readonly PeerId[];
  /** The other members that are currently reachable. */
  readonly present: () => readonly PeerId[];
  /** The target number of replicas per record. */
  readonly replicas: () => number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly counters: Counters;
  /** Lists the keys in the datastore, which has the replicas that this node serves to peers. */
  page(after: string): Promise<Page>;
  /** Lists the keys that are only in the journal, which has the records that this node wrote. */
  journalled(): AsyncIterable<readonly Uint8Array[]>;
  /** Returns when a record arrived, by the monotonic clock, or undefined if that was long ago. */
  arrivedAt(key: Uint8Array): number | undefined;
  /**
   * Creates the missing replicas of a record.
   * @returns the number of replicas.
   */
  ensure(key: Uint8Array, signal: AbortSignal): Promise<number>;
}

/** Number of records checked concurrently. It is low so that client requests are not delayed. */
const PARALLEL = 2;
/** Number of retries for records that could not be repaired. */
const RETRIES = 4;
/** Delay before the first retry. It doubles each time. */
const RETRY_MS = 2_000;
/**
 * Maximum number of queued passes. Any more are dropped, and periodic republishing restores their
 * replicas later.
 */
const MAX_WAITING = 16;

const NO_LEADER: RepairOrders = { leader: () => 'none', order: () => {} };

export class Repairer {
  readonly #options: RepairOptions;
  readonly #deps: RepairerDeps;
  readonly #startListeners: Listeners<ReadonlySet<PeerId>>;
  #orders = NO_LEADER;
  #state: RepairState = initialRepairState([]);
  #stop = new AbortController();
  #cancel: Cancel | undefined;
  readonly #passes = new SerialQueue();
  #waiting = 0;

  constructor(options: RepairOptions, deps: RepairerDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#startListeners = new Listeners(deps.log);
  }

  /** Connects the repairer to leader election. Until then, each node starts repairs itself. */
  useOrders(orders: RepairOrders): void {
    this.#orders = orders;
  }

  /**
   * Calls `listener` once per repair, at its start, so that other kinds of data can be repaired
   * too.
   */
  onStart(listener: (changed: ReadonlySet<PeerId>) => void): Cancel {
    return this.#startListeners.add(listener);
  }

  start(): void {
    this.#stop = new AbortController();
    const { self, members, clock } = this.#deps;
    this.#state = initialRepairState(members().filter((peer) => peer !== self));
    this.#cancel = every(coarseClock(clock), this.#options.tickMs, () => {
      const present = new Set(this.#deps.present().filter((peer) => peer !== self));
      this.#step({ type: 'tick', now: clock.now(), present, leader: this.#orders.leader() });
    });
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#cancel?.();
    await this.#passes.idle();
  }

  /**
   * Handles the leader's order. A member in `changed` is ignored unless this node has also seen it
   * leave or return.
   */
  async ordered(changed: readonly PeerId[]): Promise<RepairReport> {
    const reports = this.#step({ type: 'ordered', now: this.#deps.clock.now(), changed });
    const [report = { checked: 0, whole: 0 }] = await Promise.all(reports);
    return report;
  }

  /**
   * Steps the state machine.
   * @returns the passes that the event started. They never reject.
   */
  #step(event: RepairEvent): readonly Promise<RepairReport>[] {
    const { state, effects } = repairStep(this.#options, this.#state, event);
    this.#state = state;
    return effects.flatMap((effect) => this.#run(effect));
  }

  #run(effect: RepairEffect): readonly Promise<RepairReport>[] {
    const { log, counters } = this.#deps;
    if (effect.type === 'order') {
      log.info({ changed: effect.changed }, 'requesting a repair of record replicas');
      this.#orders.order(effect.changed);
      return [];
    }
    if (effect.pass.rank === 0) this.#startListeners.emit(effect.pass.changed);
    if (this.#waiting >= MAX_WAITING) {
      counters.add('repairDropped');
      return [];
    }
    this.#waiting++;
    const { signal } = this.#stop;
    const report = this.#passes.run(async () => {
      try {
        return await this.#pass(effect.pass, signal);
      } catch (err) {
        log.warn({ err }, 'failed to repair some record replicas; retrying');
        return { checked: 0, whole: 0 };
      } finally {
        this.#waiting--;
      }
    });
    return [report];
  }

  async #pass(pass: RepairPass, signal: AbortSignal): Promise<RepairReport> {
    const { clock, log, counters, page, journalled } = this.#deps;
    let checked = 0;
    let failed: Uint8Array[] = [];
    const add = async (keys: readonly Uint8Array[]): Promise<number> => {
      const assigned = this.#assignedKeys(keys, pass);
      checked += assigned.length;
      // Append in place: copying the list for each page would take quadratic time.
      for (const key of await this.#repairAll(assigned, signal)) failed.push(key);
      return assigned.length;
    };
    counters.add('repairPass');
    for (let from: string | undefined = ''; from !== undefined && !signal.aborted; ) {
      const { keys, next }: Page = await page(from);
      from = next;
      const checkedCount = await add(keys);
      if (next !== undefined && checkedCount > 0) await pause(clock, this.#options.pauseMs, signal);
    }
    // Check the journal last, because it has many records and few of them are under-replicated.
    for await (const keys of journalled()) {
      if (signal.aborted) break;
      await add(keys);
      await pause(clock, this.#options.pauseMs, signal);
    }
    // Retry after a pause. Members that timed out are probably just busy, which is likely soon
    // after other members were lost.
    for (let n = 0; n < RETRIES && failed.length > 0 && !signal.aborted; n++) {
      await pause(clock, backoff(n, RETRY_MS, Number.POSITIVE_INFINITY), signal);
      failed = await this.#repairAll(failed, signal);
    }
    const report: RepairReport = { checked, whole: checked - failed.length };
    if (checked > 0) {
      const { rank, changed } = pass;
      log.info({ rank, changed: [...changed], ...report }, 'repaired record replicas');
    }
    return report;
  }

  /** Returns the keys that this node is responsible for in this pass. */
  #assignedKeys(keys: readonly Uint8Array[], pass: RepairPass): readonly Uint8Array[] {
    const { self, present, replicas, arrivedAt } = this.#deps;
    const view = { self, present: new Set(present()), replicas: replicas() };
    return keys.filter((key) => {
      const isOldEnough = (arrivedAt(key) ?? pass.since) <= pass.since;
      return isOldEnough && repairRank(key, pass, view) === pass.rank;
    });
  }

  /**
   * Creates missing replicas.
   * @returns the keys that are still under-replicated.
   */
  async #repairAll(keys: readonly Uint8Array[], signal: AbortSignal): Promise<Uint8Array[]> {
    const { present, replicas, counters, ensure } = this.#deps;
    const failed: Uint8Array[] = [];
    const queue = keys.values();
    const work = async (): Promise<void> => {
      for (const key of queue) {
        const wanted = Math.min(replicas(), present().length + 1);
        const isReplicated = !signal.aborted && (await ensure(key, signal)) >= wanted;
        counters.add(isReplicated ? 'repaired' : 'repairFailed');
        if (!isReplicated) failed.push(key);
      }
    };
    await Promise.all(Array.from({ length: PARALLEL }, work));
    return failed;
  }
}
