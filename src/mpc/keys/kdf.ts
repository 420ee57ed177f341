/**
 * Derives the key-encryption key (KEK), which protects the shares on disk, from a passphrase. Uses
 * argon2id (RFC 9106), which Node runs on its thread pool.
 * @module
 */

import * as crypto from 'node:crypto';
import { BzzzError } from '../../base/errors.ts';
import { RESTORE_COMMANDS } from '../../base/hints.ts';
import { KEY_BYTES } from './sharefile.ts';

/** Key derivation parameters. They are stored with the shares. */
export interface KdfParameters {
  readonly name: 'argon2id' | 'none';
  readonly salt: Uint8Array;
  readonly memoryKiB: number;
  readonly passes: number;
}

/** Hint for errors about unusable stored encryption parameters. */
export const RESTORE_BACKUP_HINT = `restore a backup with ${RESTORE_COMMANDS}`;

/**
 * The second recommended option of RFC 9106 §4 (64 MiB, 3 passes), with one lane for small hosts.
 */
export const KDF = { name: 'argon2id', memoryKiB: 65_536, passes: 3 } as const;

/**
 * Derives a 32-byte key. Takes about half a second.
 * @throws KEYSTORE_LOCKED if the stored parameters are weaker than {@link KDF}, which means that they
 * were tampered with.
 */
export async function deriveKek(passphrase: Uint8Array, kdf: KdfParameters): Promise<Uint8Array> {
  const weak = kdf.memoryKiB < KDF.memoryKiB || kdf.passes < KDF.passes || kdf.salt.length < 16;
  if (kdf.name !== 'argon2id' || weak) {
    throw new BzzzError('KEYSTORE_LOCKED', 'the keystore encryption parameters were modified', {
      why: 'the stored parameters are weaker than any that bzzz uses',
      hint: `${RESTORE_BACKUP_HINT}, and check who has write access to the data directory`,
    });
  }
  return new Promise((resolve, reject) => {
    crypto.argon2(
      'argon2id',
      {
        message: passphrase,
        nonce: kdf.salt,
        parallelism: 1,
        tagLength: KEY_BYTES,
        memory: kdf.memoryKiB,
        passes: kdf.passes,
      },
      (error, key) => {
        if (error === null) resolve(new Uint8Array(key.buffer, key.byteOffset, key.length));
        else reject(new BzzzError('INTERNAL', 'Argon2id key derivation failed', { cause: error }));
      },
    );
  });
}
