/**
 * The client library's entry point for Node. It connects over Unix sockets, HTTP or TLS, and keeps
 * queued writes in files.
 * @module
 */

import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { hostClock, hostRandom, idleClock } from '../host-clock.ts';
import { MockHost } from '../mock.ts';
import { ANY_HOST } from '../retry-policy.ts';
import type { Connector, ConnectorOptions } from '../types.ts';
import { memoryWrites, type WriteStore } from '../write-store.ts';
import { ClusterClient, type TrustOptions } from './cluster-client.ts';
import { type Endpoint, readEndpoints } from './endpoints.ts';
import { firstConnected } from './first-connected.ts';
import { followHosts } from './follow-hosts.ts';
import { stateFolder } from './home.ts';
import { HttpHost } from './http-host.ts';
import { localSockets } from './local-sockets.ts';
import { Login } from './login.ts';
import { loginFromTokens } from './login-file.ts';
import { type TokenWarning, tokenWarnings } from './token-warnings.ts';
import { noOutbox, WriteFiles } from './write-files.ts';

export type * from '../types.ts';
export type { TokenWarning };

export interface ConnectOptions extends ConnectorOptions, TrustOptions {
  /**
   * Socket paths, `unix:PATH`, or `http://` and `https://` URLs. A login takes host names and URLs.
   * @default all hosts of the tokens or the login, or else this host's daemon
   */
  readonly endpoints?: readonly string[] | undefined;
  /**
   * Tokens from `bzzz token create`, each of which grants access to the host that issued it, or the
   * text of one login file.
   */
  readonly tokens?: readonly string[] | undefined;
  /**
   * Whether to use the login that `bzzz login` saved. The command line passes an open login instead.
   * @default true if there is one, unless tokens or endpoints are given or this user owns a daemon
   */
  readonly login?: boolean | { readonly id: string } | undefined;
  /** Makes `call` fail over between the hosts of the tokens as it does with a login. */
  readonly anyHost?: boolean | undefined;
  /** The directory for queued writes. @default `$XDG_STATE_HOME/bzzz/outbox` */
  readonly outbox?: string | undefined;
  /** Called once a day for each token or user that expires soon, and each rotated token. */
  readonly onTokenWarning?: ((warning: TokenWarning) => void) | undefined;
}

function outboxStore(named: string | undefined): WriteStore {
  if (named !== undefined) return new WriteFiles(named);
  const state = stateFolder(process.env);
  if (state === undefined) return noOutbox();
  return new WriteFiles(join(state, 'outbox'), { isDefault: true });
}

/**
 * Creates a client, which connects on first use.
 * @throws BAD_REQUEST if an endpoint or token is malformed; BAD_CONFIG if a login file is.
 */
export const connect = (options: ConnectOptions = {}): Connector => connectCluster(options);

/** Like {@link connect}, for an agent that also talks to single hosts. */
export function connectCluster(options: ConnectOptions): ClusterClient {
  const { endpoints = [], tokens = [], backend, outbox, onTokenWarning } = options;
  const closed = new AbortController();
  // Node 20 warns of a leak when more than ten calls listen to the signal.
  setMaxListeners(0, closed.signal);
  const platform = { clock: hostClock, idleClock, random: hostRandom, closed };
  if (backend === 'mock') {
    const hosts = [new MockHost(idleClock)];
    return new ClusterClient(
      { ...options, login: undefined },
      { ...platform, hosts, store: memoryWrites() },
    );
  }
  const observe = onTokenWarning && tokenWarnings(onTokenWarning);
  const login =
    options.login instanceof Login
      ? options.login
      : loginFromTokens(tokens, process.env, { onWarning: onTokenWarning });
  const create = (endpoint: Endpoint): HttpHost => new HttpHost(endpoint, observe);
  const hosts = (
    login?.endpoints(endpoints) ?? readEndpoints(endpoints, tokens, localSockets())
  ).map(create);
  const isChosen = endpoints.length > 0;
  if (login)
    closed.signal.addEventListener(
      'abort',
      followHosts(login, hosts, isChosen ? undefined : create),
    );
  const isAnyHost = options.anyHost === true || (login !== undefined && endpoints.length !== 1);
  return new ClusterClient(
    { ...options, login, isChosen },
    {
      ...platform,
      hosts,
      anyHost: isAnyHost ? ANY_HOST : undefined,
      updateHosts: isChosen ? undefined : () => login?.updateHosts(closed.signal),
      race: (race) => firstConnected(hosts, race),
      store: outboxStore(outbox),
    },
  );
}
