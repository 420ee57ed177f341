/**
 * Deletion-triggered compaction, as in RocksDB. LevelDB compacts only to make room for new writes,
 * so deleted rows keep their disk space indefinitely, and every scan of their range must skip them.
 *
 * This file estimates the bytes of deleted rows from a sample, and compacts their namespace once
 * they are a fixed share of it. The work is thus proportional to the deletions. The estimate is not
 * stored, so rows that were deleted before a restart wait for the next compaction.
 * @module
 */
import { compareText } from '../base/bytes.ts';
import type { KeyValueOp } from '../base/ports.ts';
import type { Database } from './reopen-after-failure.ts';
import type { Sweeper } from './sweep.ts';

/** One deleted row in this many is measured. A prime, so that it visits every kind of row. */
const SAMPLE_EVERY = 61;
const GARBAGE_SHARE = 1 / 4;
const MIN_GARBAGE_BYTES = 65_536;
/** Every compaction also rewrites LevelDB's top levels, which hold about this much of any namespace. */
const TOP_LEVELS_BYTES = 16 * 2 ** 20;
/** A compaction cannot be aborted, so it is split into steps with about this much garbage each. */
const STEP_BYTES = 16 * 2 ** 20;

interface Measurable {
  approximateSize(first: string, last: string): Promise<number>;
}

export class Reclaimer {
  readonly #db: Database & Measurable;
  readonly #prefix: string;
  readonly #sweeps: Pick<Sweeper, 'compact'>;
  #deletions = 0;
  /** The estimated bytes of the rows that were deleted since the last compaction began. */
  #garbage = 0;
  /** Sampled keys, which divide the next compaction into steps. */
  readonly #splits: string[] = [];
  #threshold = MIN_GARBAGE_BYTES;
  #running: Promise<void> | undefined;
  #isClosed = false;

  /**
   * Patches `db.batch`. Call `commitInGroups` afterwards, which turns all other writes into calls of it.
   * @param prefix the prefix of the namespace's keys.
   */
  constructor(db: Database, prefix: string, sweeps: Pick<Sweeper, 'compact'>) {
    this.#db = db as Database & Measurable;
    this.#prefix = prefix;
    this.#sweeps = sweeps;
    const batch = db.batch.bind(db) as (ops: KeyValueOp[], options: object) => Promise<void>;
    db.batch = (async (ops: KeyValueOp[], options: object) => {
      const samples = ops.filter((op) => this.#isSampled(op)).map(({ key }) => this.#measure(key));
      await batch(ops, options);
      if (samples.length > 0) void Promise.all(samples).then(() => this.#start());
    }) as unknown as Database['batch'];
  }

  /** Waits for the current step of a compaction, and starts no other. */
  async close(): Promise<void> {
    this.#isClosed = true;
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

  #start(): void {
    if (this.#garbage < this.#threshold) return;
    this.#running ??= this.#run()
      // The database is being reopened after a failed write, which has been reported.
      .catch(() => {})
      .finally(() => {
        this.#running = undefined;
      });
  }

  async #run(): Promise<void> {
    const db = this.#db;
    const [first, last] = [this.#prefix, `${this.#prefix}\uffff`];
    while (!this.#isClosed) {
      const own = await db.approximateSize(first, last);
      const shared = Math.min(await db.approximateSize('!', '\uffff'), TOP_LEVELS_BYTES);
      this.#threshold = Math.max(MIN_GARBAGE_BYTES, GARBAGE_SHARE * Math.max(own, shared));
      if (this.#garbage < this.#threshold) return;
      const ends = [...this.#splits.splice(0).sort(compareText), last];
      this.#garbage = 0;
      for (const [i, end] of ends.entries()) {
        if (!this.#isClosed) await this.#sweeps.compact(ends[i - 1] ?? first, end);
      }
    }
  }
}
