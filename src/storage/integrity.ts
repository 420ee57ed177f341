/**
 * Decides when the database's files are verified. The logs, the manifest and the tables with this
 * host's own state are verified before every opening. The daemon leaves most tables of bulk data to
 * a background scrub, so that its startup time does not grow with them.
 * @module
 */
import { readFile, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { LevelDatastore } from 'datastore-level';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import type { WriteOptions } from '../base/ports.ts';
import type { Table } from './leveldb/manifest.ts';
import {
  findDamagedTable,
  isDamage,
  readManifest,
  type TableChoice,
  tableError,
  verifyDatabase,
} from './leveldb/verify.ts';
import { WatermarkWriter } from './leveldb/watermark.ts';
import { isOpenWithoutLock } from './removed-lock.ts';
import { type Database, type OpenOptions, requireDescriptors } from './reopen-after-failure.ts';

/**
 * The key ranges of the record store, signing results, the audit log and files. No vote or
 * permission depends on them. The range of versions ends before the ballots.
 */
const BULK_RANGES = [
  ...['/', 'answers!', 'audit!', 'blocks!', 'links!', 'records!', 'records-order!', 'results!'].map(
    (prefix) => [prefix, `${prefix}\uffff`] as const,
  ),
  ['versions!', 'versions!v/'] as const,
];
/** How much bulk data is verified before the daemon opens the database. */
const STARTUP_BULK_BYTES = 128 * 2 ** 20;

const isBulk = ({ firstKey, lastKey }: Table): boolean =>
  BULK_RANGES.some(([from, to]) => firstKey >= from && lastKey < to);

/** The low levels come first, because they are the next to be compacted. */
const byLevel = (tables: readonly Table[]): Table[] => tables.toSorted((a, b) => a.level - b.level);

export const startupTables: TableChoice = (tables) => {
  let bulkBytes = 0;
  return byLevel(tables).filter((table) => {
    if (!isBulk(table)) return true;
    bulkBytes += table.bytes;
    return bulkBytes <= STARTUP_BULK_BYTES;
  });
};

export const lockedError = (path: string, cause?: unknown): BzzzError =>
  new BzzzError('STORE_LOCKED', `${path} is locked by another process`, {
    why: 'a daemon or another bzzz command is using the data directory',
    cause,
  });

/**
 * Tests the lock without touching the data. With these options, LevelDB always fails right after
 * it has taken the lock.
 * @throws STORE_LOCKED.
 */
export async function requireUnlocked(path: string): Promise<void> {
  if (await isOpenWithoutLock(path)) throw lockedError(path);
  const { db } = new LevelDatastore(path, { createIfMissing: false, errorIfExists: true });
  await db.open().catch(({ cause }: Error) => {
    if (systemCode(cause) === 'LEVEL_LOCKED') throw lockedError(path, cause);
  });
}

/** @throws STORE_CORRUPT, without changing the data; STORE_LOCKED; DISK_FAILED. */
export async function verifyBeforeOpening(path: string, choose?: TableChoice): Promise<void> {
  const manifest = await verifyDatabase(path, choose).catch(async (thrown: unknown) => {
    if (isDamage(thrown)) await requireUnlocked(path);
    throw thrown;
  });
  if (manifest?.tornAt === undefined) return;
  // LevelDB refuses a manifest with an invalid record, unless it is merely cut short.
  await requireUnlocked(path);
  try {
    // Read it again, because its writer may have completed the record before it released the lock.
    const { name, tornAt } = await readManifest(path);
    if (name === manifest.name && tornAt === manifest.tornAt)
      await truncate(join(path, name), tornAt);
  } catch (thrown) {
    throw toBzzzError(thrown, 'DISK_FAILED');
  }
}

export interface Integrity {
  /**
   * Resolves if damage is found while the store is open. The next opening fails with it too. It also
   * resolves if another process has used the database during a reopening, which releases the lock.
   */
  readonly damage: Promise<BzzzError>;
  /** Verifies all tables. It throws only if it cannot read them. */
  scrub(signal?: AbortSignal): Promise<void>;
}

/**
 * Patches `db.batch` and `db.close` to maintain the watermark, and `db.open` to verify the files
 * before a reopening. Apply it first. Group commit turns all writes into batches, one at a time.
 */
export async function guardIntegrity(db: Database, path: string): Promise<Integrity> {
  const batch = db.batch.bind(db) as (ops: unknown[], options?: WriteOptions) => Promise<void>;
  const [open, close] = [db.open.bind(db), db.close.bind(db)];
  const damage = Promise.withResolvers<BzzzError>();
  const mark = new WatermarkWriter(path);
  await mark.start();
  // A missing file is reported by the verification.
  const readCurrent = (): Promise<string | undefined> =>
    readFile(join(path, 'CURRENT'), 'utf8').catch(() => undefined);
  /** The manifest's name while the database is closed. Every opening changes it. */
  let closedWith: string | undefined;

  db.batch = (async (ops: unknown[], options?: WriteOptions) => {
    try {
      await batch(ops, options);
    } catch (thrown) {
      if (systemCode(thrown) !== 'LEVEL_DATABASE_NOT_OPEN') mark.failed();
      throw thrown;
    }
    if (ops.length > 0) await mark.wrote(options?.sync === true);
  }) as Database['batch'];
  db.close = async () => {
    if (db.status === 'open') closedWith = await readCurrent();
    await close();
    await mark.stop();
  };
  db.open = async ({ isRoutine, ...options }: OpenOptions = {}) => {
    if (db.status !== 'closed' || options.passive) return open(options);
    await verifyBeforeOpening(path, isRoutine ? () => [] : startupTables).catch(
      (thrown: unknown) => {
        if (isDamage(thrown)) damage.resolve(thrown);
        throw thrown;
      },
    );
    // New connections may have taken the descriptors during the verification.
    await requireDescriptors(path);
    if (closedWith !== undefined && ((await readCurrent()) ?? closedWith) !== closedWith) {
      // This process's counters and votes may be outdated, so it must never write again.
      damage.resolve(lockedError(path));
      throw lockedError(path);
    }
    await open(options).catch((thrown: Error) => {
      // An opening can fail after it has replaced the manifest.
      if (systemCode(thrown.cause) !== 'LEVEL_LOCKED') closedWith = undefined;
      throw thrown;
    });
    await mark.start();
  };
  return {
    damage: damage.promise,
    async scrub(signal) {
      const { tables } = await readManifest(path);
      const table = await findDamagedTable(path, byLevel(tables), signal);
      if (table === undefined || db.status !== 'open') return;
      await mark.markDamaged(table);
      damage.resolve(tableError(path, table));
    },
  };
}
