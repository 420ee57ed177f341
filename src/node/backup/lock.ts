/**
 * Derives the encryption key of a backup from its passphrase, for both forms of the file. Every
 * backup has its own salt, so no two files share a key.
 * @module
 */
import type { KeyObject } from 'node:crypto';
import { z } from 'zod';
import { field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import { deriveKek, KDF, type KdfParameters } from '../../mpc/keys/kdf.ts';
import { takeKey } from '../../mpc/keys/sharefile.ts';

export const MAGIC = 'bzzz backup';

/** Parameters of the key derivation; they stand unencrypted in the file. */
export const kdfSchema = z.strictObject({
  name: z.literal('argon2id'),
  salt: field.bytes(16),
  // Upper limits: an altered file must not keep the reader busy for hours.
  memoryKiB: z.int().min(KDF.memoryKiB).max(1_048_576),
  passes: z.int().min(KDF.passes).max(16),
});

const MIN_PASSPHRASE_BYTES = 8;

export interface Lock {
  readonly kdf: KdfParameters;
  readonly key: KeyObject;
}

/**
 * Derives the key of a new backup, which takes about half a second.
 * @param passphrase overwritten by the caller. @throws BAD_REQUEST for less than 8 bytes.
 */
export async function newLock(passphrase: Uint8Array, random: Random): Promise<Lock> {
  if (passphrase.length < MIN_PASSPHRASE_BYTES) {
    throw new BzzzError('BAD_REQUEST', `a passphrase of ${passphrase.length} bytes`, {
      why: 'whoever has the file may try as many as they like',
      hint: `use ${MIN_PASSPHRASE_BYTES} bytes at least; better five random words`,
    });
  }
  const kdf: KdfParameters = { ...KDF, salt: new Uint8Array(random.bytes(16)) };
  return { kdf, key: await keyOf(passphrase, kdf) };
}

/** Derives the key of an existing backup. @throws KEYSTORE_LOCKED for weakened parameters. */
export const keyOf = async (passphrase: Uint8Array, kdf: KdfParameters): Promise<KeyObject> =>
  takeKey(await deriveKek(passphrase, kdf));

export const noBackup = (cause?: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'this is not a bzzz backup', {
    cause,
    why: 'the file begins otherwise, is cut short, or is of a newer version',
    hint: 'name a file that `bzzz backup` wrote',
  });

/** A wrong passphrase and an altered file look the same, so they have one error. */
export const wrongPassphrase = (): BzzzError =>
  new BzzzError('WRONG_PASSPHRASE', 'the passphrase does not open this backup', {
    why: 'or the file was altered',
    hint: 'see whether --passphrase-file names the passphrase of this backup',
  });
