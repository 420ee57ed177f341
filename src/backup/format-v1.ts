/**
 * Backup file format version 1: a single encrypted value, which every release can restore. It is
 * limited to 64 MiB, because the reader must hold all of it in memory.
 *
 * ```
 * file = DAG-CBOR {v: 1, magic, kdf, body}
 * kdf  = Argon2id parameters (RFC 9106), as for the key store
 * body = AES-256-GCM of the DAG-CBOR contents, with v, magic and kdf as associated data
 * ```
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import type { Random } from '../base/ports.ts';
import type { KdfParameters } from '../mpc/keys/kdf.ts';
import { decrypt, encrypt, wipe } from '../mpc/keys/sharefile.ts';
import { reveal } from '../threshold/secret.ts';
import {
  type BackupHead,
  type BackupItem,
  type BackupShare,
  type DecryptedBackup,
  decodePart,
  headFields,
  rowSchema,
  STOPPED,
  shareSchema,
  tableName,
} from './contents.ts';
import {
  type BackupKey,
  deriveBackupKey,
  kdfSchema,
  MAGIC,
  notABackup,
  wrongPassphrase,
} from './key.ts';

const VERSION = 1;
/** The maximum file size: the body plus some overhead. */
export const MAX_V1_FILE_BYTES = LIMITS.backupBytes + 1_024;

const MAX_TABLES = 16;
const MAX_SHARES = 2 * LIMITS.keys;

type Row = readonly [string, Uint8Array];

const contentsSchema = z.strictObject({
  ...headFields,
  /** Rows of the embedded store, by namespace. */
  tables: z.array(z.strictObject({ name: tableName, rows: z.array(rowSchema) })).max(MAX_TABLES),
  shares: z.array(shareSchema).max(MAX_SHARES),
});

const fileSchema = z.strictObject({
  v: z.literal(VERSION),
  magic: z.literal(MAGIC),
  kdf: kdfSchema,
  body: field.bytesUpTo(LIMITS.backupBytes),
});

const associatedData = ({ name, salt, memoryKiB, passes }: KdfParameters): Uint8Array =>
  encode([MAGIC, VERSION, name, salt, memoryKiB, passes]);

/**
 * Encrypts a backup.
 * @returns the file, or undefined if the contents need format version 2.
 */
export function encryptV1(
  head: BackupHead,
  items: readonly BackupItem[],
  { kdf, key }: BackupKey,
  random: Random,
): Uint8Array | undefined {
  const tables = new Map<string, Row[]>();
  const shares: BackupShare[] = [];
  for (const item of items) {
    if ('share' in item) {
      shares.push(item.share);
      continue;
    }
    const rows = tables.get(item.table) ?? [];
    tables.set(item.table, rows);
    rows.push(item.row);
  }
  if (shares.length > MAX_SHARES || tables.size > MAX_TABLES) return undefined;
  if (tables.has(STOPPED)) return undefined;
  const named = [...tables].map(([name, rows]) => ({ name, rows }));
  const revealed = shares.map((share) => ({ ...share, signingShare: reveal(share.signingShare) }));
  const plain = encode({ ...head, tables: named, shares: revealed });
  try {
    if (plain.length > LIMITS.backupBytes - 64) return undefined;
    return encode({
      v: VERSION,
      magic: MAGIC,
      kdf,
      body: encrypt(key, plain, associatedData(kdf), random),
    });
  } finally {
    wipe(plain);
  }
}

/**
 * Decrypts a file, trying each passphrase in turn.
 * @throws BAD_MESSAGE, WRONG_PASSPHRASE.
 */
export async function decryptV1(
  file: Uint8Array,
  passphrases: readonly Uint8Array[],
): Promise<DecryptedBackup> {
  const { kdf, body } = readFile(file);
  for (const passphrase of passphrases) {
    const plain = decrypt(await deriveBackupKey(passphrase, kdf), body, associatedData(kdf));
    if (plain === undefined) continue;
    try {
      return toDecryptedBackup(decodePart(contentsSchema, plain, LIMITS.backupBytes));
    } finally {
      wipe(plain);
    }
  }
  throw wrongPassphrase();
}

function readFile(file: Uint8Array): z.infer<typeof fileSchema> {
  try {
    return decode('backup', fileSchema, file, MAX_V1_FILE_BYTES);
  } catch (cause) {
    throw notABackup(cause);
  }
}

function toDecryptedBackup({
  tables,
  shares,
  ...head
}: z.infer<typeof contentsSchema>): DecryptedBackup {
  return {
    head,
    shares: shares.length,
    async *items() {
      for (const { name, rows } of tables) for (const row of rows) yield { table: name, row };
      for (const share of shares) yield { share };
    },
    close() {
      wipe(head.identity);
      for (const { signingShare } of shares) signingShare.wipe();
    },
  };
}
