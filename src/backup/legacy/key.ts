/**
 * Derives a backup's encryption key from its passphrase with Argon2id. Every backup has a fresh
 * salt, so no two files share a key. The errors that both format versions use are here too.
 * @module
 */

import type { KeyObject } from 'node:crypto';
import { z } from 'zod';
import { field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { deriveKek, KDF, type KdfParameters } from '../../mpc/keys/kdf.ts';
import { takeKey } from '../../mpc/keys/sharefile.ts';

export const MAGIC = 'bzzz backup';

/** The KDF parameters, which are stored in the file unencrypted. */
export const kdfSchema = z.strictObject({
  name: z.literal('argon2id'),
  salt: field.bytes(16),
  // The upper bounds stop a tampered file from keeping the reader busy for hours.
  memoryKiB: z.int().min(KDF.memoryKiB).max(1_048_576),
  passes: z.int().min(KDF.passes).max(16),
});

/**
 * Derives the key of a backup.
 * @throws KEYSTORE_LOCKED if the parameters are too weak.
 */
export const deriveBackupKey = async (
  passphrase: Uint8Array,
  kdf: KdfParameters,
): Promise<KeyObject> => takeKey(await deriveKek(passphrase, kdf));

export const notABackup = (cause?: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'the file is not a valid bzzz backup', {
    cause,
    why: 'the file has an unknown header, or is truncated',
    hint: 'specify a host backup; for a snapshot, see `bzzz snapshot --help`',
  });

/** A wrong passphrase is indistinguishable from a tampered file, so both get this error. */
export const wrongPassphrase = (): BzzzError =>
  new BzzzError('WRONG_PASSPHRASE', 'cannot decrypt the backup', {
    why: 'the passphrase is wrong, or the file was modified',
    hint: 'check that --passphrase-file points to the passphrase for this backup',
  });
