/**
 * The connector for Node: over unix sockets, HTTP and TLS, with an outbox in files.
 * @module
 */
import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { PlatformConnector } from '../connector.ts';
import { hostClock, hostRandom, idleClock } from '../host-clock.ts';
import { MockHost } from '../mock.ts';
import type { Connector, ConnectorOptions } from '../types.ts';
import { memoryWrites, type WriteStore } from '../write-store.ts';
import { readEndpoints } from './endpoints.ts';
import { firstConnected } from './first-connected.ts';
import { homeDirectory } from './home.ts';
import { HttpHost } from './http-host.ts';
import { noOutbox, WriteFiles } from './write-files.ts';

export type * from '../types.ts';

export interface ConnectOptions extends ConnectorOptions {
  /** Paths of sockets, `unix:PATH`, `http://` and `https://` URLs. @default this host's daemon */
  readonly endpoints?: readonly string[] | undefined;
  /** From `bzzz token create`. Each opens the host that made it. */
  readonly tokens?: readonly string[] | undefined;
  /** The folder of the outbox. @default `$XDG_STATE_HOME/bzzz/outbox` */
  readonly outbox?: string | undefined;
}

/**
 * Our folder in an XDG base directory. The specification requires that a relative path is ignored.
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
 * Where a daemon of this host may have its socket. Who names one, or has a node of their own, gets
 * no other: the command line keeps to that too.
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
 * Makes a connector. It connects when it is used.
 * @throws BAD_REQUEST for what is no endpoint or token.
 */
export function connect(options: ConnectOptions = {}): Connector {
  const { endpoints = [], tokens = [], backend, outbox } = options;
  const ended = new AbortController();
  // Node 20 warns of a leak when more than ten calls listen.
  setMaxListeners(0, ended.signal);
  const world = { clock: hostClock, idleClock, random: hostRandom, ended };
  if (backend === 'mock') {
    return new PlatformConnector(options, {
      ...world,
      hosts: [new MockHost(idleClock)],
      store: memoryWrites(),
    });
  }
  const hosts = readEndpoints(endpoints, tokens, localSockets()).map((one) => new HttpHost(one));
  return new PlatformConnector(options, {
    ...world,
    hosts,
    race: (race) => firstConnected(hosts, race),
    store: outboxStore(outbox),
  });
}
