/**
 * Protects LevelDB from losing data after a failed write, by refusing all writes until the database
 * has been reopened. No write may bypass this wrapper.
 *
 * LevelDB appends each write to a write-ahead log. A failed write can leave a torn record there.
 * Later writes are appended after it, and are acknowledged, fsynced and readable. Recovery stops at
 * the torn record, however, so they are all lost at the next start (measured: 60 of 60 writes after
 * a full disk was cleared). Also, after a failed compaction LevelDB refuses every write until it is
 * reopened, regardless of free space.
 *
 * Reopening starts a new log. It is attempted only once the disk is writable again, because a
 * database that fails to open cannot be read either. Reads keep working until then.
 * @module
 */
import { open, statfs, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { LevelDatastore } from 'datastore-level';
import { BzzzError, systemCode } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import { systemClock } from '../system/system.ts';

const MIB = 1_048_576;
/**
 * Twice LevelDB's default. A larger buffer is flushed and compacted less often, and takes memory
 * only as it fills.
 */
export const WRITE_BUFFER_BYTES = 8 * MIB;
/**
 * The free space needed to reopen, with a margin. Reopening writes tables from up to two old logs
 * of one write buffer each, a new log and a manifest.
 */
export const REOPEN_FREE_BYTES = 4 * WRITE_BUFFER_BYTES;
/** The minimum interval between attempts to reopen. */
const RETRY_MS = 1_000;
/** Usage errors, which leave the write-ahead log intact. */
const HARMLESS = /^LEVEL_(?:INVALID|ENCODING|DECODING|DATABASE_NOT_OPEN|ITERATOR|BATCH|LEGACY)/;

/** A Level database with `utf8` keys and `view` values. */
export type Database = LevelDatastore['db'];

export interface Reopening {
  /** Resolves when the database is not being reopened. */
  settled(): Promise<void>;
  /** The reason why writes are currently refused, or undefined if they are accepted. */
  writeError(): string | undefined;
}

/**
 * Patches `db.put`, `db.del`, `db.batch` and `db.get`.
 *
 * The patched `get` reads synchronously. LevelDB answers most reads from memory, and handing them
 * to a worker thread takes ten times as long.
 * @param path the database directory.
 */
export function reopenAfterFailure(
  db: Database,
  path: string,
  clock: Clock = systemClock,
): Reopening {
  const original = {
    put: db.put.bind(db) as (...args: unknown[]) => Promise<void>,
    del: db.del.bind(db) as (...args: unknown[]) => Promise<void>,
    batch: db.batch.bind(db) as (...args: unknown[]) => Promise<void>,
    get: db.get.bind(db) as (...args: unknown[]) => Promise<Uint8Array | undefined>,
  };
  let failure: unknown;
  /**
   * Counts failed writes. If it changes during a write, that write may have landed after a torn
   * record.
   */
  let failures = 0;
  let triedAt = Number.NEGATIVE_INFINITY;
  let reopening: Promise<void> | undefined;

  const settled = async (): Promise<void> => {
    // Ignore a failure here, because the write that triggered the reopening reports it.
    await reopening?.catch(() => {});
  };
  const reopen = async (): Promise<void> => {
    if (reopening !== undefined) return reopening;
    if (clock.now() - triedAt < RETRY_MS) throw refused(failure);
    triedAt = clock.now();
    reopening = reopenNow(db, path, failure);
    try {
      await reopening;
      failure = undefined;
    } finally {
      reopening = undefined;
    }
  };
  const write = async (work: () => Promise<void>): Promise<void> => {
    if (reopening !== undefined) await settled();
    if (failure !== undefined) await reopen();
    const before = failures;
    try {
      await work();
    } catch (thrown) {
      if (!HARMLESS.test(systemCode(thrown))) {
        failure = thrown;
        failures++;
        throw thrown;
      }
      // Retry if the database was closed for reopening. Any other error goes to the caller.
      if (reopening === undefined) throw thrown;
      return write(work);
    }
    // The write may have landed after a torn record, so repeat it in the new log.
    if (before !== failures) return write(work);
  };

  db.put = ((...args: unknown[]) => write(() => original.put(...args))) as Database['put'];
  db.del = ((...args: unknown[]) => write(() => original.del(...args))) as Database['del'];
  db.batch = ((...args: unknown[]) =>
    args.length === 0
      ? original.batch()
      : write(() => original.batch(...args))) as unknown as Database['batch'];
  db.get = (async (...args: unknown[]) => {
    if (reopening !== undefined) await settled();
    // Only the asynchronous `get` can wait for the database to open.
    const [key, options] = args as Parameters<Database['getSync']>;
    return db.status === 'open' ? db.getSync(key, options) : original.get(...args);
  }) as Database['get'];
  const writeError = (): string | undefined =>
    failure === undefined ? undefined : reasonOf(failure);
  return { settled, writeError };
}

async function reopenNow(db: Database, path: string, failure: unknown): Promise<void> {
  await requireWritable(path, failure);
  await db.close();
  try {
    // If the directory has disappeared, do not replace it with an empty database.
    await db.open({ createIfMissing: false });
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', 'failed to reopen the database', { cause });
  }
}

/** Returns the free space available to this user on the file system of `path`. */
export async function freeBytes(path: string): Promise<number> {
  const { bavail, bsize } = await statfs(path);
  return bavail * bsize;
}

/**
 * Checks the free space, and fsyncs a small file to detect a read-only disk.
 * @throws DISK_FAILED if the disk is full or not writable.
 */
async function requireWritable(path: string, failure: unknown): Promise<void> {
  const bytes = await freeBytes(path);
  if (bytes < REOPEN_FREE_BYTES) {
    const free = Math.floor(bytes / MIB);
    throw refused(
      failure,
      `${REOPEN_FREE_BYTES / MIB} MiB of free disk space is required, but only ${free} MiB is available`,
    );
  }
  const probe = join(path, 'room-probe');
  try {
    const file = await open(probe, 'w', 0o600);
    try {
      await file.writeFile(new Uint8Array(65_536));
      await file.sync();
    } finally {
      await file.close();
      await unlink(probe);
    }
  } catch (thrown) {
    throw refused(failure, reasonOf(thrown));
  }
}

const refused = (failure: unknown, why?: string): BzzzError =>
  new BzzzError('DISK_FAILED', 'the database is read-only after a failed write', {
    why: why ?? reasonOf(failure),
    hint: 'free up space on the disk of the data directory, or repair the disk; writes resume automatically',
    cause: failure,
  });

const reasonOf = (thrown: unknown): string =>
  thrown instanceof Error ? thrown.message : String(thrown);
