/**
 * Removes deleted rows from the database files. The key store needs it for destroyed shares.
 *
 * LevelDB deletes a row by writing a marker. The value stays in its table file until a compaction
 * processes both, and the compaction of a range rewrites only tables that overlap with newer ones.
 * So a sweep takes three steps: compact, which writes everything in memory to tables; write a
 * marker at each end of the namespace, which makes a newer table that overlaps with all of its
 * tables; and compact again, which rewrites them all.
 *
 * A row that an open iterator can still see is kept, which is why pages.ts keeps none open for
 * long. Copies elsewhere, and blocks that the disk has not overwritten yet, are out of reach.
 * @module
 */
import { toBzzzError } from '../base/errors.ts';
import type { Database } from './reopen-after-failure.ts';

/** A method that the database's type does not declare. */
interface Compactable {
  compactRange(first: string, last: string): Promise<void>;
}

/** Runs one sweep at a time. */
export interface Sweeper {
  /** @throws DISK_FAILED. */
  run(owner: string): Promise<void>;
  /** Resolves when no sweep is running, whether or not the last one failed. */
  idle(): Promise<void>;
}

/** @param settled resolves when the database is not being reopened. */
export function sweeper(db: Database, settled: () => Promise<void>): Sweeper {
  const sweep = async (owner: string): Promise<void> => {
    const [first, last] = [`${owner}!`, `${owner}!\uffff`] as const;
    const compact = async (): Promise<void> => {
      await settled();
      await (db as Database & Compactable).compactRange(first, last);
    };
    await compact();
    await db.batch(
      [
        { type: 'del', key: first },
        { type: 'del', key: last },
      ],
      { sync: true },
    );
    await compact();
  };
  let running: Promise<void> = Promise.resolve();
  return {
    async run(owner) {
      const mine = running.then(() => sweep(owner));
      // The next sweep runs even if this one fails.
      running = mine.catch(() => {});
      try {
        await mine;
      } catch (thrown) {
        throw toBzzzError(thrown, 'DISK_FAILED');
      }
    },
    idle: () => running,
  };
}
