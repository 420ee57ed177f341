/**
 * Encrypts and decrypts backup files in either format version. Version 1 is a single encrypted
 * value of limited size. It is used whenever the backup fits, because release 0.1.0 can restore
 * only that version. Version 2 is a stream of any size.
 * @module
 */
import { LIMITS } from '../base/limits.ts';
import type { Random } from '../base/ports.ts';
import { wipe } from '../mpc/keys/sharefile.ts';
import { type Backup, type BackupItem, type DecryptedBackup, wipeItem } from './contents.ts';
import { decryptV1, encryptV1, MAX_V1_FILE_BYTES } from './format-v1.ts';
import { type BackupSource, decryptV2, encryptV2 } from './format-v2.ts';
import { newBackupKey, notABackup } from './key.ts';

/** An encrypted backup: a complete file, or a lazy stream. `version` is the format version. */
export type EncryptedBackup =
  | { readonly version: 1; readonly file: Uint8Array }
  | {
      readonly version: 2;
      readonly parts: AsyncIterable<Uint8Array>;
      /** Wipes the secrets. Call it if `parts` will not be read. */
      readonly discard: () => void;
    };

/**
 * Encrypts a backup under a passphrase. Key derivation takes about half a second.
 * @param passphrase the caller must wipe it.
 * @param options.maxV1Bytes the largest content to write in format version 1; 64 MiB by default.
 * @throws BAD_REQUEST if the passphrase is shorter than 8 bytes.
 */
export async function encryptBackup(
  { head, items }: Backup,
  passphrase: Uint8Array,
  random: Random,
  { maxV1Bytes = LIMITS.backupBytes }: { readonly maxV1Bytes?: number } = {},
): Promise<EncryptedBackup> {
  const backupKey = await newBackupKey(passphrase, random);
  const rest = items[Symbol.asyncIterator]();
  const buffered: BackupItem[] = [];
  const wipeAll = (): void => {
    wipe(head.identity);
    for (const item of buffered) wipeItem(item);
  };
  try {
    let bytes = 0;
    while (bytes <= maxV1Bytes) {
      const next = await rest.next();
      if (next.done === true) {
        const file = encryptV1(head, buffered, backupKey, random);
        if (file === undefined) break;
        wipeAll();
        return { version: 1, file };
      }
      buffered.push(next.value);
      bytes += sizeOf(next.value);
    }
  } catch (thrown) {
    wipeAll();
    throw thrown;
  }
  const parts = encryptV2({ head, items: concatenated(buffered, rest) }, backupKey);
  return { version: 2, parts, discard: wipeAll };
}

const sizeOf = (item: BackupItem): number =>
  'share' in item ? item.share.attached.length + 200 : item.row[0].length + item.row[1].length + 8;

async function* concatenated(
  buffered: readonly BackupItem[],
  rest: AsyncIterator<BackupItem>,
): AsyncGenerator<BackupItem> {
  try {
    yield* buffered;
    for (let next = await rest.next(); next.done !== true; next = await rest.next()) {
      yield next.value;
    }
  } finally {
    for (const item of buffered) wipeItem(item);
    await rest.return?.();
  }
}

/**
 * Decrypts and verifies a whole backup, so that a restore cannot fail halfway on a corrupt file.
 * @param passphrases alternative encodings of one passphrase. Each attempt takes half a second. The
 * caller must wipe them.
 * @throws BAD_MESSAGE if the file is not a backup, is from a newer release or is corrupt;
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
