/**
 * After a failed write, refuses all others until the database was closed and reopened. `store.ts`
 * wraps the database in it, so no write of this node may bypass it.
 *
 * LevelDB appends every write to a log. When the disk refuses one, half a record may remain in the
 * log. Later writes are appended after it, and are acknowledged, synced and readable. But reading
 * the log ends at the torn record, so all of them are lost at the next start (measured: 60 of 60
 * writes after a full disk had room again). And after a failed compaction LevelDB refuses every
 * write until it is reopened, however much room there is.
 *
 * Reopening begins a new log. It is tried only when the disk accepts bytes again, because a
 * database that fails to open cannot be read either. Until then reads continue.
 * @module
 */
import { open, statfs, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { LevelDatastore } from 'datastore-level';
import { BzzzError, systemCode } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import { systemClock } from '../system/system.ts';

const MIB = 1_048_576;
/** Free space that reopening needs: it writes the old log to a table, a new log and a manifest. */
export const ROOM_BYTES = 16 * MIB;
/** Shortest time between two attempts to reopen. */
const RETRY_MS = 1_000;
/** Errors of the caller, after which the log is intact. */
const HARMLESS = /^LEVEL_(?:INVALID|ENCODING|DECODING|DATABASE_NOT_OPEN|ITERATOR|BATCH|LEGACY)/;

/** A Level database with keys `utf8` and values `view`. */
export type Database = LevelDatastore['db'];

export interface Reopening {
  /** Resolves when the database is not being reopened. */
  settled(): Promise<void>;
  /** Why writes are refused now; undefined while they are accepted. */
  refusal(): string | undefined;
}

/**
 * Replaces `put`, `del`, `batch` and `get` of `db`.
 *
 * `get` reads synchronously: most reads find nothing, which LevelDB's filter in memory can tell,
 * and handing the read to a worker thread takes ten times as long as the answer.
 * @param path the folder of the database.
 */
export function reopenAfterFailure(
  db: Database,
  path: string,
  clock: Clock = systemClock,
): Reopening {
  const plain = {
    put: db.put.bind(db) as (...args: unknown[]) => Promise<void>,
    del: db.del.bind(db) as (...args: unknown[]) => Promise<void>,
    batch: db.batch.bind(db) as (...args: unknown[]) => Promise<void>,
    get: db.get.bind(db) as (...args: unknown[]) => Promise<Uint8Array | undefined>,
  };
  let failure: unknown;
  /** Counts failures: a write that was under way during one may follow a torn record. */
  let failures = 0;
  let triedAt = Number.NEGATIVE_INFINITY;
  let reopening: Promise<void> | undefined;

  const settled = async (): Promise<void> => {
    // The write that started the reopening reports its error.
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
    await settled();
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
      // Closed for a reopening: write again after it. Otherwise its owner closed it for good.
      if (reopening === undefined) throw thrown;
      return write(work);
    }
    // Acknowledged, but perhaps after a torn record: write it again, into the new log.
    if (before !== failures) return write(work);
  };

  db.put = ((...args: unknown[]) => write(() => plain.put(...args))) as Database['put'];
  db.del = ((...args: unknown[]) => write(() => plain.del(...args))) as Database['del'];
  db.batch = ((...args: unknown[]) =>
    args.length === 0
      ? plain.batch()
      : write(() => plain.batch(...args))) as unknown as Database['batch'];
  db.get = (async (...args: unknown[]) => {
    await settled();
    // While the database opens, only the asynchronous form waits.
    const [key, options] = args as Parameters<Database['getSync']>;
    return db.status === 'open' ? db.getSync(key, options) : plain.get(...args);
  }) as Database['get'];
  const refusal = (): string | undefined => (failure === undefined ? undefined : reasonOf(failure));
  return { settled, refusal };
}

async function reopenNow(db: Database, path: string, failure: unknown): Promise<void> {
  await requireRoom(path, failure);
  await db.close();
  try {
    // If the folder disappeared meanwhile, an empty database must not replace it.
    await db.open({ createIfMissing: false });
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', 'the store could not be opened again', { cause });
  }
}

/** Free space for this user on the disk of `path`. */
export async function freeBytes(path: string): Promise<number> {
  const { bavail, bsize } = await statfs(path);
  return bavail * bsize;
}

/**
 * Writes and syncs a small file, because free space alone does not reveal a read-only disk.
 * @throws DISK_FAILED when there is no room, or nothing can be written.
 */
async function requireRoom(path: string, failure: unknown): Promise<void> {
  const bytes = await freeBytes(path);
  if (bytes < ROOM_BYTES) {
    const free = Math.floor(bytes / MIB);
    throw refused(failure, `the disk needs ${ROOM_BYTES / MIB} MiB of free space and has ${free}`);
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
  new BzzzError('DISK_FAILED', 'the store takes no writes since one failed', {
    why: why ?? reasonOf(failure),
    hint: 'make room on the disk of the data directory, or mend it; then writing goes on by itself',
    cause: failure,
  });

const reasonOf = (thrown: unknown): string =>
  thrown instanceof Error ? thrown.message : String(thrown);
