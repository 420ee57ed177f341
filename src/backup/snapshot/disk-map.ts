/**
 * A map that can outgrow the memory. It is a temporary SQLite database
 * (https://sqlite.org/inmemorydb.html#temp_db), which creates an unlinked file only once its cache
 * is full. An entry takes about 25 bytes besides its value, because a key is stored as a 128-bit hash.
 * @module
 */
import { hash } from 'node:crypto';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { BzzzError, errorText } from '../../base/errors.ts';

const CACHE_KIB = 32_768;

export class DiskMap implements Disposable {
  readonly #db = new DatabaseSync('');
  readonly #insert: StatementSync;
  readonly #select: StatementSync;

  /** @param cacheKib the memory that it may use. */
  constructor(cacheKib = CACHE_KIB) {
    // The transaction is never committed, so only pages that leave the cache are written.
    this.#db.exec(`
      PRAGMA cache_size = -${cacheKib};
      PRAGMA journal_mode = OFF;
      CREATE TABLE map (key BLOB PRIMARY KEY, value TEXT) WITHOUT ROWID;
      BEGIN`);
    this.#insert = this.#db.prepare('INSERT OR IGNORE INTO map VALUES (?, ?)');
    this.#select = this.#db.prepare('SELECT value FROM map WHERE key = ?');
  }

  /**
   * An existing key keeps its value.
   * @throws DISK_FAILED.
   */
  add(key: string, value = ''): void {
    onDisk(() => this.#insert.run(digestOf(key), value));
  }

  /** @throws DISK_FAILED. */
  get(key: string): string | undefined {
    const { value } = onDisk(() => this.#select.get(digestOf(key))) ?? {};
    return typeof value === 'string' ? value : undefined;
  }

  [Symbol.dispose](): void {
    this.#db.close();
  }
}

const digestOf = (key: string): Uint8Array => hash('sha256', key, 'buffer').subarray(0, 16);

function onDisk<T>(work: () => T): T {
  try {
    return work();
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', 'cannot write a temporary file to verify the snapshot', {
      why: errorText(cause),
      hint: 'set $TMPDIR to a directory with free space; it needs about 50 bytes for each version',
      cause,
    });
  }
}
