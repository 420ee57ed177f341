/**
 * Reads API tokens from a file, a pipe or `BZZZ_TOKEN`. It writes nothing, so the file can be on a
 * read-only file system.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import { checkPrivate, readSecret } from '../../base/secret-file-shell.ts';
import { containsToken, isLoginText, isToken, tokenWords } from '../../base/token-text.ts';
import { tokenFileFromEnv, tokenTextFromEnv, type Variables } from './token-variables.ts';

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
  return tokenWords(fileText(bytes, `token file ${path}`, 'BAD_CONFIG'));
}

/**
 * Returns the tokens in `BZZZ_TOKEN`, or else those in the file that `BZZZ_TOKEN_FILE` names, or
 * else those in `fallbackFile`.
 * @throws BAD_CONFIG, which never quotes a token; the errors of {@link readTokens}.
 */
export async function tokensFromEnv(
  env: Variables,
  fallbackFile: string | undefined,
): Promise<readonly string[]> {
  const text = tokenTextFromEnv(env);
  if (text === '') return readTokens(tokenFileFromEnv(env) ?? fallbackFile);
  // `$(cat FILE)` keeps the comments and line endings of a token file.
  const tokens = tokenWords(text);
  if (tokens.some(isLoginText) || (tokens.length > 0 && tokens.every(isToken))) return tokens;
  throw new BzzzError('BAD_CONFIG', 'BZZZ_TOKEN does not contain a complete API token', {
    why: 'it must contain the output of `bzzz token create`, or several tokens separated by whitespace',
    hint: 'copy the token again, or use BZZZ_TOKEN_FILE for the path of a token file',
  });
}
