/**
 * Makes the copies that a put did not make. This is the only place where records are retried, and
 * the `dht` backend runs it. Its parts:
 *
 * | part        | works on                               | when                                   |
 * | ----------- | -------------------------------------- | -------------------------------------- |
 * | replicator  | the backlog: records that lack copies  | soon after the put, then with back-off |
 * | republisher | all records on this node's disk        | after a start, for new members, after  |
 * |             |                                        | each interval, after a full backlog    |
 * | repairer    | records whose holders left or returned | as soon as it notices                  |
 *
 * | state   | event             | next    | effect                                                |
 * | ------- | ----------------- | ------- | ----------------------------------------------------- |
 * | stopped | start             | working | the replicator tries records below their quorum, and  |
 * |         |                   |         | the republisher soon begins a pass over all records   |
 * | working | useNetwork(false) | waiting | running attempts end                                  |
 * | waiting | useNetwork(true)  | working | the replicator tries records below their quorum; an   |
 * |         |                   |         | interrupted pass begins again; if the backlog was     |
 * |         |                   |         | full, another pass follows                            |
 * | any     | stop              | stopped | running attempts end                                  |
 *
 * `add` works in every state. The backlog is bounded and in memory, so records can be missing from
 * it. No acknowledged record may depend on it: every put first writes to the journal with fsync,
 * and each pass reads the journal.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel, Clock, Logger, Random, Service } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import { type Copies, isShort, isWhole } from '../kad/copies.ts';
import type { PeerRequests } from '../kad/peer-requests.ts';
import type { Rules } from '../rules.ts';
import type { RecordGuard } from '../storage/guard.ts';
import type { Journal } from '../storage/journal.ts';
import type { OwnCopies } from '../storage/own-copies.ts';
import { RecordUpkeep } from './record-upkeep.ts';
import { Repairer } from './repair.ts';
import { type BacklogEvent, Replicator } from './replicate.ts';
import { Republisher } from './republish.ts';

/** Explained in `DhtOptions`. Times in ms. */
export interface BackgroundOptions {
  readonly timeoutMs: number;
  readonly retryMs: number;
  readonly republishMs: number;
  readonly republishSoonMs: number;
  readonly repairAfterMs: number;
  readonly repairRankMs: number;
}

export interface BackgroundDeps {
  readonly self: PeerId;
  /** The roster's members. */
  readonly members: () => readonly PeerId[];
  readonly rules: Rules;
  readonly guard: RecordGuard;
  readonly journal: Journal;
  readonly own: OwnCopies;
  readonly copies: Copies;
  readonly requests: PeerRequests;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly counters: Counters;
  /** Called when copies are missing because no other host is connected. */
  readonly disconnected: () => void;
}

/** Pause after each slice of a pass over all records. */
const SLICE_PAUSE_MS = 100;
/** How often the repairer checks which members can be reached. */
const CHECK_MS = 1_000;
/** How long members wait for the leader's order to repair. */
const ORDER_MS = 20_000;
/** How many holders in turn try to repair a record. */
const RANKS = 3;

/** Runs the three parts. */
export class Background implements Service {
  readonly name = 'copies';
  readonly repairer: Repairer;
  readonly #replicator: Replicator;
  readonly #republisher: Republisher;
  readonly #listeners: Listeners<BacklogEvent>;
  #state: 'stopped' | 'working' | 'waiting' = 'stopped';
  /** Resolves at the end of the state `waiting`; undefined in the other states. */
  #waiting: PromiseWithResolvers<void> | undefined;

