/**
 * Brings the rows of a store to the current data format, with the steps in table.ts.
 *
 * | row | content, in DAG-CBOR |
 * | --- | --- |
 * | `node!boot` | the number of the daemon's last run |
 * | `node!format` | {v, boot}: the format, and the run that wrote this row. Format 1 has no such row. |
 *
 * Release 0.1 opens a store of any format, and only increments `node!boot`. If the two run numbers
 * differ, the store may therefore contain rows of format 1 again.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../../base/codec.ts';
import { corruptData } from '../../base/corrupt-data.ts';
import { BzzzError } from '../../base/errors.ts';
import type { KeyValue, KeyValueOp } from '../../base/ports.ts';
import { readRow } from './rows.ts';
import { DATA_FORMAT, MIGRATIONS, type Migration } from './table.ts';
import { Transaction } from './transaction.ts';

const FORMAT_KEY = 'node!format';
const BOOT_KEY = 'node!boot';
/** Not strict, so that the version can be read even if another format has more fields. */
const formatSchema = z.object({ v: field.uint, boot: field.uint });

export interface MigrateOptions {
  /** The format of the rows. By default, the store's own record is used. */
  readonly from?: number;
  /** Runs after the last step, and before the store changes. */
  readonly beforeCommit?: () => Promise<void>;
  readonly migrations?: readonly Migration[];
}

/**
 * Migrates a store, whether on disk or in memory. All changes and the new format number are written
 * in one atomic batch. Writes nothing if the store has the current format.
 * @param root the whole store, which nobody else may use until this resolves.
 * @throws SCHEMA_TOO_NEW; BAD_MESSAGE if the record of the format is corrupt; DISK_FAILED.
 */
export async function migrate(root: KeyValue, options: MigrateOptions = {}): Promise<void> {
  const { beforeCommit, migrations = MIGRATIONS } = options;
  const boot = await lastRun(root);
  const stored = await storedFormat(root, boot);
  const from = requireKnownFormat(options.from ?? stored, 'the data');
  if (from === DATA_FORMAT) return;
  const transaction = new Transaction(root);
  const view = transaction.view();
  for (const { to, steps } of migrations) {
    if (to > from) for (const step of steps) await step(view);
  }
  await view.batch(formatRows(boot));
  await beforeCommit?.();
  await transaction.commit();
}

async function storedFormat(root: KeyValue, boot: number): Promise<number> {
  const row = await read(root, FORMAT_KEY, formatSchema);
  if (row === undefined) return 1;
  requireKnownFormat(row.v, 'the database');
  return row.boot === boot ? row.v : 1;
}

/**
 * Returns the number of the daemon's last run, or 0 if there was none.
 * @throws BAD_MESSAGE.
 */
export const lastRun = async (root: KeyValue): Promise<number> =>
  (await read(root, BOOT_KEY, field.uint)) ?? 0;

/** The rows that record the current format and the run counter. */
export const formatRows = (boot: number): readonly KeyValueOp[] => [
  { type: 'put', key: BOOT_KEY, value: encode(boot) },
  { type: 'put', key: FORMAT_KEY, value: encode({ v: DATA_FORMAT, boot }) },
];

/** Lets a salvage continue without the record of the format or the run counter. */
export async function dropCorruptFormatRows(root: KeyValue): Promise<void> {
  if (readRow(formatSchema, await root.get(FORMAT_KEY)) === undefined) await root.del(FORMAT_KEY);
  if (readRow(field.uint, await root.get(BOOT_KEY)) === undefined) await root.del(BOOT_KEY);
}

async function read<T>(root: KeyValue, key: string, schema: z.ZodType<T>): Promise<T | undefined> {
  const bytes = await root.get(key);
  try {
    return bytes && decode(key, schema, bytes, 256);
  } catch (thrown) {
    throw corruptData(`database entry "${key}"`, thrown);
  }
}

/** @throws SCHEMA_TOO_NEW. */
export function requireKnownFormat(format: number, where: string, hint?: string): number {
  if (format <= DATA_FORMAT) return format;
  throw new BzzzError('SCHEMA_TOO_NEW', `${where} uses unsupported data format ${format}`, {
    why: `this version of bzzz supports formats up to ${DATA_FORMAT}`,
    ...(hint && { hint }),
  });
}
