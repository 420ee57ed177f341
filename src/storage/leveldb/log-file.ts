/**
 * Parses LevelDB's log format, which both the write-ahead log and the manifest use. A record is split
 * into fragments, none of which crosses the boundary of a 32 KiB block.
 *
 * ```
 * fragment = checksum of the body (4 bytes), length of the data (2 bytes), body
 * body     = type (1 byte), data
 * ```
 * @module
 */
import { checksum, corrected } from './crc32c.ts';
import { Cursor, type Entry } from './cursor.ts';

const BLOCK_BYTES = 32_768;
const BODY_AT = 6;
const [FULL, FIRST, LAST] = [1, 2, 4];
/** The smallest unit that a disk writes atomically. */
const SECTOR_BYTES = 512;

const nextMultiple = (at: number, unit: number): number => at - (at % unit) + unit;

/** The end of a block is padded if no header fits into it. */
const skipPadding = (at: number): number =>
  nextMultiple(at, BLOCK_BYTES) - at <= BODY_AT ? nextMultiple(at, BLOCK_BYTES) : at;

const hasHeader = (file: Buffer, at: number): boolean => at + BODY_AT < file.length;

/** @param flip the bits to invert in the length field. */
const endOf = (file: Buffer, at: number, flip = 0): number =>
  at + BODY_AT + 1 + (file.readUInt16LE(at + 4) ^ flip);

function uncheckedBody(file: Buffer, at: number, flip = 0): Buffer | undefined {
  const end = endOf(file, at, flip);
  const fits = end <= Math.min(file.length, nextMultiple(at, BLOCK_BYTES));
  return fits ? file.subarray(at + BODY_AT, end) : undefined;
}

function validBody(file: Buffer, at: number, flip = 0): Buffer | undefined {
  const type = file.readUInt8(at + BODY_AT);
  const body = type >= FULL && type <= LAST ? uncheckedBody(file, at, flip) : undefined;
  return body && checksum(body) === file.readUInt32LE(at) ? body : undefined;
}

/** Returns the original body of a fragment that has one flipped bit. */
function correctedBody(file: Buffer, at: number): Buffer | undefined {
  const stated = uncheckedBody(file, at);
  let body = stated && corrected(stated, file.readUInt32LE(at));
  for (let bit = 0; bit < 16; bit++) body ??= validBody(file, at, 1 << bit);
  return body;
}

/** Returns the offset of the first valid fragment at or after `from`, or the length of the file. */
function nextValid(file: Buffer, from: number): number {
  for (let at = from; hasHeader(file, at); at++) if (validBody(file, at)) return at;
  return file.length;
}

/** Whether an interrupted write explains the invalid fragment at this offset. */
function isTorn(file: Buffer, at: number): boolean {
  const end = endOf(file, at);
  // After a power loss, any unsynced sector can read as zeros, even if later ones were written.
  for (let from = at; from < Math.min(end, file.length); from = nextMultiple(from, SECTOR_BYTES)) {
    if (!file.subarray(from, nextMultiple(from, SECTOR_BYTES)).some(Boolean)) return true;
  }
  if (correctedBody(file, at)) return false;
  // Skip the fragment's own data, which may be a stored file that looks like a log.
  return nextValid(file, end <= nextMultiple(at, BLOCK_BYTES) ? end : at) === file.length;
}

export interface Log {
  readonly records: readonly Buffer[];
  /** The offset after the last of the records. */
  readonly validBytes: number;
  /** Whether the records are followed by something that no crash could have left. */
  readonly isDamaged: boolean;
}

/** @param mode `verify` stops at an invalid fragment. `salvage` corrects or skips it. */
export function readLog(file: Buffer, mode: 'verify' | 'salvage'): Log {
  const records: Buffer[] = [];
  let validBytes = 0;
  let parts: Buffer[] | undefined;
  for (let at = 0; hasHeader(file, at);) {
    let body = validBody(file, at);
    if (!body && mode === 'verify') return { records, validBytes, isDamaged: !isTorn(file, at) };
    body ??= correctedBody(file, at);
    if (body === undefined) {
      parts = undefined;
      // Only a block is certain to begin with a fragment. A search could match a stored file.
      const next = skipPadding(endOf(file, at));
      at = hasHeader(file, next) && validBody(file, next) ? next : nextMultiple(at, BLOCK_BYTES);
      continue;
    }
    const [type] = body;
    const end = at + BODY_AT + body.length;
    if (type === FULL || type === FIRST) parts = [];
    parts?.push(body.subarray(1));
    if (parts && (type === FULL || type === LAST)) {
      records.push(type === FULL ? body.subarray(1) : Buffer.concat(parts));
      validBytes = end;
      parts = undefined;
    }
    at = skipPadding(end);
  }
  return { records, validBytes, isDamaged: false };
}

/** Decodes a record of the write-ahead log. */
export function* batchEntries(record: Buffer): Generator<Entry> {
  const cursor = new Cursor(record);
  for (let sequence = cursor.bytes(12).readUIntLE(0, 6); !cursor.isDone; sequence++) {
    const isPut = cursor.uint(1) === 1;
    yield { key: cursor.bytes().toString(), sequence, value: isPut ? cursor.bytes() : undefined };
  }
}
