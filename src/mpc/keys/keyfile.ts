/**
 * Reads the secret behind the key-encryption key (KEK), which protects the shares on disk. The
 * secret is in the operator's passphrase file or in a random key file that the node creates. This
 * is the only file in `mpc` that accesses the file system.
 *
 * Files that other users can read are rejected. A missing key file is created only if no share has
 * been encrypted under it yet.
 * @module
 */

import type { KeyObject } from 'node:crypto';
import { constants, type Stats } from 'node:fs';
import { open, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError } from '../../base/errors.ts';
import { RESTORE_COMMANDS } from '../../base/hints.ts';
import type { Random } from '../../base/ports.ts';
import { readSecret } from '../../base/secret-file-shell.ts';
import { passphraseCandidates } from '../legacy/passphrases.ts';
import { passphraseOf } from '../passphrase.ts';
import type { KdfParameters } from './kdf.ts';
import { KEY_BYTES, wipe } from './sharefile.ts';

/** Maximum size of a passphrase file. */
const MAX_PASSPHRASE_BYTES = 4_096;

export interface DerivedKek {
  readonly kek: KeyObject;
  readonly kdf: KdfParameters;
}

/** The file that the KEK is derived from. */
export interface KeySource {
  readonly kind: 'passphrase' | 'file';
  /** Used in error messages. */
  readonly path: string;
  /** If present, it caches the keys that were derived from this passphrase and proved correct. */
  readonly derived?: DerivedKek[];
  /**
   * Reads the secret. The caller wipes the result.
   * @param create whether the secret is for new data. It creates a missing key file, so pass true
   * only if nothing is encrypted yet.
   * @returns one secret for new data, and otherwise all under which existing data may be encrypted.
   * @throws KEYSTORE_LOCKED if the file is missing or unusable; LOOSE_PERMISSIONS; DISK_FAILED.
   */
  read(create: boolean): Promise<readonly Uint8Array[]>;
}

const readingsOf = (file: Uint8Array, isNew: boolean): readonly Uint8Array[] =>
  isNew ? [passphraseOf(file)] : passphraseCandidates(file);

/**
 * Reads a passphrase file or pipe of at most 4,096 bytes.
 * @param isNew whether the passphrase is for new data.
 * @returns one passphrase for new data, and otherwise all under which data may be encrypted. The
 * caller wipes them.
 * @throws KEYSTORE_LOCKED if the file is missing, empty or unusable; LOOSE_PERMISSIONS.
 */
export async function readPassphrase(path: string, isNew = false): Promise<readonly Uint8Array[]> {
  const bytes = await readPassphraseBytes(path, isNew);
  const candidates = readingsOf(bytes, isNew);
  wipe(bytes);
  return candidates;
}

/** Like {@link readPassphrase}, but returns the content of the file, which the caller wipes. */
export async function readPassphraseBytes(path: string, isNew = false): Promise<Uint8Array> {
  const bytes = await readPrivate(path, 'passphrase file', MAX_PASSPHRASE_BYTES);
  if (bytes === undefined) {
    throw new BzzzError('KEYSTORE_LOCKED', `passphrase file ${path} not found`, {
      why: 'the passphrase is required for decryption',
      hint: 'check the path',
    });
  }
  const candidates = readingsOf(bytes, isNew);
  wipe(...candidates);
  if (candidates.some(({ length }) => length > 0)) return bytes;
  throw new BzzzError('KEYSTORE_LOCKED', `passphrase file ${path} is empty`, {
    why: 'the file must contain the passphrase and nothing else',
    hint: 'check that the path points to the passphrase file',
  });
}

/** A KEK source backed by a passphrase file. */
export const passphraseFile = (path: string): KeySource => ({
  kind: 'passphrase',
  path,
  read: (create) => readPassphrase(path, create),
});

/** A KEK source backed by a key file: 32 random bytes with mode 0600, created at first startup. */
export function keyFile(path: string, random: Random): KeySource {
  return {
    kind: 'file',
    path,
    async read(create) {
      const found = await readPrivate(path, 'key file', KEY_BYTES);
      if (found?.length === KEY_BYTES) return [found];
      // An empty file holds no key, so it is treated like a missing one.
      const isEmpty = found?.length === 0;
      if (found !== undefined && !isEmpty) {
        throw new BzzzError('KEYSTORE_LOCKED', `${path} is not a valid key file`, {
          why: `expected ${KEY_BYTES} bytes, found ${found.length}`,
          hint: `restore the key file that belongs to this data directory, or run ${RESTORE_COMMANDS}`,
        });
      }
      if (!create) {
        throw new BzzzError('KEYSTORE_LOCKED', `${path} is ${isEmpty ? 'empty' : 'missing'}`, {
          why: "this host's key shares are encrypted with that file",
          hint: `restore the file, or restore a backup with ${RESTORE_COMMANDS}`,
        });
      }
      const key = random.bytes(KEY_BYTES);
      await writeAtomically(path, key);
      return [key];
    },
  };
}

/**
 * Reads a file that only its owner may access.
 * @returns undefined if it does not exist.
 */
function readPrivate(
  path: string,
  what: string,
  maxBytes: number,
): Promise<Uint8Array | undefined> {
  const code = 'KEYSTORE_LOCKED';
  return readSecret(path, {
    what,
    maxBytes,
    hint: 'check that the path points to the correct file',
    codes: { directory: code, large: code, unreadable: code },
    check: checkMode,
    isReread: true,
  });
}

function checkMode(path: string, stat: Stats): void {
  if ((stat.mode & 0o077) === 0 || isCredential(stat)) return;
  const mode = (stat.mode & 0o777).toString(8).padStart(4, '0');
  throw new BzzzError('LOOSE_PERMISSIONS', `${path} is accessible by other users`, {
    why: `the file mode is ${mode}`,
    hint: 'set the file mode to 600, or use a separate file if other programs need this one',
  });
}

/**
 * Whether root granted this user access through an ACL, as systemd does for `LoadCredential=`. The
 * ACL's permissions then appear in the mode as group permissions, although the file's group is
 * `root`.
 */
const isCredential = ({ mode, uid, gid }: Stats): boolean =>
  (mode & 0o077) === 0o040 && uid === 0 && gid === 0 && process.getuid?.() !== 0;

/** Writes a file atomically and durably. After a crash it is either complete or absent. */
async function writeAtomically(path: string, bytes: Uint8Array): Promise<void> {
  const temporary = `${path}.tmp`;
  try {
    {
      await using file = await open(temporary, 'w', 0o600);
      await file.chmod(0o600);
      await file.writeFile(bytes);
      await file.sync();
    }
    await rename(temporary, path);
    await using directory = await open(dirname(path), constants.O_RDONLY);
    await directory.sync();
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', `cannot write ${path}`, { cause });
  }
}
