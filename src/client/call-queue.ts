/**
 * A concurrency limit with a queue, which keeps a host's throughput up under overload.
 *
 * - The limit follows additive increase and multiplicative decrease. It halves when a call is refused
 *   as `BUSY` or outlasts its deadline, so that the next calls wait here, where they cost the host nothing.
 * - The queue is an adaptive LIFO (Maurer, "Fail at Scale", 2015). It is FIFO until calls expire.
 *   Every call would then start just before its deadline, so the newest goes first.
 * - A *rider* is a call in a batch that needs no connection of its own. It counts as a fraction of a call.
 * @module
 */
import type { Cancel, Clock } from '../base/ports.ts';
import { MAX_RUNNING } from './lanes.ts';
import { onAbort } from './signals.ts';

const FIRST_LIMIT = 16;
const MIN_LIMIT = 2;
const RIDER_WEIGHT = 1 / 8;
/** The limit grows by one in this time. */
const GROWTH_MS = 1_000;
/** How long the queue stays LIFO after a call has expired. */
const LIFO_MS = 1_000;
/** Calls are reported as stalled if none has started or made progress for this long. */
export const STALL_MS = 10_000;

export interface QueueOptions {
  readonly maxLimit: number;
  /** If false, the limit is always `maxLimit`. */
  readonly isAdaptive: boolean;
  /** A further condition for starting a call while others are running. */
  readonly hasRoom?: ((queue: CallQueue) => boolean) | undefined;
  /** If it throws, the oldest call fails with that error. */
  readonly onStall: () => void;
}

export interface Patience {
  readonly ms: number;
  /** Whether `ms` restarts whenever another call makes progress. */
  readonly isExtensible: boolean;
  readonly signals: readonly (AbortSignal | undefined)[];
  /** Asked once a second while the running calls make no progress. */
  readonly shouldMove?: (() => boolean) | undefined;
}

/** How a wait ended. `expired` means that its time was up, or that a signal has aborted. */
export type Turn = 'started' | 'expired' | 'moved';

/** A node of a doubly linked list, because calls leave from both ends and from the middle. */
interface Waiter {
  readonly since: number;
  readonly shouldMove: Patience['shouldMove'];
  readonly end: (turn: Turn | Promise<never>) => void;
  older: Waiter | undefined;
  newer: Waiter | undefined;
}

export class CallQueue {
  readonly #options: QueueOptions;
  readonly #clock: Clock;
  #running = 0;
  #riders = 0;
  #oldest: Waiter | undefined;
  #newest: Waiter | undefined;
  /** The limit at its last decrease. */
  #base: { readonly limit: number; readonly at: number };
  #progressAt = Number.NEGATIVE_INFINITY;
  /** When a call last left the queue, or the first one entered it. */
  #movedAt = 0;
  #expired = { at: Number.NEGATIVE_INFINITY, afterMs: 0 };
  #tick: Cancel | undefined;

  constructor(options: QueueOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#base = { limit: options.isAdaptive ? FIRST_LIMIT : options.maxLimit, at: clock.now() };
  }

  get running(): number {
    return this.#running;
  }

  /** The running calls as the limit counts them. */
  get weight(): number {
    return this.#running - this.#riders * (1 - RIDER_WEIGHT);
  }

  get hasWaiting(): boolean {
    return this.#oldest !== undefined;
  }

  /** Takes a slot if one is free and no call is waiting. */
  tryEnter(): boolean {
    const isFree = !this.hasWaiting && this.#hasRoom;
    if (isFree) this.#running++;
    return isFree;
  }

