/**
 * Reads a secret that a command line names.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import { sourceName } from '../../base/pipes-shell.ts';
import { checkPrivate, readSecret, type SecretOptions } from '../../base/secret-file-shell.ts';

/**
 * Reads a file, a pipe, or standard input for `-`. The caller wipes the result.
 * @throws NOT_FOUND; the errors of `readSecret`.
 */
export async function readSecretInput(path: string, options: SecretOptions): Promise<Uint8Array> {
  const bytes = await readSecret(path, options);
  if (bytes !== undefined) return bytes;
  throw new BzzzError('NOT_FOUND', `file ${path} not found`, { hint: 'check the path' });
}

/** Like {@link readSecretInput}, for text. */
export async function readSecretText(path: string, options: SecretOptions): Promise<string> {
  const bytes = await readSecretInput(path, options);
  try {
    return fileText(bytes, `${options.what} ${sourceName(path)}`);
  } finally {
    bytes.fill(0);
  }
}

/** The options for a key share, whose file must be private. */
export const shareFile = (maxBytes: number): SecretOptions => ({
  what: 'share file',
  maxBytes,
  hint: 'specify a different file',
  check: checkPrivate,
});
