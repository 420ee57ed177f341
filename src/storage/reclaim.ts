/**
 * Deletion-triggered compaction, as in RocksDB. LevelDB compacts only to make room for new writes,
 * so deleted rows keep their disk space indefinitely, and every scan of their range must skip them.
 *
 * This file estimates the bytes of deleted rows from a sample, and compacts their namespace once
 * they are a fixed share of it. The work is thus proportional to the deletions. The estimate is not
 * stored, so rows that were deleted before a restart wait for the next compaction.
 *
 * Every compaction also appends to LevelDB's manifest and to its text file LOG, and only an opening
 * starts new ones. The database is therefore reopened once they are a fixed share of it.
 * @module
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { compareText } from '../base/bytes.ts';
import type { KeyValueOp } from '../base/ports.ts';
import { Timer } from '../base/task.ts';
import { systemClock } from '../system/system.ts';
import { sizeOfFiles } from './disk-space.ts';
import type { Database, Reopening } from './reopen-after-failure.ts';
import type { Sweeper } from './sweep.ts';

/** One deleted row in this many is measured. A prime, so that it visits every kind of row. */
const SAMPLE_EVERY = 61;
const GARBAGE_SHARE = 1 / 4;
/** While deletions continue, a small database is compacted only for much more garbage. */
const MIN_GARBAGE_BYTES = { deleting: 2 * 2 ** 20, quiet: 65_536 } as const;
/** Longer than the pauses in a steady deletion of old versions. */
const QUIET_MS = 7_000;
/** The growth of the manifest at which the database is reopened. LOG grows about twice as fast. */
const MANIFEST_GROWTH = { share: 1 / 8, min: 8_192, max: 8 * 2 ** 20 } as const;
/** The rows that may be written between two checks of that size. */
const CHECK_EVERY = 65_536;
/** Every compaction also rewrites LevelDB's top levels, which hold about this much of any namespace. */
const TOP_LEVELS_BYTES = 16 * 2 ** 20;
/** A compaction cannot be aborted, so it is split into steps with about this much garbage each. */
const STEP_BYTES = 16 * 2 ** 20;

interface Measurable {
  approximateSize(first: string, last: string): Promise<number>;
}

interface ReclaimerDeps {
  /** The database's folder. */
  readonly path: string;
  readonly sweeps: Pick<Sweeper, 'compact' | 'exclusively'>;
  readonly reopening: Pick<Reopening, 'reopen'>;
}

export class Reclaimer {
  readonly #db: Database & Measurable;
  readonly #prefix: string;
  readonly #deps: ReclaimerDeps;
  /** Pending while rows are being deleted. */
  readonly #quiet = new Timer(systemClock);
  #deletions = 0;
  /** The rows that were written or deleted since the manifest's size was checked. */
  #unchecked = 0;
  /** The estimated bytes of the rows that were deleted since the last compaction began. */
  #garbage = 0;
  /** Sampled keys, which divide the next compaction into steps. */
  readonly #splits: string[] = [];
  /** The garbage that is worth a compaction at the database's last known size. */
  #share = 0;
  /** The manifest's size after the last reopening. */
  #manifestBytes = 0;
  #running: Promise<void> | undefined;
  #isClosed = false;

  /**
   * Patches `db.batch`. Call `commitInGroups` afterwards, which turns all other writes into calls of it.
   * @param prefix the prefix of the namespace's keys.
   */
  constructor(db: Database, prefix: string, deps: ReclaimerDeps) {
    this.#db = db as Database & Measurable;
    this.#prefix = prefix;
    this.#deps = deps;
    const batch = db.batch.bind(db) as (ops: KeyValueOp[], options: object) => Promise<void>;
    db.batch = (async (ops: KeyValueOp[], options: object) => {
      const samples = ops.filter((op) => this.#isSampled(op)).map(({ key }) => this.#measure(key));
      await batch(ops, options);
      this.#unchecked += ops.length;
      if (samples.length > 0) this.#quiet.set(QUIET_MS, () => this.#start());
      if (samples.length > 0 || this.#unchecked >= CHECK_EVERY)
        void Promise.all(samples).then(() => this.#start());
    }) as unknown as Database['batch'];
  }

  /** Waits for the current step of a compaction, and starts no other. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#quiet.clear();
    await this.#running;
  }

  #isSampled({ type, key }: KeyValueOp): boolean {
    return type === 'del' && key.startsWith(this.#prefix) && ++this.#deletions % SAMPLE_EVERY === 0;
  }

  /** Call it before the deletion. A read sees the database as it was at the call. */
  async #measure(key: string): Promise<void> {
    // An unreadable row only lowers the estimate.
    const value = await this.#db.get(key).catch(() => undefined);
    // The key is stored twice: in the row and in its tombstone.
    this.#garbage += SAMPLE_EVERY * (2 * key.length + (value?.length ?? 0));
    if (this.#garbage > STEP_BYTES * (this.#splits.length + 1)) this.#splits.push(key);
  }

  get #isCompactionDue(): boolean {
    const least = MIN_GARBAGE_BYTES[this.#quiet.isPending ? 'deleting' : 'quiet'];
    return this.#garbage >= Math.max(least, this.#share);
  }

  #start(): void {
    if (this.#isClosed || !(this.#isCompactionDue || this.#unchecked >= CHECK_EVERY)) return;
    this.#running ??= this.#run()
      // The disk is full or a write has failed, which others report. A later run tries again.
      .catch(() => {})
      .finally(() => {
        this.#running = undefined;
      });
  }

  #size(prefix = ''): Promise<number> {
    return this.#db.approximateSize(prefix || '!', `${prefix}\uffff`);
  }

  async #run(): Promise<void> {
    const [first, last] = [this.#prefix, `${this.#prefix}\uffff`];
    while (!this.#isClosed) {
      // The disk may be too full for a reopening, and the compaction then matters all the more.
      await this.#trimManifest().catch(() => {});
      const shared = Math.min(await this.#size(), TOP_LEVELS_BYTES);
      this.#share = GARBAGE_SHARE * Math.max(await this.#size(first), shared);
      if (!this.#isCompactionDue) return;
      const ends = [...this.#splits.splice(0).sort(compareText), last];
      this.#garbage = 0;
      for (const [i, end] of ends.entries()) {
        if (!this.#isClosed) await this.#deps.sweeps.compact(ends[i - 1] ?? first, end);
      }
    }
  }

  async #trimManifest(): Promise<void> {
    const { path, sweeps, reopening } = this.#deps;
    this.#unchecked = 0;
    const { share, min, max } = MANIFEST_GROWTH;
    const limit = Math.min(max, Math.max(min, share * (await this.#size())));
    const measure = (): Promise<number> => sizeOfFiles(path, (name) => name.startsWith('MANIFEST'));
    if (this.#isClosed || (await measure()) - this.#manifestBytes < limit) return;
    // Any compaction empties the write-ahead log, which the opening would have to replay.
    await sweeps.compact('!', '!');
    await sweeps.exclusively(() => reopening.reopen());
    this.#manifestBytes = await measure();
    await rm(join(path, 'LOG.old'), { force: true });
  }
}