  constructor(options: BackgroundOptions, deps: BackgroundDeps) {
    const { clock, random, log, counters, requests } = deps;
    const { timeoutMs, retryMs, republishMs: intervalMs, republishSoonMs: soonMs } = options;
    this.#listeners = new Listeners(log);
    const upkeep = new RecordUpkeep({
      ...deps,
      timeoutMs,
      replicator: () => this.#replicator,
      networkBack: () => this.#waiting?.promise,
      missed: () => {
        if (requests.size() === 0) deps.disconnected();
      },
    });
    this.#replicator = new Replicator(
      { retryMs },
      {
        clock,
        random,
        log,
        counters,
        emit: (event) => this.#listeners.emit(event),
        async ensure(key, signal) {
          // Records in the backlog were written recently, so their age is taken as 0.
          const made = await upkeep.ensure(key, signal, 0);
          if (made === undefined || isWhole(made)) return true;
          return isShort(made) ? 'short' : false;
        },
      },
    );
    this.#republisher = new Republisher(
      { intervalMs, soonMs, pauseMs: SLICE_PAUSE_MS },
      { clock, random, log, slice: this.#slicesOf(upkeep) },
    );
    this.repairer = repairerOver(upkeep, options, deps);
  }

  async start(): Promise<void> {
    this.#state = 'working';
    this.#replicator.start();
    this.#republisher.start();
    this.repairer.start();
  }

  async stop(): Promise<void> {
    this.#state = 'stopped';
    const ended = [this.#replicator, this.#republisher, this.repairer].map((part) => part.stop());
    this.#resume();
    await Promise.all(ended);
  }

  #resume(): void {
    this.#waiting?.resolve();
    this.#waiting = undefined;
  }

  /** Starts or ends the state `waiting`; see the top of this file. */
  useNetwork(isUsed: boolean): void {
    if (isUsed && this.#state === 'waiting') {
      this.#state = 'working';
      this.#resume();
      this.#replicator.start();
      if (this.#replicator.isIncomplete) this.#republisher.grown();
    } else if (!isUsed && this.#state === 'working') {
      this.#state = 'waiting';
      this.#waiting = Promise.withResolvers();
      void this.#replicator.stop();
    }
  }

  /** Adds a record to the backlog. @param isShort whether it has fewer copies than a quorum. */
  add(name: string, key: Uint8Array, isShort: boolean): void {
    this.#replicator.add(name, key, isShort);
  }

  /** Soon begins a pass over all records, because some that lack copies are not in the backlog. */
  passSoon(): void {
    this.#republisher.grown();
  }

  /** Number of records in the backlog, and of those with fewer copies than a quorum. */
  get backlog(): { readonly size: number; readonly short: number } {
    return this.#replicator;
  }

  onBacklog(listener: (event: BacklogEvent) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /**
   * A complete pass also handles the records that the backlog had dropped before the pass began.
   */
  #slicesOf(upkeep: RecordUpkeep) {
    let dropped = 0;
    return async (from: string, signal: AbortSignal): Promise<string | undefined> => {
      if (from === '') dropped = this.#replicator.dropped;
      const next = await upkeep.republish(from, signal);
      if (next === undefined && !signal.aborted) this.#replicator.passed(dropped);
      return next;
    };
  }
}

function repairerOver(
  upkeep: RecordUpkeep,
  options: BackgroundOptions,
  deps: BackgroundDeps,
): Repairer {
  const { members, self, requests, copies, guard } = deps;
  const { repairAfterMs: patienceMs, repairRankMs: rankMs } = options;
  const tickMs = Math.min(CHECK_MS, patienceMs / 4);
  const pace = { patienceMs, rankMs, orderMs: ORDER_MS, ranks: RANKS, tickMs };
  return new Repairer(
    { ...pace, pauseMs: SLICE_PAUSE_MS },
    {
      ...deps,
      // The peering code removes peers that do not answer from the routing table.
      present: () => {
        const inside = new Set(members());
        return requests.peers().filter((peer) => peer !== self && inside.has(peer));
      },
      copies: () => copies.need().copies,
      page: (after) => upkeep.page(after),
      journalled: () => upkeep.journalled(),
      arrivedAt: (key) => guard.arrivedAt(key),
      ensure: async (key, signal) => {
        const made = await upkeep.ensure(key, signal);
        return made === undefined || isWhole(made) ? Number.MAX_VALUE : made.holders.length;
      },
    },
  );
}
