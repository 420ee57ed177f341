/**
 * The warnings about the options of `connect` in Node.js: options that are unknown or invalid, that
 * another option overrides, or that leave the client with an account that the program did not name.
 * @module
 */
import { pastedTokens } from '../../base/pasted-tokens.ts';
import { isLoginText } from '../../base/token-text.ts';
import {
  CALLBACK,
  CHECKED_LATER,
  CONNECTOR_RULES,
  FLAG,
  LIST,
  type Rules,
  TEXT,
} from '../options.ts';
import type { ConnectOptions } from './connect-options.ts';
import { Login } from './login.ts';
import { endpointsFromEnv, hasTokens, type Variables } from './token-variables.ts';

export const CONNECT_RULES: Rules<ConnectOptions> = {
  ...CONNECTOR_RULES,
  endpoints: LIST,
  tokens: CHECKED_LATER,
  login: ['a boolean', (value) => typeof value === 'boolean' || value instanceof Login],
  anyHost: FLAG,
  requireQuorum: FLAG,
  outbox: TEXT,
  onWarning: CALLBACK,
  onTokenWarning: CALLBACK,
};

/** The `tokens` of settings that name none. Any other empty list is probably a mistake. */
export const NO_TOKENS: readonly string[] = Object.freeze([]);

/** @param isSaved whether the client uses the saved login. */
export function* overriddenOptions(
  options: ConnectOptions,
  isSaved: boolean,
  env: Variables,
): Generator<string> {
  const { backend, login, anyHost, requireQuorum, outbox } = options;
  const [tokens, endpoints] = [options.tokens ?? NO_TOKENS, options.endpoints ?? []];
  // `connect` is about to throw.
  if (!Array.isArray(tokens)) return;
  if (backend === 'mock') {
    const given = { tokens: tokens.length, endpoints: endpoints.length, login, outbox };
    for (const [name, value] of Object.entries(given))
      if (value) yield `the mock backend ignores "${name}"`;
    return;
  }
  if (isSaved && tokens.length > 0)
    yield '"login" overrides "tokens", so the client uses the saved login';
  const hasLogin =
    isSaved || login instanceof Login || tokens.flatMap(pastedTokens).some(isLoginText);
  if (requireQuorum && !hasLogin) yield '"requireQuorum" has no effect without a login';
  if (requireQuorum && hasLogin && endpoints.length > 0)
    yield '"requireQuorum" has no effect with "endpoints", whose hosts the client trusts';
  if (anyHost === false && hasLogin && endpoints.length !== 1)
    yield '"anyHost: false" has no effect with a login; name one host in "endpoints" instead';

  const isDefaultAccount =
    login === undefined && tokens.length === 0 && (isSaved || endpoints.length === 0);
  if (!isDefaultAccount) return;
  const fallback = `so the client uses ${isSaved ? 'the saved login' : 'the local daemon'}`;
  const remedy = 'call connect(await fromSettings())';
  if (tokens !== NO_TOKENS) yield `"tokens" is empty, ${fallback}`;
  else if ('tokens' in options && options.tokens === undefined)
    yield `"tokens" is undefined, ${fallback}`;
  else if (hasTokens(env))
    yield `BZZZ_TOKEN and BZZZ_TOKEN_FILE are not read, ${fallback}; ${remedy}`;
  else if (!isSaved && endpointsFromEnv(env).length > 0)
    yield `BZZZ_ENDPOINT is not read, ${fallback}; ${remedy}`;
}
