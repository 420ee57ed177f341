/**
 * Assembles the client for Node. It is separate from connect.ts, whose published types must not
 * depend on those of Node.
 * @module
 */
import { join } from 'node:path';
import { stateFolder } from '../../base/home-shell.ts';
import { tokenWords } from '../../base/token-text.ts';
import { hostClock, hostRandom, idleClock } from '../host-clock.ts';
import { MockHost } from '../mock.ts';
import { ANY_HOST } from '../retry-policy.ts';
import { memoryWrites, type WriteStore } from '../write-store.ts';
import { ClusterClient } from './cluster-client.ts';
import type { ConnectOptions } from './connect-options.ts';
import { dial } from './dial.ts';
import { type Endpoint, readEndpoints } from './endpoints.ts';
import { firstConnected } from './first-connected.ts';
import { followHosts } from './follow-hosts.ts';
import { HttpHost } from './http-host.ts';
import { localSockets } from './local-sockets.ts';
import { Login } from './login.ts';
import { loginFromTokens } from './login-file.ts';
import { tokenWarnings } from './token-warnings.ts';
import { noOutbox, WriteFiles } from './write-files.ts';

function outboxStore(named: string | undefined): WriteStore {
  if (named !== undefined) return new WriteFiles(named);
  const state = stateFolder(process.env);
  if (state === undefined) return noOutbox();
  return new WriteFiles(join(state, 'outbox'), { isDefault: true });
}

/** Like `connect`. An agent uses the result to talk to single hosts too. */
export function connectCluster(options: ConnectOptions, { isSticky = false } = {}): ClusterClient {
  const { endpoints = [], backend, outbox, onTokenWarning } = options;
  // Joining keeps an empty or ambiguous text invalid.
  const tokens = (options.tokens ?? []).map((text) => tokenWords(text).join(' '));
  const closed = new AbortController();
  const platform = { clock: hostClock, idleClock, random: hostRandom, closed, isSticky };
  if (backend === 'mock') {
    const loadKeys = async () => new (await import('./mock-keys.ts')).MockKeys();
    const hosts = [new MockHost(idleClock, loadKeys)];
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
  const create = (endpoint: Endpoint): HttpHost => new HttpHost(endpoint, { dial, observe });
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
      defer: setImmediate,
      race: (race) => firstConnected(hosts, race),
      store: outboxStore(outbox),
    },
  );
}
