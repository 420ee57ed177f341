/**
 * The client library's entry point for Node. It connects over Unix sockets, HTTP or TLS, and keeps
 * queued writes in files.
 * @module
 */
import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { Client } from '../client.ts';
import { hostClock, hostRandom, idleClock } from '../host-clock.ts';
import { MockHost } from '../mock.ts';
import type { Connector, ConnectorOptions } from '../types.ts';
import { memoryWrites, type WriteStore } from '../write-store.ts';
import { readEndpoints } from './endpoints.ts';
import { firstConnected } from './first-connected.ts';
import { homeDirectory } from './home.ts';
import { HttpHost } from './http-host.ts';
import { type TokenWarning, tokenWarnings } from './token-warnings.ts';
import { noOutbox, WriteFiles } from './write-files.ts';

export type * from '../types.ts';
export type { TokenWarning };

export interface ConnectOptions extends ConnectorOptions {
  /** Socket paths, `unix:PATH`, or `http://` and `https://` URLs. @default this host's daemon */
  readonly endpoints?: readonly string[] | undefined;
  /** Tokens from `bzzz token create`. Each grants access to the host that issued it. */
  readonly tokens?: readonly string[] | undefined;
  /** The directory for queued writes. @default `$XDG_STATE_HOME/bzzz/outbox` */
  readonly outbox?: string | undefined;
  /** Called once a day for each token in use that expires soon or was rotated. */
  readonly onTokenWarning?: ((warning: TokenWarning) => void) | undefined;
}

/**
 * Returns the `bzzz` folder in an XDG base directory. The specification requires relative paths to
 * be ignored.
 * @returns undefined if the variable is not set and the user has no home directory.
 */
function xdgFolder(variable: string, belowHome: string): string | undefined {
  const given = process.env[variable] ?? '';
  if (isAbsolute(given)) return join(given, 'bzzz');
  const home = homeDirectory();
  return home === undefined ? undefined : join(home, belowHome, 'bzzz');
}

function outboxStore(named: string | undefined): WriteStore {
  if (named !== undefined) return new WriteFiles(named);
  const state = xdgFolder('XDG_STATE_HOME', '.local/state');
  if (state === undefined) return noOutbox();
  return new WriteFiles(join(state, 'outbox'), { isDefault: true });
}

/**
 * Returns the socket paths to try for this host's daemon. As in the CLI, a user who has configured
 * a socket or has their own node never falls back to the system's daemon.
 */
function localSockets(): readonly string[] {
  const { BZZZ_CONTROL_SOCKET: socket = '', BZZZ_DATA_DIR: dir = '' } = process.env;
  if (socket !== '' || dir !== '') return [socket === '' ? join(dir, 'control.sock') : socket];
  const own = xdgFolder('XDG_DATA_HOME', '.local/share');
  if (own !== undefined && existsSync(join(own, 'identity.key')))
    return [join(own, 'control.sock')];
  return ['/var/lib/bzzz/control.sock', '/run/bzzz/control.sock'];
}

/**
 * Creates a client, which connects on first use.
 * @throws BAD_REQUEST if an endpoint or token is malformed.
 */
export function connect(options: ConnectOptions = {}): Connector {
  const { endpoints = [], tokens = [], backend, outbox, onTokenWarning } = options;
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
  const hosts = readEndpoints(endpoints, tokens, localSockets()).map(
    (one) => new HttpHost(one, observe),
  );
  return new Client(options, {
    ...platform,
    hosts,
    race: (race) => firstConnected(hosts, race),
    store: outboxStore(outbox),
  });
}
