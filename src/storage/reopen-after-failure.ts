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

import { randomBytes } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import type { LevelDatastore } from 'datastore-level';
import { BzzzError, systemCode } from '../base/errors.ts';
import { Listeners } from '../base/listeners.ts';
import type { Cancel, Clock, KeyValueOp } from '../base/ports.ts';
import { systemClock } from '../system/system.ts';
import { releaseBallast } from './ballast.ts';
import { availableSpace, shortage, sizeOfFiles, spaceToOpen } from './disk-space.ts';
import { UndoLog } from './undo-log.ts';

/**
 * The file descriptors that must be free. If LevelDB cannot open a log during recovery, it skips the
 * log without an error, so this is far more than it needs.
 */
const SPARE_DESCRIPTORS = 16;
const PROBE_BYTES = 65_536;
/** The minimum interval between attempts to reopen. */
const RETRY_MS = 1_000;
/** Usage errors, which leave the write-ahead log intact. */
const HARMLESS = /^LEVEL_(?:INVALID|ENCODING|DECODING|DATABASE_NOT_OPEN|ITERATOR|BATCH|LEGACY)/;

/** A Level database with `utf8` keys and `view` values. */
export type Database = LevelDatastore['db'];

/** `isRoutine` means that nothing has failed, so that integrity.ts need not verify the tables. */
export type OpenOptions = Parameters<Database['open']>[0] & { readonly isRoutine?: boolean };

export interface Reopening {
  /** Resolves when the database is not being reopened. */
  settled(): Promise<void>;
  /** The reason why writes are currently refused, or undefined if they are accepted. */
  writeError(): string | undefined;
  /** The number of failed writes so far. */
  failures(): number;
  /** Lets the next write attempt to reopen, however recent the last attempt was. */
  retryNow(): void;
  /**
   * Reopens the database although nothing has failed. Reads and writes wait meanwhile.
   * @throws DISK_FAILED or a system error. If the disk lacks the room, the database stays open.
   */
  reopen(): Promise<void>;
  /** Ends all attempts to reopen. Call it before closing the database. */
  stop(): Promise<void>;
  /** Calls `listener` at the first successful write after a failed write or read. */
  onRecovered(listener: () => void): Cancel;
  readFailed(): void;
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
  /** The current attempt, and the part of it during which the database cannot be read. */
  let attempt: Promise<void> | undefined;
  let reopening: Promise<void> | undefined;
  let isStopped = false;
  let isRecoveryDue = false;
  let isReopeningDue = false;
  const recovered = new Listeners();
  const undoLog = new UndoLog((key) => db.getSync(key));
  const undo = async (): Promise<void> => {
    try {
      await undoLog.rollBack((ops) => original.batch(ops, { sync: true }));
    } catch (cause) {
      // No read may see a row that the next attempt will undo.
      await db.close();
      throw cause;
    }
  };

  const settled = async (): Promise<void> => {
    // Ignore a failure here, because the write that triggered the reopening reports it.
    await reopening?.catch(() => {});
  };
  const tryReopening = async (): Promise<void> => {
    const isRoutine = failure === undefined;
    try {
      if (!isRoutine) await requireWritable(db, path, failure);
      reopening = reopenNow(db, isRoutine).then(undo);
      await reopening;
      failure = undefined;
    } catch (thrown) {
      // The present obstacle may differ from the one that made the write fail.
      failure = thrown;
      throw refused(thrown);
    } finally {
      attempt = undefined;
      reopening = undefined;
    }
  };
  const reopen = async (): Promise<void> => {
    if (attempt !== undefined) return attempt;
    if (isStopped || clock.now() - triedAt < RETRY_MS) throw refused(failure);
    triedAt = clock.now();
    attempt = tryReopening();
    return attempt;
  };
  const write = async (work: () => Promise<void>, keys: () => readonly string[]): Promise<void> => {
    if (failure !== undefined) await reopen();
    else if (isReopeningDue && !isStopped) {
      isReopeningDue = false;
      attempt = tryReopening();
      await attempt;
    }
    const before = failures;
    try {
      await work();
    } catch (thrown) {
      if (!HARMLESS.test(systemCode(thrown))) {
        failure = thrown;
        failures++;
        isRecoveryDue = true;
        undoLog.record(keys());
        throw thrown;
      }
      // Retry if the database was closed for reopening. Any other error goes to the caller.
      if (reopening === undefined) throw thrown;
      return write(work, keys);
    }
    // The write may have landed after a torn record, so repeat it in the new log.
    if (before !== failures) return write(work, keys);
    if (!isRecoveryDue) return;
    isRecoveryDue = false;
    recovered.emit();
  };

