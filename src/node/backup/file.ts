/**
 * Encrypts and decrypts backup files in either format version. Version 1 is a single encrypted
 * value, and is preferred if the backup fits because release 0.1.0 can restore it. Version 2 is a
 * stream of any size.
 * @module
 */
import { LIMITS } from '../../base/limits.ts';
import type { Random } from '../../base/ports.ts';
import { wipe } from '../../mpc/keys/sharefile.ts';
import { type Backup, type BackupItem, type OpenedBackup, wipeItem } from './contents.ts';
import { FORM_1_FILE_BYTES, openForm1, sealForm1 } from './form-1.ts';
import { type BackupSource, openForm2, sealForm2 } from './form-2.ts';
import { newLock, noBackup } from './lock.ts';

/** An encrypted backup: a complete file, or a lazy stream. `form` is the format version. */
export type SealedBackup =
  | { readonly form: 1; readonly file: Uint8Array }
  | {
      readonly form: 2;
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
export async function sealBackup(
  { head, items }: Backup,
  passphrase: Uint8Array,
  random: Random,
  { form1Bytes = LIMITS.backupBytes }: { readonly form1Bytes?: number } = {},
): Promise<SealedBackup> {
  const lock = await newLock(passphrase, random);
  const rest = items[Symbol.asyncIterator]();
  const held: BackupItem[] = [];
  const wipeAll = (): void => {
    wipe(head.identity);
    for (const item of held) wipeItem(item);
  };
  try {
    let bytes = 0;
    while (bytes <= form1Bytes) {
      const next = await rest.next();
      if (next.done === true) {
        const file = sealForm1(head, held, lock, random);
        if (file === undefined) break;
        wipeAll();
        return { form: 1, file };
      }
      held.push(next.value);
      bytes += sizeOf(next.value);
    }
  } catch (thrown) {
    wipeAll();
    throw thrown;
  }
  const parts = sealForm2({ head, items: joined(held, rest) }, lock);
  return { form: 2, parts, discard: wipeAll };
}

const sizeOf = (item: BackupItem): number =>
  'share' in item ? item.share.attached.length + 200 : item.row[0].length + item.row[1].length + 8;

async function* joined(
  held: readonly BackupItem[],
  rest: AsyncIterator<BackupItem>,
): AsyncGenerator<BackupItem> {
  try {
    yield* held;
    for (let next = await rest.next(); next.done !== true; next = await rest.next()) {
      yield next.value;
    }
  } finally {
    for (const item of held) wipeItem(item);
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
export async function openBackup(
  source: BackupSource,
  passphrases: readonly Uint8Array[],
): Promise<OpenedBackup> {
  // Version 1 is a DAG-CBOR map, which never starts with a zero byte. Version 2 always does,
  // because it starts with the 16-bit length of a short header.
  const begin = await firstByte(source);
  if (begin === 0) return openForm2(source, passphrases);
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of source()) {
    parts.push(part);
    length += part.length;
    if (length > FORM_1_FILE_BYTES) throw noBackup();
  }
  return openForm1(new Uint8Array(Buffer.concat(parts)), passphrases);
}

async function firstByte(source: BackupSource): Promise<number | undefined> {
  for await (const part of source()) if (part.length > 0) return part[0];
  return undefined;
}
