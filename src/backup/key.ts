/**
 * Derives a backup's encryption key from its passphrase with Argon2id. Every backup has a fresh
 * salt, so no two files share a key. The errors that both format versions use are here too.
 * @module
 */

import type { KeyObject } from 'node:crypto';
import { z } from 'zod';
import { field } from '../base/codec.ts';
import { counted } from '../base/counted.ts';
import { BzzzError } from '../base/errors.ts';
import type { Random } from '../base/ports.ts';
import { deriveKek, KDF, type KdfParameters } from '../mpc/keys/kdf.ts';
import { normalizedPassphrase } from '../mpc/keys/passphrase.ts';
import { takeKey, wipe } from '../mpc/keys/sharefile.ts';

export const MAGIC = 'bzzz backup';

/** The KDF parameters, which are stored in the file unencrypted. */
export const kdfSchema = z.strictObject({
  name: z.literal('argon2id'),
  salt: field.bytes(16),
  // The upper bounds stop a tampered file from keeping the reader busy for hours.
  memoryKiB: z.int().min(KDF.memoryKiB).max(1_048_576),
  passes: z.int().min(KDF.passes).max(16),
});

const MIN_PASSPHRASE_BYTES = 8;

export interface BackupKey {
  readonly kdf: KdfParameters;
  readonly key: KeyObject;
}

/**
 * Derives the key for a new backup from the normalized passphrase, which takes about half a second.
 * @param passphrase the caller must wipe it.
 * @throws BAD_REQUEST if the passphrase is shorter than 8 bytes.
 */
export async function newBackupKey(passphrase: Uint8Array, random: Random): Promise<BackupKey> {
  if (passphrase.length < MIN_PASSPHRASE_BYTES) {
    throw new BzzzError(
      'BAD_REQUEST',
      `the passphrase is too short (${counted(passphrase.length, 'byte')})`,
      {
        why: 'anyone with the backup file can try to guess the passphrase offline',
        hint: `use at least ${MIN_PASSPHRASE_BYTES} bytes, preferably five random words`,
      },
    );
  }
  const kdf: KdfParameters = { ...KDF, salt: new Uint8Array(random.bytes(16)) };
  const normalized = normalizedPassphrase(passphrase);
  try {
    // Earlier releases counted invisible characters, so a passphrase may need them to be long enough.
    const chosen = normalized.length < MIN_PASSPHRASE_BYTES ? passphrase : normalized;
    return { kdf, key: await deriveBackupKey(chosen, kdf) };
  } finally {
    wipe(normalized);
  }
}

/**
 * Derives the key of an existing backup.
 * @throws KEYSTORE_LOCKED if the parameters are too weak.
 */
export const deriveBackupKey = async (
  passphrase: Uint8Array,
  kdf: KdfParameters,
): Promise<KeyObject> => takeKey(await deriveKek(passphrase, kdf));

export const notABackup = (cause?: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'the file is not a valid bzzz backup', {
    cause,
    why: 'the file has an unknown header, is truncated, or was created by a newer version of bzzz',
    hint: 'specify a file created by `bzzz backup`; for a snapshot, see `bzzz snapshot --help`',
  });

/** A wrong passphrase is indistinguishable from a tampered file, so both get this error. */
export const wrongPassphrase = (): BzzzError =>
  new BzzzError('WRONG_PASSPHRASE', 'cannot decrypt the backup', {
    why: 'the passphrase is wrong, or the file was modified',
    hint: 'check that --passphrase-file points to the passphrase for this backup',
  });
