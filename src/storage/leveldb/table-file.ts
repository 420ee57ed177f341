/**
 * Parses LevelDB's table files.
 *
 * ```
 * table = data blocks, filter block, metaindex block, index block, footer (48 bytes)
 * block = contents, compression (1 byte), checksum (4 bytes)
 * ```
 *
 * The footer locates the two indexes, and they locate the other blocks.
 * @module
 */
import { checksum, checksummedLength, corrected } from './crc32c.ts';
import { Cursor, type Entry, unlessMalformed } from './cursor.ts';

const FOOTER_BYTES = 48;
const MAGIC = 0xdb4775248b80fb57n;
/** Each key ends with its type (1 byte) and its sequence number. */
export const KEY_SUFFIX_BYTES = 8;

interface Block {
  /** The contents and the compression. */
  readonly body: Buffer;
  readonly stored: number;
}

const isValid = ({ body, stored }: Block): boolean => checksum(body) === stored;

function blockAt(file: Buffer, handle: Cursor): Block {
  const start = handle.varint();
  const end = start + handle.varint() + 1;
  return { body: file.subarray(start, end), stored: file.readUInt32LE(end) };
}

function indexesOf(file: Buffer): readonly [meta: Block, data: Block] {
  const footer = new Cursor(file.subarray(-FOOTER_BYTES));
  return [blockAt(file, footer), blockAt(file, footer)];
}

const blocksIn = (file: Buffer, index: Buffer): Block[] =>
  Array.from(rowsOf(index), ({ value }) => blockAt(file, new Cursor(value)));

/** Decodes Snappy's raw format, a sequence of literals and back references. */
function decompress(bytes: Buffer): Buffer {
  const input = new Cursor(bytes);
  const out = Buffer.alloc(input.varint());
  for (let at = 0; !input.isDone;) {
    const tag = input.uint(1);
    const [kind, size] = [tag & 3, tag >>> 2];
    if (kind === 0) {
      at += input.bytes(1 + (size < 60 ? size : input.uint(size - 59))).copy(out, at);
      continue;
    }
    const end = at + (kind === 1 ? 4 + (size & 7) : 1 + size);
    const back = kind === 1 ? 256 * (size >>> 3) + input.uint(1) : input.uint(kind === 2 ? 2 : 4);
    for (; at < end; at++) out[at] = out[at - back] ?? 0;
  }
  return out;
}

/** A row's key is the first `shared` bytes of the previous key, followed by `rest`. */
function* rowsOf(body: Buffer): Generator<{ shared: number; rest: Buffer; value: Buffer }> {
  const contents = body.at(-1) === 0 ? body.subarray(0, -1) : decompress(body.subarray(0, -1));
  const restarts = contents.readUInt32LE(contents.length - 4);
  for (const rows = new Cursor(contents.subarray(0, -4 * (restarts + 1))); !rows.isDone;) {
    const [shared, keyBytes, valueBytes] = [rows.varint(), rows.varint(), rows.varint()];
    yield { shared, rest: rows.bytes(keyBytes), value: rows.bytes(valueBytes) };
  }
}

/** Verifies every byte that LevelDB reads. */
export const isTableIntact = (file: Buffer): boolean =>
  unlessMalformed(
    () =>
      file.readBigUInt64LE(file.length - 8) === MAGIC &&
      indexesOf(file).every((index) => isValid(index) && blocksIn(file, index.body).every(isValid)),
  ) ?? false;

function indexedBlocks(file: Buffer): Buffer[] | undefined {
  const [, index] = indexesOf(file);
  if (!isValid(index)) return undefined;
  return blocksIn(file, index.body).flatMap(({ body, stored }) => corrected(body, stored) ?? []);
}

/** Finds the data blocks of a table that has lost its index, by their checksums. */
function* scannedBlocks(file: Buffer): Generator<Buffer> {
  for (let rest = file; ;) {
    const length = checksummedLength(rest);
    // The filter is the only uncompressed block whose contents do not end with a zero.
    if (length === undefined || (rest[length - 1] === 0 && rest[length - 2] !== 0)) return;
    yield rest.subarray(0, length);
    rest = rest.subarray(length + 4);
  }
}

/** Yields the entries of all blocks that are intact or have one flipped bit. */
export function* tableEntries(file: Buffer): Generator<Entry> {
  for (const body of unlessMalformed(() => indexedBlocks(file)) ?? scannedBlocks(file)) {
    let key = Buffer.alloc(0);
    for (const { shared, rest, value } of unlessMalformed(() => [...rowsOf(body)]) ?? []) {
      key = Buffer.concat([key.subarray(0, shared), rest]);
      const end = key.length - KEY_SUFFIX_BYTES;
      yield {
        key: key.toString('utf8', 0, end),
        sequence: key.readUIntLE(end + 1, 6),
        value: key[end] === 1 ? value : undefined,
      };
    }
  }
}
