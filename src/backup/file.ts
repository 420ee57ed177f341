/**
 * Decrypts backup files in either format version. Version 1 is a single encrypted value of limited
 * size. Version 2 is a stream of any size.
 * @module
 */
import type { DecryptedBackup } from './contents.ts';
import { decryptV1, MAX_V1_FILE_BYTES } from './format-v1.ts';
import { type BackupSource, decryptV2 } from './format-v2.ts';
import { notABackup } from './key.ts';

/**
 * Decrypts and verifies a whole backup, so that a restore cannot fail halfway on a corrupt file.
 * @param passphrases alternative encodings of one passphrase. Each attempt takes half a second. The
 * caller must wipe them.
 * @throws BAD_MESSAGE if the file is not a backup or is corrupt;
 * WRONG_PASSPHRASE, which cannot be told apart from tampering with the start of the file.
 */
export async function decryptBackup(
  source: BackupSource,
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

async function firstByte(source: BackupSource): Promise<number | undefined> {
  for await (const part of source()) if (part.length > 0) return part[0];
  return undefined;
}
