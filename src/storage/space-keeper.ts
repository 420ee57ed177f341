/**
 * Applies the rule in disk-space.ts to the writes of a running host, and maintains its ballast.
 * @module
 */

import { stat } from 'node:fs/promises';
import type { DiskReserve, DiskUse } from '../base/disk-reserve.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { Listeners } from '../base/listeners.ts';
import type { Cancel } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { releaseBallast, resizeBallast } from './ballast.ts';
import {
  availableSpace,
  bytesToCompact,
  type FreeSpace,
  freeSpace,
  RESERVE,
  reserveFor,
  shortage,
} from './disk-space.ts';
import type { Reopening } from './reopen-after-failure.ts';

/** How long a measurement is used, and for how many bytes. */
const MEASUREMENT = { ms: 1_000, bytes: 1_048_576 } as const;
/** Hysteresis: a shortage ends when this much more than the reserve is free. */
const RECOVERY_BYTES = 262_144;
/** How long the ballast stays released after a recovery, or the last step of a deletion. */
const RELEASED_MS = 30_000;
const UNLIMITED = Number.POSITIVE_INFINITY;

const NOUNS: Readonly<Record<DiskUse, string>> = {
  large: 'large content',
  replica: 'replicas',
  version: 'version records',
  request: 'this request',
};

export interface SpaceKeeperDeps {
  readonly database?: Pick<Reopening, 'writeError' | 'retryNow' | 'onRecovered'>;
  /** A write that changes nothing. Only a write reveals that a background compaction has failed. */
  readonly testWrite?: () => Promise<void>;
  /** @default freeSpace */
  readonly measure?: (db: string) => Promise<FreeSpace>;
}

export class SpaceKeeper implements DiskReserve {
  readonly #db: string;
  readonly #deps: SpaceKeeperDeps;
  readonly #recovered = new Listeners();
  /** Serializes the changes to the ballast. */
  readonly #queue = new SerialQueue();
  /** The uses that have been refused, and have had no room since. */
  readonly #refused = new Set<DiskUse>();
  #free: FreeSpace = { bytes: UNLIMITED, inodes: UNLIMITED, totalBytes: UNLIMITED };
  /** The bytes taken since `#free` was measured. */
  #taken = 0;
  #compactionBytes = 0;
  #measuredAt = Number.NEGATIVE_INFINITY;
  #measuring: Promise<void> | undefined;
  #preparedAt = Number.NEGATIVE_INFINITY;
  /** Until then, a compaction may still need the space of the ballast. */
  #releasedUntil = Number.NEGATIVE_INFINITY;

  /** @param db the database's folder. */
  constructor(db: string, deps: SpaceKeeperDeps = {}) {
    this.#db = db;
    this.#deps = deps;
    deps.database?.onRecovered(() => {
      this.#releasedUntil = performance.now() + RELEASED_MS;
      this.#recovered.emit();
    });
  }

