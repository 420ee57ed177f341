/**
 * Verifies the files of a database without changing them. As classic-level configures it, LevelDB
 * skips the damaged parts of a log and then deletes it, deletes the tables that a truncated manifest
 * omits, and reads tables without comparing their checksums.
 * @module
 */
import { statSync } from 'node:fs';
import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { RESTORE_OR_SALVAGE } from '../../base/hints.ts';
import { ignoreMissing } from '../../system/atomic-write.ts';
import { readLog } from './log-file.ts';
import { fileName, fileNumbers, type Manifest, replayManifest, type Table } from './manifest.ts';
import { isTableIntact } from './table-file.ts';
import { readWatermark } from './watermark.ts';

/** Selects the tables whose checksums to verify. The size of every table is checked anyway. */
export type TableChoice = (tables: readonly Table[]) => readonly Table[];

export interface StoredManifest extends Manifest {
  readonly name: string;
  /** The offset of the first invalid record, if there is one. */
  readonly tornAt: number | undefined;
}

const damaged = (dir: string, name: string, why: string): BzzzError =>
  new BzzzError('STORE_CORRUPT', `database file ${join(dir, name)} is corrupt or missing`, {
    why,
    hint: RESTORE_OR_SALVAGE,
  });

export const tableError = (dir: string, table: number): BzzzError =>
  damaged(dir, fileName(table, 'ldb'), 'its contents do not match their checksums');

export const isDamage = (thrown: unknown): thrown is BzzzError =>
  thrown instanceof BzzzError && thrown.code === 'STORE_CORRUPT';

/**
 * @returns undefined if there is no database.
 * @throws STORE_CORRUPT; STORE_LOCKED if another process keeps changing the files; DISK_FAILED.
 */
export async function verifyDatabase(
  dir: string,
  choose: TableChoice = (tables) => tables,
): Promise<StoredManifest | undefined> {
  const list = async (): Promise<string[]> => (await readdir(dir).catch(ignoreMissing)) ?? [];
  try {
    for (let attempt = 0; attempt < 3; attempt++) {
      const names = await list();
      if (!names.includes('CURRENT')) return undefined;
      try {
        return await verifyFiles(dir, names, choose);
      } catch (thrown) {
        // A process that has the database open replaces files, which looks like a loss.
        if (`${await list()}` === `${names}`) throw thrown;
      }
    }
  } catch (thrown) {
    throw toBzzzError(thrown, 'DISK_FAILED');
  }
  throw new BzzzError('STORE_LOCKED', `${dir} is in use by another process`);
}

async function verifyFiles(
  dir: string,
  names: readonly string[],
  choose: TableChoice,
): Promise<StoredManifest> {
  // Read the mark first, so that a concurrent writer cannot move it beyond the logs as read here.
  const { synced, damagedTable } = await readWatermark(dir);
  const manifest = await readManifest(dir);
  const lost = missingFile(manifest, names);
  if (lost !== undefined) {
    const why = `either it was deleted, or ${manifest.name}, which lists it, is truncated`;
    throw damaged(dir, lost, why);
  }
  for (const log of new Set([...fileNumbers(names, 'log'), ...synced.keys()])) {
    if (log >= manifest.log) await verifyLog(dir, fileName(log, 'log'), synced.get(log) ?? 0);
  }
  for (const { number, bytes } of manifest.tables) {
    const name = fileName(number, 'ldb');
    const { size } = statSync(join(dir, name));
    if (size < bytes) throw damaged(dir, name, `only ${size} of its ${bytes} bytes are left`);
  }
  const suspects = manifest.tables.filter(({ number }) => number === damagedTable);
  if (damagedTable > 0 && suspects.length === 0) throw tableError(dir, damagedTable);
  const found = await findDamagedTable(dir, [...suspects, ...choose(manifest.tables)]);
  if (found !== undefined) throw tableError(dir, found);
  return manifest;
}

/** @throws STORE_CORRUPT. */
export async function readManifest(dir: string): Promise<StoredManifest> {
  const current = await readFile(join(dir, 'CURRENT'), 'utf8').catch(ignoreMissing);
  const name = /^(MANIFEST-\d+)\n$/.exec(current ?? '')?.[1];
  if (name === undefined) throw damaged(dir, 'CURRENT', 'it does not name a manifest');
  const file = await readFile(join(dir, name)).catch(ignoreMissing);
  if (file === undefined) throw damaged(dir, name, 'CURRENT names it, but it does not exist');
  const { records, validBytes, isDamaged } = readLog(file, 'verify');
  const manifest = replayManifest(records);
  // On a full disk, a running compaction can append records after a torn one. LevelDB deletes no
  // file after a failed write, so the earlier records still describe all the data.
  if (manifest === undefined || (isDamaged && missingFile(manifest, await readdir(dir))))
    throw damaged(dir, name, `it is unreadable from byte ${validBytes}`);
  return { ...manifest, name, tornAt: validBytes < file.length ? validBytes : undefined };
}

/**
 * This also detects a truncated manifest. LevelDB deletes a file only after it has synced the record
 * that replaces it, so a manifest that has lost such a record lists a deleted file.
 */
export function missingFile(
  { log, tables }: Manifest,
  names: readonly string[],
): string | undefined {
  const listed = tables.map(({ number }) => fileName(number, 'ldb'));
  if (log > 0) listed.push(fileName(log, 'log'));
  const present = new Set(names);
  return listed.find((file) => !present.has(file));
}

async function verifyLog(dir: string, name: string, synced: number): Promise<void> {
  const file = (await readFile(join(dir, name)).catch(ignoreMissing)) ?? Buffer.alloc(0);
  const { validBytes, isDamaged } = readLog(file, 'verify');
  if (!isDamaged && validBytes >= synced) return;
  const extent = `it is unreadable from byte ${validBytes} of ${Math.max(synced, file.length)}`;
  throw damaged(dir, name, `${extent}, so this host has lost writes that it had acknowledged`);
}

/** Returns the number of the first damaged table. Skips tables that a compaction has deleted. */
export async function findDamagedTable(
  dir: string,
  tables: readonly Table[],
  signal?: AbortSignal,
): Promise<number | undefined> {
  const buffer = Buffer.alloc(tables.reduce((most, { bytes }) => Math.max(most, bytes), 0));
  for (const { number, bytes } of tables) {
    if (signal?.aborted) break;
    await using file = await open(join(dir, fileName(number, 'ldb')), 'r').catch(ignoreMissing);
    if (file === undefined) continue;
    for (let at = 0; at < bytes;) {
      const { bytesRead } = await file.read(buffer, at, bytes - at, at);
      if (bytesRead === 0) return number;
      at += bytesRead;
    }
    if (!isTableIntact(buffer.subarray(0, bytes))) return number;
  }
  return undefined;
}
