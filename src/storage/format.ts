/**
 * Tracks the format version of a data directory, runs migrations, and counts the daemon's runs. An
 * older release must never open data in a newer format.
 *
 * | location | content | read |
 * | --- | --- | --- |
 * | the file `format` | `bzzz-data N` | before opening the store, since that writes |
 * | the row `node!format` | {v, boot, features?}, DAG-CBOR | after opening; overrides the file |
 * | the row `node!boot` | run counter, DAG-CBOR | by every release |
 *
 * Format 1 has only the run counter. In the format row, `boot` is the number of the run that wrote
 * the row. If the counter is higher than that, a release that knows only format 1 has run since
 * then, so the data is treated as format 1 again.
 *
 * Format 3 needs no migration. A directory has it only while it uses a feature that older releases
 * would mishandle. Except for the access list and managed CAs, each such feature can be turned off,
 * which allows a downgrade again. Format 4 likewise marks the directories of a hardened cluster,
 * and those that have stored a CA with name constraints. Format 5 marks those with data that
 * release 0.5 would reject.
 * @module
 */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { utf8Bytes } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import { KeyQueue } from '../base/key-queue.ts';
import type { KeyValue, KeyValueOp } from '../base/ports.ts';
import { corruptData } from './corrupt-data.ts';
import { writePrivateFile } from './datadir.ts';
import { migrate } from './migrations/migrate.ts';
import { DATA_FORMAT, MIGRATIONS, type Migration } from './migrations/table.ts';

const MAGIC = 'bzzz-data';
const FORMAT_KEY = 'node!format';
const BOOT_KEY = 'node!boot';
/** Not strict, so that the version can be read even if a later format adds fields. */
const rowSchema = z.object({
  v: field.uint,
  boot: field.uint,
  features: z.array(z.string()).default([]),
});
type FormatRow = z.infer<typeof rowSchema>;

/** The newest format that this release opens. */
export const NEWEST_FORMAT = DATA_FORMAT;

/** The format that each feature needs. Those of format 3 fill the row that release 0.4 can read. */
const FEATURE_FORMATS = {
  /** An encrypted identity key. */
  identity: 3,
  recovery: 3,
  blocks: 3,
  access: 3,
  ca: 3,
  harden: 4,
  /** A CA with name constraints. */
  constraints: 4,
  /** A root certificate that permits an IPv4 address without listing it as a DNS name. */
  'ip-root': 5,
  /** A compacted key certificate. */
  history: 5,
  /** An owned key, or an access list with the permission `keys:PREFIX`. */
  owned: 5,
  /** An ECDSA key with a delegate, of which this host is a holder. */
  delegate: 5,
} as const;
export type Feature = keyof typeof FEATURE_FORMATS;

/** Serializes the changes of features, by format file. */
const featureChanges = new KeyQueue();

const formatFor = (features: readonly string[]): number =>
  Math.max(DATA_FORMAT, ...features.map((name) => FEATURE_FORMATS[name as Feature] ?? 3));

/** The path of the format file, next to the store directory `db`. */
export const formatFile = (db: string): string => join(dirname(db), 'format');

/**
 * @returns the format in the file, or 1 if there is no file.
 * @throws SCHEMA_TOO_NEW if this release does not know the format; DISK_FAILED.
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
 * Migrates the store to the current format and increments the run counter. Call it once per start,
 * before the node sends anything. The changes are durable when it resolves, so no two runs share a
 * number.
 * @param root the whole store.
 * @param file see {@link formatFile}.
 * @returns the number of this run, starting at 1.
 * @throws SCHEMA_TOO_NEW; BAD_MESSAGE if a row is corrupt; DISK_FAILED.
 */
export async function beginRun(
  root: KeyValue,
  file: string,
  migrations: readonly Migration[] = MIGRATIONS,
): Promise<number> {
  const { features } = await readRow(root);
  const beforeCommit = async (): Promise<void> => {
    if ((await readFormat(file)) !== DATA_FORMAT) await writeFormat(file);
  };
  await migrate(root, { migrations, beforeCommit });
  await beforeCommit();
  const boot = (await lastRun(root)) + 1;
  await root.batch(formatRows(boot, features), { sync: true });
  return boot;
}

