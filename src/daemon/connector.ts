/**
 * The Node.js entry point of the client library, `bzzz/client`. It adds the saved login, and
 * `fromSettings`, which reads the client's options from the environment and the configuration file.
 * @module
 */
import { readSavedLogin } from '../auth/credentials/saved-login.ts';
import type { Backend } from '../base/backend-names.ts';
import { BzzzError } from '../base/errors.ts';
import { hasSavedLogin, temporaryCluster } from '../base/home-shell.ts';
import { DEFAULT_TIMEOUT_MS } from '../client/client.ts';
import { emitWarning } from '../client/node/cluster-client.ts';
import {
  type ConnectOptions,
  type Connector,
  connect as connectTo,
} from '../client/node/connect.ts';
import { ownsDaemon } from '../client/node/local-sockets.ts';
import { CONNECT_RULES, NO_TOKENS, overriddenOptions } from '../client/node/option-warnings.ts';
import { readTokens, tokensFromEnv } from '../client/node/token-file.ts';
import { endpointsFromEnv, hasTokens, loginFromEnv } from '../client/node/token-variables.ts';
import { checkOptions, oncePerText, withOptionChecks } from '../client/options.ts';
import type { Config } from '../config/config.ts';

export { BzzzError, type ErrorCode } from '../base/errors.ts';
export type * from '../client/node/connect.ts';
export { readTokens };

function usesSavedLogin({ login, backend, tokens = [], endpoints = [] }: ConnectOptions): boolean {
  if (backend === 'mock') return false;
  if (login !== undefined) return login === true;
  if (tokens.length > 0) return false;
  // Only a login understands a host's name. A socket or URL keeps its meaning without one.
  if (endpoints.some((text) => text.includes('/'))) return false;
  const { env } = process;
  return loginFromEnv(env) ?? (hasSavedLogin(env) && (endpoints.length > 0 || !ownsDaemon()));
}

/** Under `bzzz dev --hardened`, such a program would pass its tests with the administrator's rights. */
function checkIgnoredTokens(env: NodeJS.ProcessEnv): void {
  if (!temporaryCluster(env) || !hasTokens(env) || loginFromEnv(env)) return;
  throw new BzzzError('BAD_CONFIG', 'connect() does not read BZZZ_TOKEN or BZZZ_TOKEN_FILE', {
    why: "it would use the temporary cluster's saved login instead",
    hint: 'call connect(await fromSettings()), or connect({ login: true }) for the saved login',
  });
}

function withSavedLogin(options: ConnectOptions): ConnectOptions {
  const io = { env: process.env, isBackground: true };
  const login = readSavedLogin(io, options.onTokenWarning);
  // Only `bzzz dev --hardened` saves a key. Any other login is the user's own choice.
  if (options.login === undefined && login.credential.type === 'key') checkIgnoredTokens(io.env);
  return { ...options, login };
}

/** Shared by all clients, because a program may create one for each request. */
const warnProcess = oncePerText(emitWarning);

/**
 * Creates a client, which connects on first use.
 * @throws BAD_REQUEST if an endpoint or token is malformed; BAD_CONFIG if a login is; NO_TOKEN if
 * the saved login is required and there is none.
 */
export function connect(options: ConnectOptions = {}): Connector {
  const warn = typeof options.onWarning === 'function' ? options.onWarning : warnProcess;
  checkOptions('connect', CONNECT_RULES, options, warn);
  const isSaved = usesSavedLogin(options);
  const resolved = isSaved ? withSavedLogin(options) : options;
  for (const text of overriddenOptions(options, isSaved, process.env)) warn(`connect(): ${text}`);
  return withOptionChecks(connectTo(resolved), warn);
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

/**
 * Converts settings to client options: `connect(await fromSettings())`.
 * @param settings defaults to the values from this process's `RUSTLE_...` environment variables and
 * from the `connector` section of the configuration file. `BZZZ_TOKEN`, `BZZZ_TOKEN_FILE` and
 * `BZZZ_ENDPOINT` override those defaults.
 * @throws BAD_CONFIG for bad settings, or for the mock backend when `NODE_ENV=production`;
 * LOOSE_PERMISSIONS if other users can read the token file.
 */
export async function fromSettings(settings?: Settings): Promise<ConnectOptions> {
  const config = settings ?? (await (await import('../config/load.ts')).loadConfig()).config;
  const backend = backendOf(config);
  if (backend === 'mock' && process.env.NODE_ENV === 'production') {
    throw new BzzzError(
      'BAD_CONFIG',
      'the client library cannot use the mock backend in production',
      {
        why: 'the mock backend signs with fake keys',
        hint: 'set RUSTLE_USE_REAL_CONNECTOR=true or RUSTLE_CONNECTOR_BACKEND=hybrid',
      },
    );
  }
  const env = settings === undefined ? process.env : {};
  const endpoints = endpointsFromEnv(env);
  const namesTokens = hasTokens(env) || config.connectorTokenFile !== undefined;
  return {
    backend,
    endpoints: endpoints.length > 0 ? endpoints : config.connectorEndpoints,
    // Progress extends the timeout only if the option is unset.
    ...(config.connectorTimeout !== DEFAULT_TIMEOUT_MS && { timeoutMs: config.connectorTimeout }),
    retryAttempts: config.connectorRetryAttempts,
    tokens: namesTokens ? await tokensFromEnv(env, config.connectorTokenFile) : NO_TOKENS,
  };
}

function backendOf(config: Settings): Backend {
  if (config.connectorBackend !== undefined) return config.connectorBackend;
  if (!config.useRealConnector) return 'mock';
  return config.connectorFallback ? 'hybrid' : 'real';
}