  /** Waits for a slot, after `tryEnter` has failed. @throws the error of `onStall`. */
  wait({ ms, isExtensible, signals, shouldMove }: Patience): Promise<Turn> {
    const clock = this.#clock;
    return new Promise((resolve) => {
      let isQueued = true;
      let stopListening: (() => void) | undefined;
      const end: Waiter['end'] = (turn) => {
        if (!isQueued) return;
        isQueued = false;
        this.#unlink(waiter);
        cancelTimer();
        stopListening?.();
        if (turn === 'expired') this.expired(waiter.since);
        resolve(turn);
      };
      const onTimeout = (): void => {
        const leftMs = isExtensible ? this.#progressAt + ms - clock.now() : 0;
        if (leftMs > 0) cancelTimer = clock.after(leftMs, onTimeout);
        else end('expired');
      };
      const waiter = this.#append(end, shouldMove);
      let cancelTimer = clock.after(ms, onTimeout);
      stopListening = onAbort(() => end('expired'), ...signals);
      if (!isQueued) stopListening();
    });
  }

  /** Records that a call has got its result, or that a transfer has advanced. */
  progressed(): void {
    this.#progressAt = this.#clock.now();
  }

  /** Records that a call was given up, in the queue or in flight. */
  expired(queuedAt: number): void {
    const at = this.#clock.now();
    this.#expired = { at, afterMs: at - queuedAt };
  }

  /** Halves the limit, once for all calls that were in flight together. */
  overloaded(startedAt: number): void {
    if (!this.#options.isAdaptive || startedAt < this.#base.at) return;
    const limit = Math.max(MIN_LIMIT, Math.floor(this.#limit / 2));
    this.#base = { limit, at: this.#clock.now() };
  }

  /** Frees a slot. Call it exactly once for each. */
  leave(isRider = false): void {
    this.#running--;
    if (isRider) this.#riders--;
    this.#startWaiting();
  }

  /** Records that a running call has become a rider, or has ceased to be one. */
  ride(isRider: boolean): void {
    this.#riders += isRider ? 1 : -1;
    this.#startWaiting();
  }

  get #hasRoom(): boolean {
    if (this.#running === 0) return true;
    const isBelowLimit = this.#running < MAX_RUNNING && this.weight < this.#limit;
    return isBelowLimit && this.#options.hasRoom?.(this) !== false;
  }

  get #limit(): number {
    const { limit, at } = this.#base;
    const grown = limit + Math.floor((this.#clock.now() - at) / GROWTH_MS);
    return Math.min(this.#options.maxLimit, grown);
  }

  #startWaiting(): void {
    const now = this.#clock.now();
    while (this.#oldest !== undefined && this.#hasRoom) {
      const { at, afterMs } = this.#expired;
      // A call that has far outlasted the expired ones has a later deadline, and must not starve.
      const isLifo = now - at < LIFO_MS && now - this.#oldest.since <= 2 * afterMs;
      this.#running++;
      this.#movedAt = now;
      (isLifo ? this.#newest : this.#oldest)?.end('started');
    }
  }

  #append(end: Waiter['end'], shouldMove: Waiter['shouldMove']): Waiter {
    const since = this.#clock.now();
    const waiter = { since, end, shouldMove, older: this.#newest, newer: undefined };
    if (this.#newest === undefined) {
      this.#oldest = waiter;
      this.#movedAt = since;
      this.#scheduleTick();
    } else this.#newest.newer = waiter;
    this.#newest = waiter;
    return waiter;
  }

  #unlink({ older, newer }: Waiter): void {
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
    if (this.#oldest === undefined) this.#tick?.();
  }

  /** While calls wait, applies the growing limit, and handles a queue that stands still. */
  #scheduleTick(): void {
    this.#tick = this.#clock.after(GROWTH_MS, () => {
      this.#scheduleTick();
      const now = this.#clock.now();
      if (now - this.#progressAt >= GROWTH_MS) {
        for (let one = this.#oldest; one !== undefined; one = one.newer)
          if (one.shouldMove?.()) one.end('moved');
      }
      this.#startWaiting();
      if (!this.hasWaiting || now - Math.max(this.#movedAt, this.#progressAt) < STALL_MS) return;
      this.#movedAt = Number.POSITIVE_INFINITY;
      try {
        this.#options.onStall();
      } catch (thrown) {
        this.#oldest?.end(Promise.reject(thrown));
      }
    });
  }
}
