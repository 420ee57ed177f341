/**
 * Refuses options of `connect` in Node.js that are invalid, that another option would override, or
 * that would leave the client with an account that the program did not name.
 * @module
 */
import { isLoginText, tokenWords } from '../../base/token-text.ts';
import {
  CALLBACK,
  CONNECTOR_RULES,
  checkCredentials,
  checkOptions,
  FLAG,
  type Rules,
  refusal,
  TEXT,
  TEXTS,
} from '../options.ts';
import type { ConnectOptions } from './connect-options.ts';
import { Login } from './login.ts';
import { endpointsFromEnv, hasTokens, type Variables } from './token-variables.ts';

export const CONNECT_RULES: Rules<ConnectOptions> = {
  ...CONNECTOR_RULES,
  endpoints: TEXTS,
  tokens: TEXTS,
  login: ['a boolean', (value) => typeof value === 'boolean' || value instanceof Login],
  anyHost: FLAG,
  requireQuorum: FLAG,
  outbox: TEXT,
  onWarning: CALLBACK,
  onTokenWarning: CALLBACK,
};

const NOT_FOR_MOCK = [
  'tokens',
  'endpoints',
  'login',
  'outbox',
  'anyHost',
  'requireQuorum',
] as const;

/** @throws BAD_REQUEST. */
export function checkConnectOptions(options: ConnectOptions): void {
  checkOptions('connect', CONNECT_RULES, options);
  checkCredentials(options, 'tokens', 'login');
}

function overriddenOption(options: ConnectOptions, isSaved: boolean): string | undefined {
  const { backend, login, anyHost, requireQuorum, tokens, endpoints } = options;
  if (backend === 'mock') {
    const name = NOT_FOR_MOCK.find((one) => options[one]);
    return name && `"${name}" has no effect with the mock backend`;
  }
  if (login && tokens) return '"tokens" cannot be combined with "login"';
  const hasLogin = isSaved || login || tokens?.flatMap(tokenWords).some(isLoginText);
  if (requireQuorum && !hasLogin) return '"requireQuorum" has no effect without a login';
  if (requireQuorum && endpoints)
    return '"requireQuorum" has no effect with "endpoints", whose hosts the client trusts';
  if (anyHost === false && hasLogin && endpoints?.length !== 1)
    return '"anyHost" cannot be false with a login, unless "endpoints" names one host';
  return undefined;
}

function unreadVariable(env: Variables, isSaved: boolean): string | undefined {
  if (hasTokens(env)) return env.BZZZ_TOKEN ? 'BZZZ_TOKEN' : 'BZZZ_TOKEN_FILE';
  if (env.RUSTLE_TOKEN_FILE !== undefined) return 'RUSTLE_TOKEN_FILE';
  return !isSaved && endpointsFromEnv(env).length > 0 ? 'BZZZ_ENDPOINT' : undefined;
}

/**
 * @param isSaved whether the client uses the saved login.
 * @throws BAD_REQUEST; BAD_CONFIG if a variable that names the account is empty.
 */
export function checkCombination(options: ConnectOptions, isSaved: boolean, env: Variables): void {
  const problem = overriddenOption(options, isSaved);
  if (problem !== undefined) throw refusal('connect', problem, 'omit the option');
  const { backend, login, tokens, endpoints } = options;
  const isDefaultAccount =
    backend !== 'mock' && (login ?? tokens) === undefined && (isSaved || !endpoints);
  const variable = isDefaultAccount && unreadVariable(env, isSaved);
  if (!variable) return;
  const account = isSaved ? 'the saved login' : 'the local daemon';
  throw refusal(
    'connect',
    `${variable} is set but not read, so the client would use ${account}`,
    `call connect(await fromSettings()), or connect({ login: ${isSaved} }) for ${account}`,
  );
}