  async refresh(): Promise<void> {
    const isOld = performance.now() - this.#measuredAt >= MEASUREMENT.ms;
    await (isOld || this.#taken >= MEASUREMENT.bytes ? this.#measure() : this.#measuring);
  }

  /** Measures the free space, and resizes the ballast. Call it periodically. Never rejects. */
  maintain(): Promise<FreeSpace> {
    return this.#queue.run(async () => {
      try {
        this.#compactionBytes = await bytesToCompact(this.#db);
        if (performance.now() >= this.#releasedUntil && !this.#isFailing)
          await resizeBallast(this.#db, this.#compactionBytes);
      } catch {
        // The next call tries again. A failing disk is reported by the database's own writes.
      }
      await this.#measure();
      return this.#free;
    });
  }

  /** Resolves when the ballast is not being changed. */
  idle(): Promise<void> {
    return this.#queue.idle();
  }

  /** The bytes that can still be written. */
  room(use: DiskUse): number {
    const { bytes, inodes, totalBytes } = this.#free;
    const reserve = reserveFor(use, totalBytes, this.#compactionBytes);
    return inodes < reserve.inodes ? 0 : Math.max(0, bytes - this.#taken - reserve.bytes);
  }

  /**
   * The maximum size of an automatic snapshot in `dir`. The default directory gets at most half of
   * its free space even on another device, which may be a subvolume of the database's disk.
   */
  async roomForSnapshot(dir: string, isDefault: boolean): Promise<number> {
    const share = isDefault ? (await availableSpace(dir)).bytes / 2 : UNLIMITED;
    if ((await stat(dir)).dev !== (await stat(this.#db)).dev) return share;
    await this.#measure();
    return Math.min(share, this.room('replica'));
  }

  refusal(use: DiskUse, bytes: number): BzzzError | undefined {
    if (bytes <= this.room(use)) return undefined;
    void this.refresh();
    // A large file that does not fit is no shortage, and would seem to end at every measurement.
    if (this.room(use) < RECOVERY_BYTES) this.#refused.add(use);
    const reserve = reserveFor(use, this.#free.totalBytes, this.#compactionBytes);
    const left = { ...this.#free, bytes: this.#free.bytes - this.#taken };
    const needed = { ...reserve, bytes: reserve.bytes + bytes };
    return new BzzzError('DISK_FAILED', `not enough disk space for ${NOUNS[use]}`, {
      why: `${shortage(left, needed)}, including the reserve for the database`,
      hint: 'free up disk space, or delete unneeded content with `bzzz rm --purge PATH` or `bzzz rm HASH`',
    });
  }

  /** Why this host declines replicas, if it does. */
  get replicaRefusal(): BzzzError | undefined {
    return this.refusal('replica', 2 * LIMITS.contentBytes);
  }

  take(use: DiskUse, bytes: number): BzzzError | undefined {
    void this.refresh();
    const refusal = this.refusal(use, bytes);
    if (refusal === undefined) this.#taken += bytes;
    return refusal;
  }

  prepareDeletion(): Promise<void> {
    return this.#queue.run(async () => {
      const now = performance.now();
      if (now - this.#preparedAt < MEASUREMENT.ms && !this.#isFailing) return;
      this.#preparedAt = now;
      if (now < this.#releasedUntil) this.#releasedUntil = now + RELEASED_MS;
      // The database records a failure, and reopens at the deletion's first write.
      if (!this.#isFailing) await this.#deps.testWrite?.().catch(() => {});
      try {
        // A disk quota does not show in the free space.
        const bytes = this.#isFailing ? UNLIMITED : 2 * (await bytesToCompact(this.#db));
        if (!(await releaseBallast(this.#db, { bytes, inodes: RESERVE.inodes }))) return;
        this.#releasedUntil = now + RELEASED_MS;
        this.#deps.database?.retryNow();
      } catch {
        // The deletion may succeed anyway, and otherwise reports the disk's error itself.
      }
    });
  }

  onRecovered(listener: () => void): Cancel {
    return this.#recovered.add(listener);
  }

  get #isFailing(): boolean {
    return this.#deps.database?.writeError() !== undefined;
  }

  /** Concurrent calls share one measurement. On a hung disk, each would block a worker thread. */
  #measure(): Promise<void> {
    this.#measuring ??= this.#measureNow();
    return this.#measuring;
  }

  async #measureNow(): Promise<void> {
    const { measure = freeSpace } = this.#deps;
    const before = this.#taken;
    // If the directory is unreadable, the write itself fails and reports why.
    this.#free = await measure(this.#db).catch(() => this.#free);
    // In a burst of writes, the database grows faster than `maintain` notices.
    if (this.#free.bytes < RESERVE.bytes)
      this.#compactionBytes = await bytesToCompact(this.#db).catch(() => this.#compactionBytes);
    this.#taken -= before;
    this.#measuredAt = performance.now();
    this.#measuring = undefined;
    const ended = [...this.#refused].filter((use) => this.room(use) >= RECOVERY_BYTES);
    for (const use of ended) this.#refused.delete(use);
    if (ended.length > 0) this.#recovered.emit();
  }
}
