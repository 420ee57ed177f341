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
import type { KeyValue } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';

/** Database key of the marker, in the same namespace as the shares. */
export const SWEEP_MARKER_ROW = 'sweep';
/** Database value of the marker. */
export const SWEEP_MARKER_VALUE = Uint8Array.of(1);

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
  /** The most recently requested sweep. */
  #lastSweep: Promise<void> = Promise.resolve();
  /**
   * Whether the most recently requested sweep has yet to start. If so, further requests share it.
   */
  #isSweepQueued = false;
  #hasFailed = false;

  private constructor(kv: KeyValue, sweep: (() => Promise<void>) | undefined) {
    this.#kv = kv;
    this.#sweep = sweep;
  }

  /**
   * @param sweep purges deleted and replaced rows from the files. Undefined for in-memory stores.
   */
  static async open(kv: KeyValue, sweep?: () => Promise<void>): Promise<Erasure> {
    const erasure = new Erasure(kv, sweep);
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
    try {
      await this.#lastSweep;
    } catch (thrown) {
      throw toBzzzError(thrown, 'DISK_FAILED');
    }
  }

  #scheduleSweep(sweep: () => Promise<void>): void {
    if (this.#isSweepQueued) return;
    this.#isSweepQueued = true;
    // On failure, `sweep` logs the error, `swept` reports it, and the marker stays.
    this.#lastSweep = this.#sweeps.run(async () => {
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