  db.put = ((...args: unknown[]) =>
    write(
      () => original.put(...args),
      () => [args[0] as string],
    )) as Database['put'];
  db.del = ((...args: unknown[]) =>
    write(
      () => original.del(...args),
      () => [args[0] as string],
    )) as Database['del'];
  db.batch = ((...args: unknown[]) =>
    args.length === 0
      ? original.batch()
      : write(
          () => original.batch(...args),
          () => (args[0] as KeyValueOp[]).map(({ key }) => key),
        )) as unknown as Database['batch'];
  db.get = (async (...args: unknown[]) => {
    if (reopening !== undefined) await settled();
    // A failed attempt has left the database closed.
    if (failure !== undefined && db.status === 'closed') await reopen();
    // Only the asynchronous `get` can wait for the database to open.
    const [key, options] = args as Parameters<Database['getSync']>;
    return db.status === 'open' ? db.getSync(key, options) : original.get(...args);
  }) as Database['get'];
  const writeError = (): string | undefined =>
    failure === undefined ? undefined : reasonOf(failure);
  return {
    settled,
    writeError,
    failures: () => failures,
    retryNow() {
      triedAt = Number.NEGATIVE_INFINITY;
    },
    async reopen() {
      if (failure !== undefined) return;
      await requireWritable(db, path, undefined);
      // A write does it, because group commit lets no other write run at the same time.
      isReopeningDue = true;
      await db.del('!');
    },
    onRecovered: (listener) => recovered.add(listener),
    readFailed() {
      isRecoveryDue = true;
    },
    async stop() {
      isStopped = true;
      await Promise.allSettled([attempt]);
    },
  };
}

async function reopenNow(db: Database, isRoutine: boolean): Promise<void> {
  await db.close();
  // If the directory has disappeared, do not replace it with an empty database.
  const options: OpenOptions = { createIfMissing: false, isRoutine };
  await db.open(options);
}

/** Checks the free space and the file descriptors, and fsyncs a file to detect a failing disk. */
async function requireWritable(db: Database, path: string, failure: unknown): Promise<void> {
  const needed = await spaceToOpen(path);
  // A compaction that ran out of space starts again after opening, so give it twice as much.
  const abandoned = await abandonedBytes(db, path);
  if (abandoned > 0) await releaseBallast(path, { ...needed, bytes: needed.bytes + abandoned });
  const lack = shortage(await availableSpace(path), needed);
  if (lack !== undefined) throw new BzzzError('DISK_FAILED', `no space left on the disk (${lack})`);
  await requireDescriptors(path);
  const probe = join(path, 'room-probe');
  await using stack = new AsyncDisposableStack();
  const file = stack.use(await open(probe, 'w', 0o600));
  stack.defer(() => rm(probe, { force: true }));
  // Only a write shows how much is left of a disk quota or of a limit on the file size.
  const isLimited = /quota exceeded|too large/i.test(reasonOf(failure));
  await file.writeFile(randomBytes(isLimited ? needed.bytes : PROBE_BYTES));
  await file.sync();
}

/** @throws EMFILE or ENFILE, unless enough descriptors are free to open the database safely. */
export async function requireDescriptors(path: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  for (let i = 0; i < SPARE_DESCRIPTORS; i++) stack.use(await open(path, 'r'));
}

/** The size of the tables that the database does not use. */
async function abandonedBytes(db: Database, path: string): Promise<number> {
  if (db.status !== 'open') return 0;
  const level = db as Database & { getProperty(name: string): string };
  const listed = level.getProperty('leveldb.sstables').match(/^ \d+(?=:)/gm) ?? [];
  const live = new Set(listed.map(Number));
  return sizeOfFiles(path, (name) => name.endsWith('.ldb') && !live.has(Number.parseInt(name, 10)));
}

/** LevelDB reports system errors only as text. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [/inodes free/, 'delete unneeded files on the disk of the data directory (see `df -i`)'],
  [/was removed|no such file/i, 'if this persists, put the missing file or directory back'],
  [/open files/i, 'raise the limit on open files, or close unneeded connections'],
  [/read-only file/i, 'check `dmesg` for disk errors, then remount the file system read-write'],
  [/quota exceeded/i, "raise the disk quota of the daemon's user, or delete some of its files"],
];

function refused(failure: unknown): BzzzError {
  const why = reasonOf(failure);
  const remedy =
    REMEDIES.find(([pattern]) => pattern.test(why))?.[1] ??
    'free up space on the disk of the data directory, or repair the disk';
  return new BzzzError('DISK_FAILED', 'the database is read-only after a failed write', {
    why,
    hint: `${remedy}; writes resume automatically`,
    cause: failure,
  });
}

function reasonOf(thrown: unknown): string {
  if (!(thrown instanceof Error)) return String(thrown);
  if ('errno' in thrown && thrown.errno === -constants.errno.EDQUOT) return 'disk quota exceeded';
  const isWrapper = systemCode(thrown) === 'LEVEL_DATABASE_NOT_OPEN' && thrown.cause !== undefined;
  return isWrapper ? reasonOf(thrown.cause) : thrown.message;
}
