/**
 * A health check for the data directory's disk. A hung or read-only disk is noticed only by writing
 * to it, so an idle node would find out only at its next signature. The probe therefore writes a
 * small database row periodically, and measures the latency and the free space.
 * @module
 */

import { utf8Bytes } from '../base/bytes.ts';
import type { Clock } from '../base/ports.ts';
import { type FreeSpace, MIN_FREE, type Space, shortage } from './disk-space.ts';
import type { Store } from './store.ts';

const KEY = 'probe';
/** Infrequent, to limit wear on SD cards. */
const INTERVAL_MS = 30_000;
/** The interval while the disk is failing, so that the node notices a recovery quickly. */
const URGENT_INTERVAL_MS = 2_000;

/** The interval between measurements of the free space, each of which wakes a worker thread. */
const FREE_SPACE_INTERVAL_MS = 10_000;
/** Below this much free space, every tick measures it. */
const LOW_SPACE: Space = { bytes: 256 * 1_048_576, inodes: 1_024 };

export interface DiskState {
  /** Infinity until the first measurement. */
  readonly freeBytes: number;
  readonly freeInodes: number;
  /** When the last successful write began. */
  readonly probedAt?: number | undefined;
  /** The durations of the last two writes, newest first. */
  readonly lastMs: readonly number[];
}

/** The caller must call {@link tick} about once a second. */
export class DiskProbe {
  readonly #store: Pick<Store, 'root' | 'freeSpace'>;
  readonly #clock: Clock;
  #lastMs: readonly number[] = [];
  #free: Omit<FreeSpace, 'totalBytes'> = {
    bytes: Number.POSITIVE_INFINITY,
    inodes: Number.POSITIVE_INFINITY,
  };
  #isReading = false;
  #readAt = Number.NEGATIVE_INFINITY;
  #isWriting = false;
  #probedAt: number | undefined;
  #wroteAt = Number.NEGATIVE_INFINITY;

  constructor(store: Pick<Store, 'root' | 'freeSpace'>, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** The free space as `df` shows it, or undefined before the first measurement. */
  get availableBytes(): number | undefined {
    const { bytes, ballastBytes = 0 } = this.#free;
    return Number.isFinite(bytes) ? bytes - ballastBytes : undefined;
  }

  get state(): DiskState {
    return {
      freeBytes: this.#free.bytes,
      freeInodes: this.#free.inodes,
      probedAt: this.#probedAt,
      lastMs: this.#lastMs,
    };
  }

  /** Measures the free space and writes, each if it is due. */
  tick(isUrgent: boolean): void {
    const isReadDue = this.#clock.now() - this.#readAt >= FREE_SPACE_INTERVAL_MS;
    if (isReadDue || isUrgent || shortage(this.#free, LOW_SPACE) !== undefined)
      void this.#readFreeSpace();
    const idleMs = this.#clock.now() - this.#wroteAt;
    // A full disk refuses most writes in advance, so none of them would reveal a failed compaction.
    const isFull = shortage(this.#free, MIN_FREE) !== undefined;
    const intervalMs = isUrgent || isFull ? URGENT_INTERVAL_MS : INTERVAL_MS;
    if (this.#isWriting || idleMs < intervalMs) return;
    void this.#write();
  }

  async #readFreeSpace(): Promise<void> {
    // Allow one call at a time. On a hung disk, each would block one of libuv's few worker threads.
    if (this.#isReading) return;
    this.#isReading = true;
    this.#readAt = this.#clock.now();
    this.#free = await this.#store.freeSpace();
    this.#isReading = false;
  }

  async #write(): Promise<void> {
    const since = this.#clock.now();
    this.#isWriting = true;
    try {
      const row = utf8Bytes(String(this.#clock.wallMs()));
      await this.#store.root.sub('fitness').put(KEY, row, { sync: true });
      this.#lastMs = [this.#clock.now() - since, ...this.#lastMs].slice(0, 2);
      this.#probedAt = since;
    } catch {
      // The store records the error, and reports it through `writeError`.
    } finally {
      this.#isWriting = false;
      this.#wroteAt = this.#clock.now();
    }
  }
}
