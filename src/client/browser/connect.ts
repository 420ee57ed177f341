/**
 * The client library's entry point for browsers. It connects to the page's own origin and keeps
 * queued writes in IndexedDB.
 * @module
 */
import { bearerOf, parseToken } from '../../base/token-text.ts';
import { Client } from '../client.ts';
import type { Host } from '../host.ts';
import { hostClock, hostRandom, idleClock } from '../host-clock.ts';
import {
  CALLBACK,
  CONNECTOR_RULES,
  checkOptions,
  LIST,
  oncePerText,
  type Rules,
  withOptionChecks,
} from '../options.ts';
import type { Connector, ConnectorOptions } from '../types.ts';
import { memoryWrites } from '../write-store.ts';
import { FetchHost } from './fetch-host.ts';
import { browser } from './globals.ts';
import { WriteDatabase } from './write-database.ts';

export type * from '../types.ts';

export interface ConnectOptions extends ConnectorOptions {
  /** At most one token, created with `bzzz token create` on the host that serves the page. */
  readonly tokens?: readonly string[] | undefined;
  /**
   * Called for an unknown, invalid or overridden option, or a queued conditional write.
   * @default console.warn, once per text
   */
  readonly onWarning?: ((text: string) => void) | undefined;
}

const RULES: Rules<ConnectOptions> = { ...CONNECTOR_RULES, tokens: LIST, onWarning: CALLBACK };

// biome-ignore lint/suspicious/noConsole: a page has no other place for a warning.
const toConsole = oncePerText((text) => console.warn(`bzzz: ${text}`));

/** The mock is loaded lazily, because few pages need it. */
function mockHost(): Host {
  const mock = import('../mock.ts').then(({ MockHost }) => new MockHost(idleClock));
  return {
    id: 'mock',
    name: 'the mock daemon',
    send: async (request) => (await mock).send(request),
    close: () => void mock.then((host) => host.close()),
  };
}

/**
 * Creates a client.
 * @throws BAD_REQUEST if the token is malformed.
 */
export function connect(options: ConnectOptions = {}): Connector {
  const warn = typeof options.onWarning === 'function' ? options.onWarning : toConsole;
  checkOptions('connect', RULES, options, warn);
  const [token, second] = options.tokens ?? [];
  if (second !== undefined) warn('connect(): a browser uses only the first of "tokens"');
  const bearer = token === undefined ? undefined : bearerOf(parseToken(token));
  const isMock = options.backend === 'mock';
  // The IndexedDB queue needs Web Locks and Web Crypto, which a page served over plain HTTP lacks.
  const isPersistent = browser.isSecureContext && !isMock;
  const client = new Client(options, {
    clock: hostClock,
    idleClock,
    random: hostRandom,
    hosts: [isMock ? mockHost() : new FetchHost(browser.location.origin, bearer)],
    store: isPersistent ? new WriteDatabase(browser) : memoryWrites(),
    warn,
  });
  return withOptionChecks(client, warn);
}
