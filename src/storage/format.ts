/**
 * The format version of a data directory, and the counter of the daemon's runs.
 *
 * The version is stored twice. The file `format` (`bzzz-data N`) is checked before the store is
 * opened, because opening writes to it. A row, which changes atomically with the data, decides which
 * migrations run (migrations/migrate.ts). The file is raised first, so it is never behind the data.
 * @module
 */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { utf8Bytes } from '../base/bytes.ts';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import type { KeyValue } from '../base/ports.ts';
import { writePrivateFile } from './datadir.ts';
import { isListMarked, MARKED_LISTS, markList } from './list-markers.ts';
import { listsAmongFeatures } from './migrations/features.ts';
import {
  dropCorruptFormatRows,
  formatRows,
  lastRun,
  type MigrateOptions,
  migrate,
  requireKnownFormat,
} from './migrations/migrate.ts';
import { DATA_FORMAT } from './migrations/table.ts';

const MAGIC = 'bzzz-data';

/** The path of the format file, next to the store directory `db`. */
export const formatFile = (db: string): string => join(dirname(db), 'format');

/**
 * @returns the format in the file, or 1 if there is no file.
 * @throws SCHEMA_TOO_NEW if the format is unknown; DISK_FAILED.
 */
export async function readFormat(file: string): Promise<number> {
  const text = await readFile(file, 'utf8').catch((thrown: unknown) => {
    if (systemCode(thrown) === 'ENOENT') return undefined;
    throw toBzzzError(thrown, 'DISK_FAILED');
  });
  if (text === undefined) return 1;
  const [magic, number = ''] = text.split(/\s+/);
  if (magic !== MAGIC || !/^[1-9]\d{0,8}$/.test(number)) {
    throw new BzzzError('DISK_FAILED', `${file} does not contain a valid data format version`, {
      hint: 'move the file aside; the format version is also stored in the database',
    });
  }
  return requireKnownFormat(
    Number(number),
    file,
    'upgrade bzzz on this host; if no newer version has used this directory, the file is corrupt, so move it aside',
  );
}

/**
 * Writes the current format to the format file.
 * @throws DISK_FAILED.
 */
export const writeFormat = (file: string): Promise<void> =>
  writePrivateFile(file, utf8Bytes(`${MAGIC} ${DATA_FORMAT}\n`), 'replace');

/**
 * Migrates the store of a data directory, and updates its format file. If a step fails, the
 * directory is unchanged.
 * @param root the whole store.
 * @param db the store's folder.
 * @throws the errors of {@link migrate}.
 */
export async function migrateDataDir(
  root: KeyValue,
  db: string,
  options: Omit<MigrateOptions, 'beforeCommit'> = {},
): Promise<void> {
  const file = formatFile(db);
  const updateFile = async (): Promise<void> => {
    if ((await readFormat(file)) !== DATA_FORMAT) await writeFormat(file);
  };
  const beforeCommit = async (): Promise<void> => {
    for (const list of await listsAmongFeatures(root)) await markList(db, list);
    await updateFile();
  };
  await migrate(root, { ...options, beforeCommit });
  // The file may have been moved aside or replaced since the migration.
  await updateFile();
}

/**
 * Migrates salvaged rows, and carries over the damaged store's list markers. The steps run again, because
 * the record of the format may be lost, and a row that a migration has replaced may be back.
 * @param damaged the folder of the damaged store.
 * @throws SCHEMA_TOO_NEW, DISK_FAILED.
 */
export async function migrateSalvaged(root: KeyValue, db: string, damaged: string): Promise<void> {
  const fileFormat = await readFormat(formatFile(damaged)).catch((thrown: unknown) => {
    // A corrupt file is no evidence either way.
    if (toBzzzError(thrown).code === 'DISK_FAILED') return 1;
    throw thrown;
  });
  const recorded = await listsAmongFeatures(root, fileFormat);
  for (const list of MARKED_LISTS)
    if (recorded.includes(list) || (await isListMarked(damaged, list))) await markList(db, list);
  await dropCorruptFormatRows(root);
  // Format 2 only compacts the database files, which are new.
  await migrateDataDir(root, db, { from: 2 });
}

/**
 * Migrates the store and increments the run counter. Call it once per start, before the node sends
 * anything. The changes are durable when it resolves, so no two runs share a number.
 * @returns the number of this run, starting at 1.
 * @throws the errors of {@link migrate}.
 */
export async function beginRun(root: KeyValue, db: string): Promise<number> {
  await migrateDataDir(root, db);
  const boot = (await lastRun(root)) + 1;
  await root.batch(formatRows(boot), { sync: true });
  return boot;
}
