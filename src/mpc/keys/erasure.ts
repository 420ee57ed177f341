/**
 * Secure deletion of shares from the database files. The keystore uses it whenever it deletes or
 * replaces a share.
 *
 * LevelDB deletes a row by writing a tombstone. The old bytes stay in its files until compaction,
 * which can take years on an idle host. We therefore write a marker, destroy the share, force a
 * compaction (a "sweep") and then remove the marker. If the marker is present at startup, the sweep
 * was interrupted and runs again.
 * @module
 */

import { toBzzzError } from '../../base/errors.ts';
import { pause, Wakeup } from '../../base/pause.ts';
import type { Clock, KeyValue } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';

/** Database key of the marker, in the same namespace as the shares. */
export const SWEEP_MARKER_ROW = 'sweep';
/** Database value of the marker. */
export const SWEEP_MARKER_VALUE = Uint8Array.of(1);
/** A sweep rewrites all shares, so a sweep for each key would make replacing a host quadratic. */
const SWEEP_RATE: Rate = { burst: 16, everyMs: 15_000 };

/** Deletes shares securely from one keystore. */
export class Erasure {
  readonly #kv: KeyValue;
  readonly #sweep: (() => Promise<void>) | undefined;
  /**
   * Number of share deletions in progress. A running sweep may miss them, so the marker stays while
   * there are any.
   */
  #activeWrites = 0;
  readonly #sweeps = new SerialQueue();
  #clock: Clock | undefined;
  readonly #rate = new TokenBuckets(1);
  /** Ends the queued sweep's wait for the rate limit. */
  readonly #wakeup = new Wakeup();
  /** The most recently requested sweep. */
  #lastSweep: Promise<void> = Promise.resolve();
  /**
   * Whether the most recently requested sweep has yet to start. If so, further requests share it.
   */
  #isSweepQueued = false;
  #hasFailed = false;

  private constructor(kv: KeyValue, sweep: (() => Promise<void>) | undefined, clock?: Clock) {
    this.#kv = kv;
    this.#clock = clock;
    this.#sweep = sweep;
  }

  /**
   * @param sweep purges deleted and replaced rows from the files. Undefined for in-memory stores.
   * @param clock enables the rate limit for sweeps that no caller waits for.
   */
  static async open(kv: KeyValue, sweep?: () => Promise<void>, clock?: Clock): Promise<Erasure> {
    const erasure = new Erasure(kv, sweep, clock);
    if (sweep !== undefined && (await kv.get(SWEEP_MARKER_ROW)) !== undefined)
      erasure.#scheduleSweep(sweep);
    return erasure;
  }

  /**
   * Runs a write that deletes or replaces shares, and schedules a sweep without waiting for it.
   * @throws DISK_FAILED, or any error from `change`.
   */
  async destroy(change: () => Promise<void>): Promise<void> {
    const sweep = this.#sweep;
    if (sweep === undefined) return change();
    this.#activeWrites++;
    try {
      await this.#kv.put(SWEEP_MARKER_ROW, SWEEP_MARKER_VALUE, { sync: true });
      await change();
    } finally {
      this.#activeWrites--;
      this.#scheduleSweep(sweep);
    }
  }

  /**
   * Resolves when all shares destroyed before this call are gone from the files.
   * @throws DISK_FAILED if some bytes may remain. The next call or startup sweeps again.
   */
  async swept(): Promise<void> {
    if (this.#hasFailed && this.#sweep !== undefined) this.#scheduleSweep(this.#sweep);
    if (this.#isSweepQueued) this.#wakeup.wake();
    try {
      await this.#lastSweep;
    } catch (thrown) {
      throw toBzzzError(thrown, 'DISK_FAILED');
    }
  }

  /** Lifts the rate limit, so that the queued sweep starts before the database closes. */
  drain(): void {
    this.#clock = undefined;
    this.#wakeup.wake();
  }

  async #waitForRate(clock: Clock): Promise<void> {
    const { signal } = this.#wakeup;
    while (!signal.aborted) {
      const waitMs = this.#rate.take('sweep', SWEEP_RATE, clock.now());
      if (waitMs === 0) return;
      await pause(clock, waitMs, signal);
    }
  }

  #scheduleSweep(sweep: () => Promise<void>): void {
    if (this.#isSweepQueued) return;
    this.#isSweepQueued = true;
    // On failure, `sweep` logs the error, `swept` reports it, and the marker stays.
    this.#lastSweep = this.#sweeps.run(async () => {
      if (this.#clock !== undefined) await this.#waitForRate(this.#clock);
      this.#wakeup.reset();
      this.#isSweepQueued = false;
      this.#hasFailed = false;
      await sweep();
      const isLast = this.#activeWrites === 0 && !this.#isSweepQueued;
      if (isLast) await this.#kv.del(SWEEP_MARKER_ROW, { sync: true });
    });
    this.#lastSweep.catch(() => {
      this.#hasFailed = true;
    });
  }
}
