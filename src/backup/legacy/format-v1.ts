/**
 * Backup file format version 1: a single encrypted value of up to 64 MiB.
 *
 * ```
 * file = DAG-CBOR {v: 1, magic, kdf, body}
 * kdf  = Argon2id parameters (RFC 9106), as for the key store
 * body = AES-256-GCM of the DAG-CBOR contents, with v, magic and kdf as associated data
 * ```
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KdfParameters } from '../../mpc/keys/kdf.ts';
import { decrypt, wipe } from '../../mpc/keys/sharefile.ts';
import {
  type DecryptedBackup,
  decodePart,
  headFields,
  rowSchema,
  shareSchema,
  tableName,
} from '../contents.ts';
import { deriveBackupKey, kdfSchema, MAGIC, notABackup, wrongPassphrase } from './key.ts';

const VERSION = 1;
const BODY_BYTES = 64 * 1_048_576;
/** The maximum file size: the body plus some overhead. */
export const MAX_V1_FILE_BYTES = BODY_BYTES + 1_024;

const MAX_TABLES = 16;
const MAX_SHARES = 2 * LIMITS.keys;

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
  body: field.bytesUpTo(BODY_BYTES),
});

const associatedData = ({ name, salt, memoryKiB, passes }: KdfParameters): Uint8Array =>
  encode([MAGIC, VERSION, name, salt, memoryKiB, passes]);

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
      return toDecryptedBackup(decodePart(contentsSchema, plain, BODY_BYTES));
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
