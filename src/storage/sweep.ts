/**
 * Forces LevelDB compaction to purge deleted rows from the database files. The keystore uses this
 * to erase destroyed shares, and the file store to erase purged content.
 *
 * LevelDB deletes a row by writing a tombstone. The value stays in its table file until a
 * compaction processes both, and a range compaction rewrites only tables that overlap newer ones. A
 * *sweep* therefore has three steps:
 *
 * 1. Compact, which flushes the memtable to tables.
 * 2. Write a tombstone at each end of the namespace, so that a newer table overlaps all its tables.
 * 3. Compact again, which rewrites all of those tables.
 *
 * Rows visible to an open iterator survive, which is why scans keep iterators short-lived. A
 * sweep cannot erase external copies, or disk blocks that have not been overwritten yet.
 * @module
 */

import { readdir } from 'node:fs/promises';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { Database, Reopening } from './reopen-after-failure.ts';

/** The database has this method, but its type does not declare it. */
export interface Compactable {
  compactRange(first: string, last: string): Promise<void>;
}

/** Runs one sweep at a time. */
export interface Sweeper {
  /**
   * @param prefix the prefix of the namespace's keys.
   * @throws DISK_FAILED.
   */
  run(prefix: string): Promise<void>;
  /**
   * Like `run`, for single rows. It rewrites only the tables around them, unless there are many.
   * @param keys of equal length.
   */
  runFor(keys: readonly string[]): Promise<void>;
  /** A plain compaction. During a sweep, it could move a row to a level that the sweep skips. */
  compact(first: string, last: string): Promise<void>;
  /** Runs `work` while no sweep or compaction does. */
  exclusively(work: () => Promise<void>): Promise<void>;
  /** Resolves when no sweep is running, whether or not the last one failed. */
  idle(): Promise<void>;
}

/** Above this many rows, one sweep of their whole range replaces a sweep for each. */
const MAX_SINGLE_ROWS = 8;

/** The keys from one prefix to another, including all that start with either. */
type Range = readonly [from: string, to: string];

/**
 * Returns ranges that cover the keys. None starts at a whole key, because a sweep deletes the row at
 * the start of its range, and a row may have been written again.
 */
function rangesOf(keys: readonly string[]): readonly Range[] {
  const prefixes = keys.map((key) => key.slice(0, -1)).sort();
  if (prefixes.length <= MAX_SINGLE_ROWS) return prefixes.map((prefix) => [prefix, prefix]);
  return [[prefixes[0] ?? '', prefixes.at(-1) ?? '']];
}

const compactionError = (): BzzzError =>
  new BzzzError('DISK_FAILED', 'failed to compact the database', { hint: CHECK_DISK });

/** LevelDB skips a flush if its request is grouped with another write. */
const MAX_FLUSHES = 4;

/**
 * `compactRange` reports no errors, so a sweep checks that the old write-ahead logs are gone, and
 * ends with a write, which fails after a failed compaction.
 * @param path the database's folder.
 */
export function sweeper(
  db: Database,
  path: string,
  { settled, failures }: Pick<Reopening, 'settled' | 'failures'>,
): Sweeper {
  const logs = async (): Promise<readonly string[]> =>
    (await readdir(path)).filter((name) => name.endsWith('.log'));
  const sweep = async ([first, to]: Range): Promise<void> => {
    const last = `${to}\uffff`;
    const compact = async (): Promise<void> => {
      const old = await logs();
      for (let i = 0; i < MAX_FLUSHES; i++) {
        await settled();
        await (db as Database & Compactable).compactRange(first, last);
        if (!(await logs()).some((name) => old.includes(name))) return;
        await db.del(first);
      }
      throw compactionError();
    };
    const before = failures();
    await compact();
    await db.batch(
      [
        { type: 'del', key: first },
        { type: 'del', key: last },
      ],
      { sync: true },
    );
    await compact();
    await db.del(first);
    // Another write may have met the error, and reopened the database since.
    if (failures() !== before) throw compactionError();
  };
  const queue = new SerialQueue();
  const run = (range: Range): Promise<void> =>
    queue
      .run(() => sweep(range))
      .catch((thrown: unknown) => {
        throw toBzzzError(thrown, 'DISK_FAILED');
      });
  return {
    run: (prefix) => run([prefix, prefix]),
    async runFor(keys) {
      for (const range of rangesOf(keys)) await run(range);
    },
    compact: (first, last) =>
      queue.run(() => (db as Database & Compactable).compactRange(first, last)),
    exclusively: (work) => queue.run(work),
    idle: () => queue.idle(),
  };
}
