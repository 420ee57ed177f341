/**
 * The high-water mark of the write-ahead logs: how many bytes of each are known to be on disk.
 * Without it, a truncated log could not be told from a write that a crash interrupted.
 *
 * The mark is written only after the log has been synced, so it needs no fsync of its own: an old,
 * missing or unreadable mark merely proves less. For the same reason, a failure to write it is
 * ignored. A program that does not know the file starts a new log, which makes the mark obsolete.
 *
 * LevelDB's sequence number would not serve. Failed writes leave gaps in it, and the manifest
 * records numbers whose rows are still only in the log.
 * @module
 */
import { constants, readdirSync, statSync } from 'node:fs';
import { type FileHandle, open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemCode } from '../../base/errors.ts';
import { checksum } from './crc32c.ts';
import { Cursor } from './cursor.ts';
import { fileName, fileNumbers } from './manifest.ts';

const FILE = 'WATERMARK';
const FIELD_BYTES = 6;
/** A checksum, the damaged table, and the number and length of two logs. It fits in one sector. */
const FILE_BYTES = 4 + 5 * FIELD_BYTES;
/** Faults of the file itself. A shortage of descriptors or memory must not skip the check. */
const UNREADABLE = ['ENOENT', 'EIO', 'EACCES', 'EISDIR'];

export interface Watermark {
  /** The synced bytes, by the number of the log. */
  readonly synced: ReadonlyMap<number, number>;
  /** A table that was found damaged while the database was open, or 0. */
  readonly damagedTable: number;
}

export async function readWatermark(dir: string): Promise<Watermark> {
  const contents = await readFile(join(dir, FILE)).catch((thrown: unknown) => {
    if (UNREADABLE.includes(systemCode(thrown))) return undefined;
    throw thrown;
  });
  // The writer never truncates the file.
  const file = contents?.subarray(0, FILE_BYTES);
  const synced = new Map<number, number>();
  if (file?.length !== FILE_BYTES || checksum(file.subarray(4)) !== file.readUInt32LE(0))
    return { synced, damagedTable: 0 };
  const fields = new Cursor(file.subarray(4));
  const damagedTable = fields.uint(FIELD_BYTES);
  while (!fields.isDone) synced.set(fields.uint(FIELD_BYTES), fields.uint(FIELD_BYTES));
  return { synced, damagedTable };
}

interface LogState {
  readonly number: number;
  readonly path: string;
  /** The length after the last successful write. */
  written: number;
  synced: number;
}

const sizeOf = ({ path }: LogState): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;

/** Maintains the mark while the database is open. The database's writes must not overlap. */
export class WatermarkWriter {
  readonly #dir: string;
  /** Newest first. LevelDB keeps the previous log until its rows are in a table. */
  #logs: LogState[] = [];
  #damagedTable = 0;
  #file: FileHandle | undefined;
  #saving: Promise<void> = Promise.resolve();

  constructor(dir: string) {
    this.#dir = dir;
  }

  /** Call it after each opening of the database. */
  start(): Promise<void> {
    this.#logs = [];
    return this.#save();
  }

  /** Records a successful write. Await it before acknowledging, so that the mark survives a kill. */
  async wrote(isSynced: boolean): Promise<void> {
    try {
      let [log] = this.#logs;
      let size = log ? sizeOf(log) : 0;
      // If the log has not grown, LevelDB has started another one.
      if (log === undefined || size <= log.written) {
        const names = readdirSync(this.#dir);
        const number = fileNumbers(names, 'log').at(-1) ?? 0;
        if (number <= (log?.number ?? 0)) return;
        log = { number, path: join(this.#dir, fileName(number, 'log')), written: 0, synced: 0 };
        this.#logs = [log, ...this.#logs.slice(0, 1)];
        size = sizeOf(log);
      }
      log.written = size;
      if (isSynced) {
        log.synced = size;
        await this.#save();
      }
    } catch {
      // The directory is unreadable. Growth no longer shows which log is in use, so start over.
      this.#logs = [];
    }
  }

  /** After a failed fsync, a later one can succeed although the kernel has dropped the pages. */
  failed(): void {
    this.#logs = [];
  }

  /** Remembers the damage, because a compaction could give the table's rows valid checksums. */
  markDamaged(table: number): Promise<void> {
    this.#damagedTable = table;
    return this.#save();
  }

  /** Makes the mark exact. Call it after the database has closed. */
  async stop(): Promise<void> {
    for (const log of this.#logs.filter(({ written, synced }) => written > synced)) {
      try {
        await using file = await open(log.path, 'r');
        await file.datasync();
        log.synced = log.written;
      } catch {
        // The log is obsolete, or its end is not durable. Either way, the old mark is correct.
      }
    }
    if (this.#logs.length > 0) void this.#save();
    await this.#saving;
    await this.#file?.close().catch(() => {});
    this.#file = undefined;
    this.#logs = [];
  }

  #save(): Promise<void> {
    const logs = this.#logs.flatMap(({ number, synced }) => [number, synced]);
    const fields = [this.#damagedTable, ...logs];
    this.#saving = this.#saving.then(() => this.#write(fields)).catch(() => {});
    return this.#saving;
  }

  async #write(fields: readonly number[]): Promise<void> {
    const bytes = Buffer.alloc(FILE_BYTES);
    for (const [i, field] of fields.entries())
      bytes.writeUIntLE(field, 4 + i * FIELD_BYTES, FIELD_BYTES);
    bytes.writeUInt32LE(checksum(bytes.subarray(4)));
    this.#file ??= await open(join(this.#dir, FILE), constants.O_WRONLY | constants.O_CREAT, 0o600);
    await this.#file.write(bytes, 0, FILE_BYTES, 0);
  }
}
