/**
 * The client library's entry point for Node. It connects over Unix sockets, HTTP or TLS, and keeps
 * queued writes in files.
 * @module
 */

import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { Client } from '../client.ts';
import { hostClock, hostRandom, idleClock } from '../host-clock.ts';
import { MockHost } from '../mock.ts';
import { checkAnyHost, isHostRefusal, kindOfRequest } from '../retry-policy.ts';
import type { Connector, ConnectorOptions } from '../types.ts';
import { memoryWrites, type WriteStore } from '../write-store.ts';
import { type Endpoint, readEndpoints } from './endpoints.ts';
import { firstConnected } from './first-connected.ts';
import { stateFolder } from './home.ts';
import { HttpHost } from './http-host.ts';
import { localSockets } from './local-sockets.ts';
import { Login } from './login.ts';
import { loginFromTokens } from './login-file.ts';
import { type TokenWarning, tokenWarnings } from './token-warnings.ts';
import { noOutbox, WriteFiles } from './write-files.ts';

export type * from '../types.ts';
export type { TokenWarning };

export interface ConnectOptions extends ConnectorOptions {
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
  /**
   * Limits a login to the known host with this peer ID, for an agent that fails over by itself.
   * Unlike `endpoints`, it accepts a host that is not in the link, so never send it a secret.
   * @internal
   */
  readonly knownHost?: string | undefined;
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

/** Keeps `hosts` in step with the known hosts of a login. Indexes stay valid. */
function followHosts(
  login: Login,
  hosts: HttpHost[],
  options: ConnectOptions,
  closed: AbortSignal,
): void {
  const isSelected = (options.endpoints ?? []).length > 0;
  const isFixed = isSelected || options.knownHost !== undefined;
  const stop = login.changes.add(() => {
    const mayFollow = ({ peerId }: Endpoint): boolean =>
      !isSelected || login.selectableHosts.some((host) => host.peerId === peerId);
    const followed = login.endpoints().filter(mayFollow);
    const endpoints = new Map(followed.map((one) => [one.id, one]));
    for (const host of hosts) {
      if (!isFixed || endpoints.has(host.id)) host.update(endpoints.get(host.id));
      endpoints.delete(host.id);
    }
    if (!isFixed) for (const one of endpoints.values()) hosts.push(new HttpHost(one));
  });
  closed.addEventListener('abort', stop);
}

/**
 * Creates a client, which connects on first use.
 * @throws BAD_REQUEST if an endpoint or token is malformed; BAD_CONFIG if a login file is.
 */
export function connect(options: ConnectOptions = {}): Connector {
  const { endpoints = [], tokens = [], backend, outbox, onTokenWarning, knownHost } = options;
  const closed = new AbortController();
  // Node 20 warns of a leak when more than ten calls listen to the signal.
  setMaxListeners(0, closed.signal);
  const platform = { clock: hostClock, idleClock, random: hostRandom, closed };
  if (backend === 'mock') {
    return new Client(options, {
      ...platform,
      hosts: [new MockHost(idleClock)],
      store: memoryWrites(),
    });
  }
  const observe = onTokenWarning && tokenWarnings(onTokenWarning);
  const login =
    options.login instanceof Login
      ? options.login
      : loginFromTokens(tokens, process.env, { onWarning: onTokenWarning });
  const hosts = (login?.endpoints(endpoints) ?? readEndpoints(endpoints, tokens, localSockets()))
    .filter(({ peerId }) => knownHost === undefined || peerId === knownHost)
    .map((one) => new HttpHost(one, observe));
  if (login) followHosts(login, hosts, options, closed.signal);
  const isOneHost = endpoints.length === 1 || knownHost !== undefined;
  const isAnyHost = options.anyHost === true || (login !== undefined && !isOneHost);
  return new Client(options, {
    ...platform,
    hosts,
    anyHost: isAnyHost
      ? { check: checkAnyHost, kindOf: kindOfRequest, isRefusal: isHostRefusal }
      : undefined,
    race: (race) => firstConnected(hosts, race),
    store: outboxStore(outbox),
  });
}
