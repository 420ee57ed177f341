/**
 * Re-replicates records after members have left or returned. `Repairer` polls which members are
 * reachable, feeds that to the state machine in repair-core.ts, and runs the resulting *passes*,
 * which cover the affected records. A repair normally starts on an *order* from the elected
 * leader.
 *
 * It runs one pass at a time. A pass sends a member only the records that the member lacks.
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
import { type IndexEntry, isPack, keyOf } from '../storage/record-index.ts';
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
import type { SyncResult } from './replica-sync.ts';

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
  /** Number of records that were checked one by one, because no digest confirmed them. */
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
  /** Creates the missing replicas of the assigned records that arrived up to `since`. */
  repair(
    isAssigned: (entry: IndexEntry) => boolean,
    since: number,
    signal: AbortSignal,
  ): Promise<SyncResult>;
}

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
    const { self, present, replicas, clock, log, counters, repair } = this.#deps;
    const attempt = async (only?: ReadonlySet<IndexEntry>): Promise<SyncResult> => {
      const view = { self, present: new Set(present()), replicas: replicas() };
      const viewOfPacks = { ...view, replicas: Number.POSITIVE_INFINITY };
      const isAssigned = (entry: IndexEntry): boolean =>
        only?.has(entry) !== false &&
        repairRank(keyOf(entry), pass, isPack(entry) ? viewOfPacks : view) === pass.rank;
      const result = await repair(isAssigned, pass.since, signal);
      counters.add('repaired', result.checked.size - result.failed.size);
      counters.add('repairFailed', result.failed.size + result.failedPeers);
      return result;
    };
    counters.add('repairPass');
    let result = await attempt();
    let checked = result.checked.size;
    // Retry after a pause. Members that timed out are probably just busy, which is likely soon
    // after other members were lost.
    for (let n = 0; n < RETRIES && result.failed.size + result.failedPeers > 0; n++) {
      await pause(clock, backoff(n, RETRY_MS, Number.POSITIVE_INFINITY), signal);
      if (signal.aborted) break;
      result = await attempt(result.failedPeers > 0 ? undefined : result.failed);
      checked = Math.max(checked, result.checked.size);
    }
    const report: RepairReport = { checked, whole: checked - result.failed.size };
    if (checked > 0) {
      const { rank, changed } = pass;
      log.info({ rank, changed: [...changed], ...report }, 'repaired record replicas');
    }
    return report;
  }
}
