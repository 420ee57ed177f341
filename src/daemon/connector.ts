/**
 * The Node.js entry point of the client library, `bzzz/client`. It adds the saved login, and
 * `fromSettings`, which reads the client's options from the environment and the configuration file.
 * @module
 */
import { readSavedLogin } from '../auth/credentials/saved-login.ts';
import type { Backend } from '../base/backend-names.ts';
import { BzzzError } from '../base/errors.ts';
import { hasSavedLogin } from '../base/home-shell.ts';
import { DEFAULT_TIMEOUT_MS } from '../client/client.ts';
import {
  type ConnectOptions,
  type Connector,
  connect as connectTo,
} from '../client/node/connect.ts';
import { checkCombination, checkConnectOptions } from '../client/node/connect-rules.ts';
import { ownsDaemon } from '../client/node/local-sockets.ts';
import { readTokens as readTokenFile, tokensFromEnv } from '../client/node/token-file.ts';
import { endpointsFromEnv, hasTokens, loginFromEnv } from '../client/node/token-variables.ts';
import { checkValue, type Rule, TEXT, withOptionChecks } from '../client/options.ts';
import type { Config } from '../config/config.ts';

export { BzzzError, type ErrorCode } from '../base/errors.ts';
export type * from '../client/node/connect.ts';

/**
 * Returns the tokens in a private file, one per line. Lines that begin with `#` are comments.
 * @param path `-` for standard input. A pipe is read once, and later calls return the same tokens.
 * @throws BAD_CONFIG if the file is missing; LOOSE_PERMISSIONS, TOO_LARGE, DISK_FAILED.
 */
export async function readTokens(path: string | undefined): Promise<readonly string[]> {
  checkValue('readTokens', 'the path', TEXT, path);
  return readTokenFile(path);
}

function usesSavedLogin({ login, backend, tokens = [], endpoints = [] }: ConnectOptions): boolean {
  if (backend === 'mock') return false;
  if (login !== undefined) return login === true;
  if (tokens.length > 0) return false;
  // Only a login understands a host's name. A socket or URL keeps its meaning without one.
  if (endpoints.some((text) => text.includes('/'))) return false;
  const { env } = process;
  return loginFromEnv(env) ?? (hasSavedLogin(env) && (endpoints.length > 0 || !ownsDaemon()));
}

function withSavedLogin(options: ConnectOptions): ConnectOptions {
  const io = { env: process.env, isBackground: true };
  return { ...options, login: readSavedLogin(io, options.onTokenWarning) };
}

/**
 * Creates a client, which connects on first use.
 * @throws BAD_REQUEST if an option is invalid or would have no effect, or a token in the environment
 * would go unread; BAD_CONFIG if a login is malformed; NO_TOKEN if the saved login is required and
 * there is none.
 */
export function connect(options: ConnectOptions = {}): Connector {
  checkConnectOptions(options);
  const isSaved = usesSavedLogin(options);
  checkCombination(options, isSaved, process.env);
  return withOptionChecks(connectTo(isSaved ? withSavedLogin(options) : options));
}

type Settings = Pick<
  Config,
  | 'useRealConnector'
  | 'connectorBackend'
  | 'connectorEndpoints'
  | 'connectorTokenFile'
  | 'connectorFallback'
  | 'connectorTimeout'
  | 'connectorRetryAttempts'
>;

const SETTINGS: Rule = [
  'the loaded settings, or omitted',
  (value) => Array.isArray(Object(value).connectorEndpoints),
];

/**
 * Converts settings to client options: `connect(await fromSettings())`.
 * @param settings defaults to the values from this process's `RUSTLE_...` environment variables and
 * from the `connector` section of the configuration file. `BZZZ_TOKEN`, `BZZZ_TOKEN_FILE` and
 * `BZZZ_ENDPOINT` override those defaults.
 * @throws BAD_CONFIG for bad settings, or for the mock backend when `NODE_ENV=production`;
 * LOOSE_PERMISSIONS if other users can read the token file.
 */
export async function fromSettings(settings?: Settings): Promise<ConnectOptions> {
  if (settings !== undefined) checkValue('fromSettings', 'the argument', SETTINGS, settings);
  const config = settings ?? (await (await import('../config/load.ts')).loadConfig()).config;
  const backend = backendOf(config);
  if (backend === 'mock' && process.env.NODE_ENV === 'production') {
    throw new BzzzError(
      'BAD_CONFIG',
      'the client library cannot use the mock backend in production',
      {
        why: 'the mock backend signs with fake keys',
        hint: 'set RUSTLE_USE_REAL_CONNECTOR=true or RUSTLE_CONNECTOR_BACKEND=real',
      },
    );
  }
  const common = {
    backend,
    // Progress extends the timeout only if the option is unset.
    ...(config.connectorTimeout !== DEFAULT_TIMEOUT_MS && { timeoutMs: config.connectorTimeout }),
    retryAttempts: config.connectorRetryAttempts,
  };
  // One switch selects the mock, so the other settings can stay as they are for the cluster.
  if (backend === 'mock') return common;
  const env = settings === undefined ? process.env : {};
  const given = endpointsFromEnv(env);
  const endpoints = given.length > 0 ? given : config.connectorEndpoints;
  const namesTokens = hasTokens(env) || config.connectorTokenFile !== undefined;
  return {
    ...common,
    ...(endpoints.length > 0 && { endpoints }),
    ...(namesTokens && { tokens: await tokensFromEnv(env, config.connectorTokenFile) }),
  };
}

function backendOf(config: Settings): Backend {
  if (config.connectorBackend !== undefined) return config.connectorBackend;
  if (!config.useRealConnector) return 'mock';
  return config.connectorFallback ? 'hybrid' : 'real';
}
