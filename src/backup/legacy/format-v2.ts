/**
 * Backup file format version 2: a stream of encrypted chunks, of any size. The reader never
 * holds the whole file in memory.
 *
 * ```
 * file      = header length (2 bytes), header, encrypted chunks
 * header    = DAG-CBOR {v: 2, magic, kdf}, the associated data of every chunk
 * plaintext = DAG-CBOR entries, each prefixed by its length (4 bytes): the head, then the items
 * ```
 *
 * The first entry, called the head, identifies the node and contains its private identity key.
 * Unlike the header, the head is encrypted. Each later entry is an item: a database row or a key
 * share. Lengths are big-endian.
 * @module
 */

import { z } from 'zod';
import { decode } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { wipe } from '../../mpc/keys/sharefile.ts';
import {
  type BackupHead,
  type BackupItem,
  type DecryptedBackup,
  decodePart,
  headSchema,
  ROW_BYTES,
  rowSchema,
  shareSchema,
  tableName,
  unsupportedVersion,
  wipeItem,
} from '../contents.ts';
import type { FileSource } from '../file-io.ts';
import { decryptChunks } from './chunks.ts';
import { deriveBackupKey, kdfSchema, MAGIC, notABackup, wrongPassphrase } from './key.ts';

const VERSION = 2;
/**
 * The maximum size of an entry: the largest row value, plus room for the table name, the row's key
 * and the CBOR encoding. A share is smaller.
 */
const ENTRY_BYTES = ROW_BYTES + 2_048;

const headerSchema = z.strictObject({
  v: z.literal(VERSION),
  magic: z.literal(MAGIC),
  kdf: kdfSchema,
});

const itemSchema = z.union([
  z.strictObject({ table: tableName, row: rowSchema }),
  z.strictObject({ share: shareSchema }),
]);

/**
 * Decrypts the whole file once, so that corruption near the end is found before a restore starts.
 * Tries each passphrase in turn.
 * @throws BAD_MESSAGE, WRONG_PASSPHRASE.
 */
export async function decryptV2(
  source: FileSource,
  passphrases: readonly Uint8Array[],
): Promise<DecryptedBackup> {
  const { header, length } = await readHeader(source);
  const { kdf } = parseHeader(header);
  for (const passphrase of passphrases) {
    const key = await deriveBackupKey(passphrase, kdf);
    const entries = () => entriesIn(decryptChunks(key, header, skipBytes(source(), length)));
    try {
      const { head, shares } = await verified(entries());
      const items = () => itemsIn(entries());
      return { head, shares, items, close: () => wipe(head.identity) };
    } catch (thrown) {
      if (!(thrown instanceof BzzzError) || thrown.code !== 'WRONG_PASSPHRASE') throw thrown;
    }
  }
  throw wrongPassphrase();
}

async function readHeader(source: FileSource): Promise<{ header: Uint8Array; length: number }> {
  let prefix = new Uint8Array(0);
  for await (const part of source()) {
    prefix = new Uint8Array(Buffer.concat([prefix, part]));
    if (prefix.length < 2) continue;
    const length = 2 + new DataView(prefix.buffer).getUint16(0);
    if (prefix.length >= length) return { header: prefix.slice(2, length), length };
  }
  throw notABackup();
}

function parseHeader(header: Uint8Array): z.infer<typeof headerSchema> {
  try {
    return decode('backup', headerSchema, header, header.length);
  } catch (cause) {
    throw notABackup(cause);
  }
}

/** Skips the first `count` bytes of a stream. */
async function* skipBytes(source: AsyncIterable<Uint8Array>, count: number) {
  let left = count;
  for await (const part of source) {
    const some = part.subarray(left);
    left -= part.length - some.length;
    if (some.length > 0) yield some;
  }
}

/**
 * Splits the plaintext into entries.
 * @throws BAD_MESSAGE if it ends in the middle of one.
 */
async function* entriesIn(plain: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let rest = new Uint8Array(0);
  for await (const part of plain) {
    const bytes = new Uint8Array(Buffer.concat([rest, part]));
    wipe(rest);
    const view = new DataView(bytes.buffer);
    let at = 0;
    while (bytes.length - at >= 4) {
      const end = at + 4 + view.getUint32(at);
      if (end - at - 4 > ENTRY_BYTES) throw unsupportedVersion();
      if (end > bytes.length) break;
      yield bytes.subarray(at + 4, end);
      at = end;
    }
    rest = bytes.slice(at);
    wipe(bytes);
  }
  if (rest.length > 0) throw unsupportedVersion();
}

async function verified(
  entries: AsyncGenerator<Uint8Array>,
): Promise<{ head: BackupHead; shares: number }> {
  const first = await entries.next();
  if (first.done === true) throw unsupportedVersion();
  const head = decodePart(headSchema, first.value, ENTRY_BYTES);
  let shares = 0;
  for await (const bytes of entries) {
    const item = decodePart(itemSchema, bytes, ENTRY_BYTES);
    if ('share' in item) shares++;
    wipeItem(item);
  }
  return { head, shares };
}

async function* itemsIn(entries: AsyncGenerator<Uint8Array>): AsyncGenerator<BackupItem> {
  // Skip the first entry, which is the head.
  await entries.next();
  for await (const bytes of entries) {
    const item = decodePart(itemSchema, bytes, ENTRY_BYTES);
    try {
      yield item;
    } finally {
      wipeItem(item);
    }
  }
}
