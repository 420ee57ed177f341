/**
 * Reads API tokens from a file or pipe. It writes nothing, so the file can be on a read-only file
 * system.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import { checkPrivate, readSecret } from '../../base/secret-file-shell.ts';
import { containsToken, pastedTokens } from '../../base/token-text.ts';

const NAME_ANOTHER = 'specify a different file with BZZZ_TOKEN_FILE or --token-file';

/**
 * Returns the tokens, one per line. Lines that begin with `#` are comments.
 * @param path `-` for standard input. A pipe is read once, and later calls return the same tokens.
 * @throws BAD_CONFIG if the file is missing; LOOSE_PERMISSIONS, TOO_LARGE, DISK_FAILED.
 */
export async function readTokens(path: string | undefined): Promise<readonly string[]> {
  if (path === undefined) return [];
  // The error may end up in a log, so it must not repeat the token.
  if (containsToken(path)) {
    throw new BzzzError('BAD_CONFIG', 'token file not found', {
      why: 'the value is a token, not the path of a file',
      hint: `put the token in BZZZ_TOKEN, or ${NAME_ANOTHER}`,
    });
  }
  const bytes = await readSecret(path, {
    what: 'token file',
    maxBytes: 65_536,
    hint: NAME_ANOTHER,
    check: checkPrivate,
    isReread: true,
  });
  if (bytes === undefined) {
    throw new BzzzError('BAD_CONFIG', `token file ${path} not found`, {
      why: 'no such file or directory',
      hint: `save the output of \`bzzz token create\` to this file with mode 600, or ${NAME_ANOTHER}`,
    });
  }
  return pastedTokens(fileText(bytes));
}

/** Returns the lines of a token file that are neither empty nor comments. */
export const tokenLines = (text: string): readonly string[] =>
  text
    .split(/[\r\n]/)
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));
