/**
 * Reads the environment variables that give a client its API tokens and endpoints. They are not
 * settings: the daemon never parses them, so a token cannot end up in `config show`, a support
 * bundle or a log, and a malformed one cannot stop a daemon that inherits it.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { homeDirectory } from '../../base/home-shell.ts';
import { expandHome, unquoted } from '../../base/setting-values.ts';
import { TOKEN_VARIABLES } from '../../base/token-text.ts';

export type Variables = Readonly<Record<string, string | undefined>>;

/**
 * @returns an empty string if the variable is not set.
 * @throws BAD_CONFIG if it is set but empty, as when a CI secret is missing. The client would
 * otherwise act with the rights of the saved login or the daemon's owner.
 */
function read(env: Variables, name: (typeof TOKEN_VARIABLES)[number]): string {
  const text = unquoted(env[name] ?? '');
  if (text !== '' || env[name] === undefined || name === 'BZZZ_LOGIN') return text;
  throw new BzzzError('BAD_CONFIG', `${name} is set but empty`, {
    why: 'ignoring it could select another account or host',
    hint: `give it a value, or run \`unset ${name}\`${name === 'BZZZ_TOKEN' ? '; if bzzz started this program, use BZZZ_TOKEN_FILE instead' : ''}`,
  });
}

/** Whether the environment selects a remote host. */
export const hasTokenVariables = (env: Variables): boolean =>
  TOKEN_VARIABLES.some((name) => name !== 'BZZZ_LOGIN' && read(env, name) !== '');

/**
 * Whether `BZZZ_LOGIN` demands or forbids the saved login. Undefined if it is not set.
 * @throws BAD_CONFIG, which does not quote the value, since it may be a login file.
 */
export function loginFromEnv(env: Variables): boolean | undefined {
  const text = read(env, 'BZZZ_LOGIN').toLowerCase();
  if (text === '') return undefined;
  if (['1', 'true', 'yes', 'on'].includes(text)) return true;
  if (['0', 'false', 'no', 'off'].includes(text)) return false;
  throw new BzzzError('BAD_CONFIG', 'invalid value for BZZZ_LOGIN', {
    why: 'it must be 1 to use the saved login, or 0 to ignore it',
    hint: 'to use a login file, set BZZZ_TOKEN_FILE instead',
  });
}

/** Whether the environment supplies tokens or a login file. */
export const hasTokens = (env: Variables): boolean =>
  read(env, 'BZZZ_TOKEN') !== '' || read(env, 'BZZZ_TOKEN_FILE') !== '';

/** The addresses in `BZZZ_ENDPOINT`, which are separated by commas. */
export const endpointsFromEnv = (env: Variables): readonly string[] =>
  read(env, 'BZZZ_ENDPOINT')
    .split(',')
    .map((endpoint) => endpoint.trim())
    .filter((endpoint) => endpoint !== '');

/** The text of `BZZZ_TOKEN`. It is empty if the variable is not set. */
export const tokenTextFromEnv = (env: Variables): string => read(env, 'BZZZ_TOKEN');

/** The path in `BZZZ_TOKEN_FILE`, unless `BZZZ_TOKEN` overrides it. */
export function tokenFileFromEnv(env: Variables): string | undefined {
  const path = read(env, 'BZZZ_TOKEN_FILE');
  if (path === '' || read(env, 'BZZZ_TOKEN') !== '') return undefined;
  return expandHome(path, homeDirectory(env) ?? '~');
}
