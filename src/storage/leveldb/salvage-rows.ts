/**
 * Reads the surviving rows of a damaged database from its files. LevelDB's own repair is of no use
 * here, because it keeps blocks whose checksums are wrong.
 * @module
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { KeyValue, KeyValueOp } from '../../base/ports.ts';
import type { Entry } from './cursor.ts';
import { batchEntries, readLog } from './log-file.ts';
import { fileName, fileNumbers } from './manifest.ts';
import { tableEntries } from './table-file.ts';
import { isDamage, missingFile, readManifest } from './verify.ts';

/** Without a usable manifest, returns all files. An obsolete one can then bring back deleted rows. */
async function liveFiles(dir: string): Promise<Record<'logs' | 'tables', readonly number[]>> {
  const names = await readdir(dir);
  const logs = fileNumbers(names, 'log');
  const manifest = await readManifest(dir).catch((thrown: unknown) => {
    if (isDamage(thrown)) return undefined;
    throw thrown;
  });
  if (manifest === undefined || missingFile(manifest, names))
    return { logs, tables: fileNumbers(names, 'ldb') };
  const tables = manifest.tables.map(({ number }) => number);
  return { logs: logs.filter((log) => log >= manifest.log), tables };
}

/** Copies the newest readable version of every row. It does not change `dir`. */
export async function salvageRows(dir: string, target: KeyValue): Promise<void> {
  const { logs, tables } = await liveFiles(dir);
  async function* files(): AsyncGenerator<Iterable<Entry>> {
    for (const table of tables)
      yield tableEntries(await readFile(join(dir, fileName(table, 'ldb'))));
    for (const log of logs) {
      const { records } = readLog(await readFile(join(dir, fileName(log, 'log'))), 'salvage');
      yield records.flatMap((record) => [...batchEntries(record)]);
    }
  }
  // Two passes, so that no deleted share or purged content reaches the new files.
  const newest = new Map<string, number>();
  for await (const entries of files()) {
    for (const { key, sequence } of entries)
      newest.set(key, Math.max(sequence, newest.get(key) ?? 0));
  }
  for await (const entries of files()) {
    const rows: KeyValueOp[] = [];
    for (const { key, sequence, value } of entries)
      if (value && sequence === newest.get(key)) rows.push({ type: 'put', key, value });
    await target.batch(rows);
  }
}
