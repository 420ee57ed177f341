/**
 * Replaces LevelDB's iterators with paged ones, which open a short-lived iterator for each page.
 *
 * Long-lived iterators cause two problems. They are invalidated when the database is reopened after
 * a failure. They also hold a snapshot, which keeps compaction from removing deleted rows, so a
 * long scan would keep a wiped share in the files. The cost of paging is that a scan may see rows
 * written while it runs.
 * @module
 */
import { systemCode } from '../base/errors.ts';
import type { Database } from './reopen-after-failure.ts';

/** The size of a page. Its last entry may exceed the limit. */
const PAGE_BYTES = 262_144;
const PAGE_ENTRIES = 4_096;

/** The options that bound a scan. All other options are passed through to each page's iterator. */
interface Range {
  readonly gt?: unknown;
  readonly gte?: unknown;
  readonly limit?: number;
  readonly reverse?: boolean;
}

type Entry = readonly [key: unknown, value: unknown];

interface Page {
  nextv(size: number): Promise<Entry[]>;
  close(): Promise<void>;
}

/**
 * Patches `db.iterator`, `db.keys` and `db.values`. Reverse iterators are not paged.
 * @param settled resolves when the database is not being reopened.
 */
export function iterateInPages(db: Database, settled: () => Promise<void>): void {
  const originalIterator = db.iterator.bind(db) as (options: object) => Page;

  /** Reads a page, and retries if the database was reopened in the meantime. */
  const read = async (options: object, entries: number): Promise<Entry[]> => {
    for (;;) {
      await settled();
      try {
        const page = originalIterator({ ...options, highWaterMarkBytes: PAGE_BYTES });
        try {
          return await page.nextv(entries);
        } finally {
          await page.close();
        }
      } catch (thrown) {
        if (!isClosed(thrown)) throw thrown;
        await settled();
        if (db.status !== 'open') throw thrown;
      }
    }
  };
  async function* scan({ gt, gte, limit, ...rest }: Range): AsyncGenerator<Entry> {
    let left = limit === undefined || limit < 0 ? Number.POSITIVE_INFINITY : limit;
    let begin: Range = gt === undefined ? (gte === undefined ? {} : { gte }) : { gt };
    while (left > 0) {
      const entries = await read({ ...rest, ...begin }, Math.min(left, PAGE_ENTRIES));
      yield* entries;
      const last = entries.at(-1);
      if (last === undefined) return;
      begin = { gt: last[0] };
      left -= entries.length;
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