/**
 * Returns the number of the last run by any release, or 0 if there was none.
 * @throws BAD_MESSAGE.
 */
export async function lastRun(root: KeyValue): Promise<number> {
  const stored = await root.get(BOOT_KEY);
  return stored === undefined ? 0 : read(BOOT_KEY, field.uint, stored);
}

/**
 * Writes the current format to the format file.
 * @throws DISK_FAILED.
 */
export const writeFormat = (file: string, features: readonly string[] = []): Promise<void> =>
  writePrivateFile(file, utf8Bytes(`${MAGIC} ${formatFor(features)}\n`), 'replace');

/**
 * The rows that record the current format and the run counter.
 * @param boot the current run.
 */
export const formatRows = (
  boot: number,
  features: readonly string[] = [],
): readonly KeyValueOp[] => [
  { type: 'put', key: BOOT_KEY, value: encode(boot) },
  { type: 'put', key: FORMAT_KEY, value: encodeFormatRow(boot, features) },
];

/** The value of the row `node!format`. Older releases read at most 64 bytes of it. */
export const encodeFormatRow = (boot: number, features: readonly string[]): Uint8Array =>
  encode({ v: formatFor(features), boot, ...(features.length > 0 ? { features } : {}) });

/**
 * Makes older releases refuse the directory. Call it before storing the feature's data. Writes
 * nothing if the feature is already recorded.
 * @throws SCHEMA_TOO_NEW, BAD_MESSAGE, DISK_FAILED.
 */
export const raiseFormat = (root: KeyValue, file: string, feature: Feature): Promise<void> =>
  featureChanges.run(file, async () => {
    const { boot, features } = await readRow(root);
    // An interrupted `lowerFormat` leaves the feature in the row, but a lower format in the file.
    if (features.includes(feature) && (await readFormat(file)) === formatFor(features)) return;
    await setFeatures(root, file, boot, [...new Set([...features, feature])]);
  });

/**
 * Lists the features that a damaged directory may have used. If its file has a higher format than the
 * row explains, the row is lost or outdated, and any feature is possible.
 * @throws SCHEMA_TOO_NEW, BAD_MESSAGE.
 */
export async function possibleFeatures(root: KeyValue, file: string): Promise<readonly string[]> {
  const { features } = await readRow(root);
  // An unreadable file is no evidence either way.
  const format = await readFormat(file).catch(() => 1);
  return format > formatFor(features) ? Object.keys(FEATURE_FORMATS) : features;
}

/** Reverses {@link raiseFormat}. Call it after the feature's data is gone. */
export const lowerFormat = (root: KeyValue, file: string, feature: Feature): Promise<void> =>
  featureChanges.run(file, async () => {
    const { boot, features } = await readRow(root);
    const rest = features.filter((other) => other !== feature);
    if (features.includes(feature)) await setFeatures(root, file, boot, rest);
  });

/** The row is written last, so that a repeated call sees that an interrupted one did not finish. */
async function setFeatures(
  root: KeyValue,
  file: string,
  boot: number,
  features: readonly string[],
): Promise<void> {
  await writeFormat(file, features);
  await root.put(FORMAT_KEY, encodeFormatRow(boot, features), { sync: true });
}

async function readRow(root: KeyValue): Promise<FormatRow> {
  const bytes = await root.get(FORMAT_KEY);
  if (bytes === undefined) return { v: 1, boot: 0, features: [] };
  const row = read(FORMAT_KEY, rowSchema, bytes);
  requireKnownFormat(row.v, 'the database');
  return row;
}

function read<T>(row: string, schema: z.ZodType<T>, bytes: Uint8Array): T {
  try {
    return decode(row, schema, bytes, 256);
  } catch (thrown) {
    throw corruptData(`database entry "${row}"`, thrown);
  }
}

function requireKnownFormat(format: number, where: string, hint?: string): number {
  if (format <= NEWEST_FORMAT) return format;
  throw new BzzzError('SCHEMA_TOO_NEW', `${where} uses unsupported data format ${format}`, {
    why: `this version of bzzz supports formats up to ${NEWEST_FORMAT}`,
    ...(hint && { hint }),
  });
}
