/**
 * Reads and writes the format number of a data directory, and counts the runs of the daemon on it.
 * The daemon calls `beginRun` at its start. An older program must never open data of a newer
 * format.
 *
 * | where                 | holds               | read                                      |
 * | --------------------- | ------------------- | ----------------------------------------- |
 * | the file `format`     | `bzzz-data N`       | before the store, which writes by opening |
 * | the row `node!format` | {v, boot}, DAG-CBOR | after it; counts where the two differ     |
 * | the row `node!boot`   | the run, DAG-CBOR   | by every version                          |
 *
 * Format 1 has neither of the first two. `boot` in the format's row is the run that wrote the row.
 * If the counter is ahead of it, an earlier version ran on the data since then.
 * @module
 */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { utf8Bytes } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import type { KeyValue, KeyValueOp } from '../base/ports.ts';
import { altered } from './altered.ts';
import { writePrivateFile } from './datadir.ts';
import { DATA_FORMAT, MIGRATIONS, type Migration } from './migrations.ts';

const MAGIC = 'bzzz-data';
const ROW = 'node!format';
const BOOT = 'node!boot';
/** Not strict: the number of a later format must be readable even if its row has more fields. */
const rowSchema = z.object({ v: field.uint, boot: field.uint });

/** The file that names the format, beside the store in `db`. */
export const formatFile = (db: string): string => join(dirname(db), 'format');

/**
 * @returns the format that the file names; 1 when there is no file.
 * @throws SCHEMA_TOO_NEW for one that this version does not know; DISK_FAILED.
 */
export async function readFormat(file: string): Promise<number> {
  const text = await readFile(file, 'utf8').catch((thrown: unknown) => {
    if (systemCode(thrown) === 'ENOENT') return undefined;
    throw toBzzzError(thrown, 'DISK_FAILED');
  });
  if (text === undefined) return 1;
  const [magic, number = ''] = text.split(/\s+/);
  if (magic !== MAGIC || !/^[1-9]\d{0,8}$/.test(number)) {
    throw new BzzzError('DISK_FAILED', `${file} names no data format`, {
      hint: 'move it away: the store knows its format too',
    });
  }
  return known(Number(number), file);
}

/**
 * Migrates the store to the format of this version and counts the run. Call it once at each start,
 * before anything leaves the node. All changes are on disk when the promise resolves, so no two
 * runs share a number.
 * @param root the whole store. @param file see {@link formatFile}.
 * @returns the number of this run, 1 for the first.
 * @throws SCHEMA_TOO_NEW; BAD_MESSAGE when a row was altered; DISK_FAILED.
 */
export async function beginRun(
  root: KeyValue,
  file: string,
  migrations: readonly Migration[] = MIGRATIONS,
): Promise<number> {
  const last = await lastRun(root);
  const from = await formatOf(root, last);
  // Before the migration: if it is interrupted, an earlier version must not misread its result.
  if ((await readFormat(file)) !== DATA_FORMAT) await writeFormat(file);
  const changes: KeyValueOp[] = [];
  for (const { to, changes: changesOf } of migrations) {
    if (to > from) changes.push(...(await changesOf(root)));
  }
  const boot = last + 1;
  await root.batch([...changes, ...formatRows(boot)], { sync: true });
  return boot;
}

/** The number of the last run, of any version; 0 before the first. @throws BAD_MESSAGE. */
export async function lastRun(root: KeyValue): Promise<number> {
  const stored = await root.get(BOOT);
  return stored === undefined ? 0 : read(BOOT, field.uint, stored);
}

/** Names the format of this version. @throws DISK_FAILED. */
export const writeFormat = (file: string): Promise<void> =>
  writePrivateFile(file, utf8Bytes(`${MAGIC} ${DATA_FORMAT}\n`), 'replace');

/** Rows of a store in the format of this version. @param boot the run that writes them. */
export const formatRows = (boot: number): readonly KeyValueOp[] => [
  { type: 'put', key: BOOT, value: encode(boot) },
  { type: 'put', key: ROW, value: encode({ v: DATA_FORMAT, boot }) },
];

/** @param last the last run of any version. */
async function formatOf(root: KeyValue, last: number): Promise<number> {
  const bytes = await root.get(ROW);
  if (bytes === undefined) return 1;
  const { v, boot } = read(ROW, rowSchema, bytes);
  known(v, 'the store');
  return boot === last ? v : 1;
}

function read<T>(row: string, schema: z.ZodType<T>, bytes: Uint8Array): T {
  try {
    return decode(row, schema, bytes, 64);
  } catch (thrown) {
    throw altered(`the row ${row} of the store`, thrown);
  }
}

function known(format: number, where: string): number {
  if (format <= DATA_FORMAT) return format;
  throw new BzzzError('SCHEMA_TOO_NEW', `${where} has data format ${format}`, {
    why: `this version knows formats up to ${DATA_FORMAT}`,
  });
}
