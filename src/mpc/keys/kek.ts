/**
 * Creates and verifies the key-encryption key (KEK) that protects all of a host's shares. The KEK
 * comes from a passphrase or a key file. The keystore's header row holds the derivation parameters
 * and a key check value: a known plaintext, encrypted under the KEK, that reveals a wrong
 * passphrase or key file.
 * @module
 */
import { type KeyObject, timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { deriveKek, KDF, type KdfParameters, RESTORE_BACKUP_HINT } from './kdf.ts';
import type { DerivedKek, KeySource } from './keyfile.ts';
import { decrypt, encrypt, takeKey, wipe } from './sharefile.ts';

/** Database key of the header row, in the same namespace as the shares. */
export const KEK_HEADER_ROW = 'meta';

/** The host that owns the shares. Both values are authenticated as associated data. */
export interface Owner {
  readonly clusterId: ClusterId;
  readonly self: PeerId;
}

/** Plaintext of the key check value. */
const CHECK_PLAINTEXT = utf8Bytes('bzzz key check');
const NO_KDF = { name: 'none', salt: new Uint8Array(0), memoryKiB: 0, passes: 0 } as const;

export const kdfSchema = z.strictObject({
  name: z.enum(['argon2id', 'none']),
  salt: field.bytesUpTo(64),
  memoryKiB: z.int().min(0).max(1_048_576),
  passes: z.int().min(0).max(64),
});

const rowSchema = z.strictObject({
  v: z.literal(1),
  kind: z.enum(['passphrase', 'file']),
  kdf: kdfSchema,
  check: field.bytesUpTo(256),
});

/**
 * Creates a new KEK, and the key file if it is missing.
 * @returns the KEK and the header row to store.
 * @throws KEYSTORE_LOCKED, LOOSE_PERMISSIONS, DISK_FAILED.
 */
export async function createKek(
  source: KeySource,
  owner: Owner,
  random: Random,
): Promise<{ readonly kek: KeyObject; readonly row: Uint8Array }> {
  const { kek, kdf } = await kekForWriting(source, random);
  const check = encrypt(kek, CHECK_PLAINTEXT, associatedData(owner), random);
  return { kek, row: encode({ v: 1, kind: source.kind, kdf, check }) };
}

/** Returns the source's first cached key, or derives one with a new salt. */
export async function kekForWriting(source: KeySource, random: Random): Promise<DerivedKek> {
  const [cached] = source.derived ?? [];
  if (cached !== undefined) return cached;
  const kdf = source.kind === 'passphrase' ? { ...KDF, salt: random.bytes(16) } : NO_KDF;
  const kek = await findKek(source, kdf, () => true, true);
  if (kek === undefined) throw wrongKey(source);
  return { kek, kdf };
}

/**
 * Derives the KEK for a stored header row, and verifies it.
 * @throws WRONG_PASSPHRASE; KEYSTORE_LOCKED for the wrong kind of source, a wrong key file or a
 * modified row; LOOSE_PERMISSIONS.
 */
export async function unlockKek(
  row: Uint8Array,
  source: KeySource,
  owner: Owner,
): Promise<KeyObject> {
  const { kind, kdf, check } = decodeRow(row);
  if (kind !== source.kind) throw wrongSourceKind(kind, source);
  const kek = await findKek(source, kdf, (key) => {
    const opened = decrypt(key, check, associatedData(owner));
    return opened?.length === CHECK_PLAINTEXT.length && timingSafeEqual(opened, CHECK_PLAINTEXT);
  });
  if (kek === undefined) throw wrongKey(source);
  return kek;
}

/**
 * Returns the kind of source that a header row needs.
 * @throws KEYSTORE_LOCKED if it is corrupt.
 */
export const kekSourceKind = (row: Uint8Array): KeySource['kind'] => decodeRow(row).kind;

/**
 * Derives a key from each candidate (a possible encoding of the secret) until `isCorrect` accepts
 * the key. Each derivation from a passphrase takes about half a second.
 * @param create whether to create a missing key file.
 */
export async function findKek(
  source: KeySource,
  kdf: KdfParameters,
  isCorrect: (key: KeyObject) => boolean,
  create = false,
): Promise<KeyObject | undefined> {
  const cached = source.derived?.find(
    (derived) => equalBytes(encode(derived.kdf), encode(kdf)) && isCorrect(derived.kek),
  );
  if (cached !== undefined) return cached.kek;
  const candidates = await source.read(create);
  try {
    for (const candidate of candidates) {
      const key = takeKey(
        source.kind === 'passphrase' ? await deriveKek(candidate, kdf) : candidate,
      );
      if (!isCorrect(key)) continue;
      source.derived?.push({ kek: key, kdf });
      return key;
    }
    return undefined;
  } finally {
    wipe(...candidates);
  }
}

const associatedData = ({ clusterId, self }: Owner): Uint8Array =>
  encode(['bzzz/share/check', 1, clusterId, self]);

function decodeRow(bytes: Uint8Array): z.infer<typeof rowSchema> {
  try {
    return decode('keystore header', rowSchema, bytes, 1_024);
  } catch (cause) {
    throw new BzzzError('KEYSTORE_LOCKED', 'the keystore encryption parameters are corrupt', {
      hint: RESTORE_BACKUP_HINT,
      cause,
    });
  }
}

function wrongSourceKind(stored: KeySource['kind'], source: KeySource): BzzzError {
  return stored === 'passphrase'
    ? new BzzzError(
        'KEYSTORE_LOCKED',
        'the key shares are encrypted with a passphrase, but no passphrase is configured',
        {
          hint: 'set BZZZ_KEY_PASSPHRASE_FILE',
        },
      )
    : new BzzzError(
        'KEYSTORE_LOCKED',
        `the key shares are encrypted with a key file, not with the passphrase in ${source.path}`,
        {
          hint: `run \`bzzz key passphrase --file ${shellQuote(source.path)}\` to re-encrypt the shares with that passphrase`,
        },
      );
}

function wrongKey(source: KeySource): BzzzError {
  return source.kind === 'passphrase'
    ? new BzzzError(
        'WRONG_PASSPHRASE',
        `cannot decrypt the key shares with the passphrase in ${source.path}`,
      )
    : new BzzzError(
        'KEYSTORE_LOCKED',
        `cannot decrypt the key shares with the key file ${source.path}`,
        {
          why: 'the file is corrupt, or belongs to another host',
          hint: 'restore the key file that belongs to this data directory, or run `bzzz salvage`, which corrects a single flipped bit',
        },
      );
}
