/**
 * Opens backup files for commands that take several of them, so every error names its file.
 * @module
 */

import type { DecryptedBackup } from '../../backup/contents.ts';
import { checkReadable, fileSource } from '../../backup/file-io.ts';
import { backupVersion, decryptBackup } from '../../backup/legacy/file.ts';
import { notABackup } from '../../backup/legacy/key.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { readPassphrase } from '../../mpc/keys/keyfile.ts';
import type { Context } from '../terminal/context.ts';
import { askPassphrase } from '../terminal/passphrase-prompt.ts';

/**
 * Checks what can be checked without a passphrase, and returns the file's format version.
 * @throws NOT_FOUND, DISK_FAILED, BAD_MESSAGE.
 */
export async function checkBackupFile(file: string): Promise<1 | 2> {
  await checkReadable(file);
  const version = await backupVersion(file).catch((cause: unknown) => {
    throw new BzzzError('DISK_FAILED', `cannot read ${file}`, { cause });
  });
  if (typeof version === 'number') return version;
  throw new BzzzError('BAD_MESSAGE', `${file} is not a bzzz backup`, {
    why:
      version === 'empty'
        ? 'the file is empty'
        : 'it does not start with a backup header that this version of bzzz knows',
    hint: 'specify a host backup or a snapshot',
  });
}

/**
 * Returns the passphrase file of each backup, or undefined where the user must be asked.
 * @throws BAD_USAGE unless there is none, one for all backups, or one for each.
 */
export function pairPassphrases(
  files: readonly string[],
  passphraseFiles: readonly string[],
): readonly (string | undefined)[] {
  const { length } = passphraseFiles;
  if (length <= 1) return files.map(() => passphraseFiles[0]);
  if (length === files.length) return passphraseFiles;
  const given = `${length} passphrase files for ${counted(files.length, 'backup')}`;
  throw new BzzzError('BAD_USAGE', `cannot use ${given}`, {
    hint: 'specify --passphrase-file once for all backups, or once for each in the same order',
  });
}

/**
 * Decrypts a backup file. The caller closes the result.
 * @param passphraseFile undefined to ask on the terminal.
 * @throws WRONG_PASSPHRASE; the errors of {@link checkBackupFile} and `readPassphrase`.
 */
export async function openBackupFile(
  context: Context,
  file: string,
  passphraseFile: string | undefined,
): Promise<DecryptedBackup> {
  const version = await checkBackupFile(file);
  const passphrases =
    passphraseFile === undefined
      ? await askPassphrase(context, file)
      : await readPassphrase(passphraseFile);
  try {
    return await decryptBackup(fileSource(file), passphrases);
  } catch (cause) {
    const { code, message, reason, hint } = toBzzzError(cause, 'DISK_FAILED');
    if (code === 'WRONG_PASSPHRASE') {
      const source = passphraseFile === undefined ? '' : ` in ${passphraseFile}`;
      // Version 2 does not record its length, so a cut in its first chunk has the same symptom.
      const damage = version === 1 ? 'modified' : 'truncated or modified';
      throw new BzzzError(code, `cannot decrypt backup ${file}`, {
        why: `the passphrase${source} is wrong, or the backup was ${damage}`,
        hint: 'use the passphrase with which the backup was created; if the backups have different passphrases, specify --passphrase-file once for each, in the same order',
      });
    }
    if (message === notABackup().message) {
      throw new BzzzError(code, `backup ${file} is truncated or damaged`, {
        why: 'it starts with a backup header, but the rest is incomplete or malformed',
        hint: 'use another copy of the backup',
      });
    }
    throw new BzzzError(code, `cannot read ${file}: ${message}`, { why: reason, hint, cause });
  } finally {
    for (const variant of passphrases) variant.fill(0);
  }
}
