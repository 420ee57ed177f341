/**
 * Decrypts the host backups of releases 0.1 to 0.7. Format version 1 is a single encrypted value of
 * limited size. Version 2 is a stream of any size.
 * @module
 */

import { equalBytes } from '../../base/bytes.ts';
import type { DecryptedBackup } from '../contents.ts';
import { type FileSource, fileSource } from '../file-io.ts';
import { decryptV1, MAX_V1_FILE_BYTES } from './format-v1.ts';
import { decryptV2 } from './format-v2.ts';
import { notABackup } from './key.ts';

/**
 * Decrypts and verifies a whole backup, so that a restore cannot fail halfway on a corrupt file.
 * @param passphrases alternative encodings of one passphrase. Each attempt takes half a second. The
 * caller must wipe them.
 * @throws BAD_MESSAGE if the file is not a backup or is corrupt;
 * WRONG_PASSPHRASE, which cannot be told apart from tampering with the start of the file.
 */
export async function decryptBackup(
  source: FileSource,
  passphrases: readonly Uint8Array[],
): Promise<DecryptedBackup> {
  // Version 1 is a DAG-CBOR map, which never starts with a zero byte. Version 2 always does,
  // because it starts with the 16-bit length of a short header.
  const prefix = await firstByte(source);
  if (prefix === 0) return decryptV2(source, passphrases);
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of source()) {
    parts.push(new Uint8Array(part));
    length += part.length;
    if (length > MAX_V1_FILE_BYTES) throw notABackup();
  }
  return decryptV1(new Uint8Array(Buffer.concat(parts)), passphrases);
}

async function firstByte(source: FileSource): Promise<number | undefined> {
  for await (const part of source()) if (part.length > 0) return part[0];
  return undefined;
}

/** The CBOR with which each format version starts: a map with the fields `v` and `kdf`. */
const HEADERS = [
  { version: 1, offset: 0, bytes: Buffer.from('\xa4av\x01ckdf', 'latin1') },
  { version: 2, offset: 2, bytes: Buffer.from('\xa3av\x02ckdf', 'latin1') },
] as const;

/** Identifies a regular file by its first bytes. @throws file system errors. */
export async function backupVersion(file: string): Promise<1 | 2 | 'empty' | 'unknown'> {
  for await (const start of fileSource(file)()) {
    const header = HEADERS.find(({ offset, bytes }) =>
      equalBytes(bytes, start.subarray(offset, offset + bytes.length)),
    );
    return header?.version ?? 'unknown';
  }
  return 'empty';
}
