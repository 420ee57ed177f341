/**
 * Creates and checks the key-encryption key (KEK) under which all shares of a node are encrypted.
 * It comes from a passphrase or a key file. A row beside the shares holds the parameters and an
 * encrypted test value, which shows whether a passphrase or key file is the right one.
 * @module
 */
import { type KeyObject, timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { deriveKek, KDF, type KdfParameters, PUT_BACKUP_BACK } from './kdf.ts';
import type { KeySource } from './keyfile.ts';
import { open, seal, takeKey, wipe } from './sharefile.ts';

/** Key of that row, which stands among the shares. */
export const LOCK_ROW = 'meta';

/** The node that the shares belong to. The encryption is bound to both values. */
export interface Owner {
  readonly clusterId: ClusterId;
  readonly self: PeerId;
}

/** The test value. */
const CHECK = utf8Bytes('bzzz key check');
const NO_KDF = { name: 'none', salt: new Uint8Array(0), memoryKiB: 0, passes: 0 } as const;

const rowSchema = z.strictObject({
  v: z.literal(1),
  kind: z.enum(['passphrase', 'file']),
  kdf: z.strictObject({
    name: z.enum(['argon2id', 'none']),
    salt: field.bytesUpTo(64),
    memoryKiB: z.int().min(0).max(1_048_576),
    passes: z.int().min(0).max(64),
  }),
  check: field.bytesUpTo(256),
});

/**
 * Creates a new KEK. A missing key file is created too.
 * @returns the KEK, and the row to store.
 * @throws KEYSTORE_LOCKED, LOOSE_PERMISSIONS, UNSUPPORTED_RUNTIME, DISK_FAILED.
 */
export async function makeLock(
  source: KeySource,
  owner: Owner,
  random: Random,
): Promise<{ readonly kek: KeyObject; readonly row: Uint8Array }> {
  const kdf = source.kind === 'passphrase' ? { ...KDF, salt: random.bytes(16) } : NO_KDF;
  const kek = await kekOf(source, kdf, await source.read(true), () => true);
  if (kek === undefined) throw wrongKey(source);
  const check = seal(kek, CHECK, bound(owner), random);
  return { kek, row: encode({ v: 1, kind: source.kind, kdf, check }) };
}

/**
 * Derives the KEK that belongs to a stored row.
 * @throws WRONG_PASSPHRASE; KEYSTORE_LOCKED: a passphrase in place of a key file or the reverse, a
 * wrong key file, or an altered row; LOOSE_PERMISSIONS, UNSUPPORTED_RUNTIME.
 */
export async function openLock(
  row: Uint8Array,
  source: KeySource,
  owner: Owner,
): Promise<KeyObject> {
  const { kind, kdf, check } = decodeRow(row);
  if (kind !== source.kind) throw otherSource(kind, source);
  const kek = await kekOf(source, kdf, await source.read(false), (key) => {
    const opened = open(key, check, bound(owner));
    return opened?.length === CHECK.length && timingSafeEqual(opened, CHECK);
  });
  if (kek === undefined) throw wrongKey(source);
  return kek;
}

/** Whether the KEK of a row comes from a passphrase or a file. @throws KEYSTORE_LOCKED: altered. */
export const lockKind = (row: Uint8Array): KeySource['kind'] => decodeRow(row).kind;

/** The key from the first form that fits. Wipes all forms. Takes half a second for each tried. */
async function kekOf(
  source: KeySource,
  kdf: KdfParameters,
  forms: readonly Uint8Array[],
  fits: (key: KeyObject) => boolean,
): Promise<KeyObject | undefined> {
  try {
    for (const form of forms) {
      const key = takeKey(source.kind === 'passphrase' ? await deriveKek(form, kdf) : form);
      if (fits(key)) return key;
    }
    return undefined;
  } finally {
    wipe(...forms);
  }
}

const bound = ({ clusterId, self }: Owner): Uint8Array =>
  encode(['bzzz/share/check', 1, clusterId, self]);

function decodeRow(bytes: Uint8Array): z.infer<typeof rowSchema> {
  try {
    return decode('keystore header', rowSchema, bytes, 1_024);
  } catch (cause) {
    throw new BzzzError('KEYSTORE_LOCKED', 'the settings of the encryption are damaged', {
      hint: PUT_BACKUP_BACK,
      cause,
    });
  }
}

function otherSource(stored: KeySource['kind'], source: KeySource): BzzzError {
  return stored === 'passphrase'
    ? new BzzzError('KEYSTORE_LOCKED', 'the shares are encrypted under a passphrase, none is set', {
        hint: 'set BZZZ_KEY_PASSPHRASE_FILE',
      })
    : new BzzzError(
        'KEYSTORE_LOCKED',
        `the shares are encrypted under a key file, not under ${source.path}`,
        {
          hint: `\`bzzz key passphrase --file ${shellQuote(source.path)}\` encrypts them under it`,
        },
      );
}

function wrongKey(source: KeySource): BzzzError {
  return source.kind === 'passphrase'
    ? new BzzzError('WRONG_PASSPHRASE', `the passphrase in ${source.path} does not open the shares`)
    : new BzzzError('KEYSTORE_LOCKED', `${source.path} is not the key file of these shares`, {
        hint: 'restore the key file that belongs to this data directory',
      });
}
