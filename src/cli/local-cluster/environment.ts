/**
 * Isolates a temporary cluster from the environment of its caller. The daemons inherit only the
 * variables on an allowlist. The user's program inherits everything except the variables that would
 * send a client to a real server. test/structure/environment.test.ts classifies every variable and
 * default location that bzzz reads.
 * @module
 */
import { delimiter, join } from 'node:path';
import { shellQuote } from '../../base/shell-quote.ts';
import { TOKEN_VARIABLES } from '../../base/token-text.ts';
import { installationRoot } from '../../system/version.ts';

type Environment = Readonly<NodeJS.ProcessEnv>;
export type Variables = Readonly<Record<string, string>>;

const SETTING = /^(?:BZZZ|RUSTLE)_\w+$/;
const PROXY = /^(?:https?|all)_proxy$/i;

/** The variables that select a server for bzzz, for Vault's clients, or for OpenBao's and OpenTofu. */
const REDIRECTS = [
  ...TOKEN_VARIABLES,
  'BZZZ_API_URL',
  'BZZZ_API_TOKEN',
  'BZZZ_DATA_DIR',
  'BZZZ_CONTROL_SOCKET',
  'BZZZ_GROUP_SOCKET',
  'BZZZ_CONFIG',
  'RUSTLE_TOKEN_FILE',
  'RUSTLE_BZZZ_ENDPOINTS',
  ...['ADDR', 'TOKEN', 'AGENT_ADDR', 'PROXY_ADDR', 'HTTP_PROXY', 'NAMESPACE', 'WRAP_TTL'].flatMap(
    (name) => [`VAULT_${name}`, `BAO_${name}`],
  ),
];

/** A daemon needs these to start, to find its compile cache, and to reach an identity provider. */
const FOR_DAEMONS =
  /^(?:PATH|LD_LIBRARY_PATH|HOME|XDG_CACHE_HOME|TZ|no_proxy|NO_PROXY|SSL_CERT_(?:FILE|DIR)|NODE_(?:EXTRA_CA_CERTS|USE_ENV_PROXY|USE_SYSTEM_CA))$/;

const select = (env: Environment, test: (name: string) => boolean): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(env).filter(([name]) => test(name)));

/** Python, curl and Node send requests for a loopback address to a proxy, along with their tokens. */
export function proxyExceptions(env: Environment, host = '127.0.0.1'): Variables {
  if (!Object.keys(env).some((name) => PROXY.test(name) && env[name])) return {};
  const extend = (list = ''): string =>
    list === '*' ? list : [...new Set([...list.split(','), host])].filter(Boolean).join();
  return {
    no_proxy: extend(env.no_proxy || env.NO_PROXY),
    NO_PROXY: extend(env.NO_PROXY || env.no_proxy),
  };
}

/** Returns the variables that point bzzz at a host of the cluster in `folder`, and hide the real one. */
export const clusterVariables = (folder: string, dataDir: string): Variables => ({
  BZZZ_DATA_DIR: dataDir,
  TEMPORARY_BZZZ_CLUSTER: folder,
});

export const daemonEnvironment = (
  env: Environment,
  folder: string,
  dataDir: string,
): NodeJS.ProcessEnv => ({
  ...select(env, (name) => FOR_DAEMONS.test(name) || PROXY.test(name)),
  ...proxyExceptions(env),
  ...clusterVariables(folder, dataDir),
  TMPDIR: folder,
});

/** For the client commands that set up a cluster. They save a login where the program finds it. */
export const setupEnvironment = (env: Environment, folder: string): NodeJS.ProcessEnv => ({
  ...select(env, (name) => FOR_DAEMONS.test(name) || name === 'XDG_STATE_HOME'),
  TEMPORARY_BZZZ_CLUSTER: folder,
  TMPDIR: folder,
});

/** Hides the user's real servers from the program, and lets it find this bzzz. */
export const programEnvironment = (env: Environment): NodeJS.ProcessEnv => ({
  ...select(env, (name) => !SETTING.test(name) && !REDIRECTS.includes(name)),
  ...proxyExceptions(env),
  PATH: [join(installationRoot(), 'bin'), env.PATH ?? '/usr/bin:/bin'].join(delimiter),
});

/** Returns the commands that do the same for another shell, which is assumed to resemble `env`. */
export function shellCommands(env: Environment, variables: Variables): readonly string[] {
  const hidden = new Set([...REDIRECTS, ...Object.keys(env).filter((name) => SETTING.test(name))]);
  return [
    `unset ${[...hidden].join(' ')}`,
    ...Object.entries({ ...proxyExceptions(env), ...variables }).map(
      ([name, value]) => `export ${name}=${shellQuote(value)}`,
    ),
  ];
}
