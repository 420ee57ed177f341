/**
 * Replaces LevelDB's iterators with paged ones, which open a short-lived iterator for each page.
 *
 * Long-lived iterators cause two problems. They are invalidated when the database is reopened after
 * a failure. They also hold a snapshot, which keeps compaction from removing deleted rows, so a
 * long scan would keep a wiped share in the files. The cost of paging is that a scan may see rows
 * written while it runs.
 *
 * A closed iterator of classic-level keeps native memory until the next full garbage collection:
 * the entries of its last read, and 64 bytes for each entry that was requested. V8 does not count
 * that memory, so thousands of iterators can accumulate. This file minimizes what each retains,
 * and starts collections during a long scan.
 * @module
 */
import { systemCode, toBzzzError } from '../base/errors.ts';
import { noteDeadNativeMemory } from '../system/dead-buffers.ts';
import type { Database } from './reopen-after-failure.ts';

/** A page ends with the entry that exceeds this size, plus one lookahead entry. */
const PAGE_BYTES = 262_144;
/** The entries per page. Most scans are short, so the first page is small and later ones double. */
const PAGE_ENTRIES = { first: 32, max: 1_024 } as const;
const RETAINED_BYTES_PER_ENTRY = 64;

/** The options that bound a scan. All other options are passed through to each page's iterator. */
interface Range {
  readonly gt?: unknown;
  readonly gte?: unknown;
  readonly limit?: number;
  readonly reverse?: boolean;
}

type Entry = readonly [key: unknown, value: unknown];

interface Page {
  readonly entries: readonly Entry[];
  readonly isLast: boolean;
}

interface LevelIterator {
  nextv(size: number): Promise<Entry[]>;
  close(): Promise<void>;
}

/**
 * Patches `db.iterator`, `db.keys` and `db.values`. Reverse iterators are not paged.
 * @param settled resolves when the database is not being reopened.
 */
export function iterateInPages(db: Database, settled: () => Promise<void>): void {
  const originalIterator = db.iterator.bind(db) as (options: object) => LevelIterator;

  /**
   * Reads a page, and retries if the database was reopened in the meantime.
   * @throws DISK_FAILED.
   */
  const read = async (options: object, size: number): Promise<Page> => {
    for (;;) {
      await settled();
      try {
        const iterator = originalIterator({ ...options, highWaterMarkBytes: PAGE_BYTES });
        try {
          const entries = await iterator.nextv(size);
          // The lookahead detects the end. Except on the last page, it also frees the native copy
          // of the other entries.
          const [next] = await iterator.nextv(1);
          if (next !== undefined) entries.push(next);
          return { entries, isLast: next === undefined };
        } finally {
          await iterator.close();
        }
      } catch (thrown) {
        if (!isClosed(thrown)) throw toBzzzError(thrown, 'DISK_FAILED');
        await settled();
        if (db.status !== 'open') throw toBzzzError(thrown, 'DISK_FAILED');
      }
    }
  };
  async function* scan({ gt, gte, limit, ...rest }: Range): AsyncGenerator<Entry> {
    let left = limit === undefined || limit < 0 ? Number.POSITIVE_INFINITY : limit;
    let begin: Range = gt === undefined ? (gte === undefined ? {} : { gte }) : { gt };
    let size: number = PAGE_ENTRIES.first;
    while (left > 0) {
      const { entries, isLast } = await read({ ...rest, ...begin }, Math.min(left, size));
      yield* entries.slice(0, left);
      if (isLast) return;
      noteDeadNativeMemory(RETAINED_BYTES_PER_ENTRY * size);
      begin = { gt: entries.at(-1)?.[0] };
      left -= entries.length;
      size = Math.min(2 * entries.length, PAGE_ENTRIES.max);
    }
  }
  db.iterator = ((options: Range = {}) => {
    if (options.reverse === true) return originalIterator(options);
    const entries = scan(options);
    return Object.assign(entries, { close: async () => void (await entries.return(undefined)) });
  }) as unknown as Database['iterator'];
  // With the patched iterator, the built-in `keys` and `values` would silently return nothing.
  async function* column(at: 0 | 1, options: object): AsyncGenerator<unknown> {
    for await (const entry of db.iterator(options) as unknown as AsyncIterable<Entry>) {
      yield entry[at];
    }
  }
  const keys = (options = {}) => column(0, { ...options, values: false });
  const values = (options = {}) => column(1, options);
  Object.assign(db, { keys, values });
}

const isClosed = (thrown: unknown): boolean =>
  /^LEVEL_(?:ITERATOR|DATABASE)_NOT_OPEN$/.test(systemCode(thrown));
