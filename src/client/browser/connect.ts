/**
 * The client library's entry point for browsers. It connects to the page's own origin and keeps
 * queued writes in IndexedDB.
 * @module
 */
import { bearerOf, parseToken } from '../../base/token-text.ts';
import type { Host } from '../host.ts';
import { hostClock, hostRandom, idleClock } from '../host-clock.ts';
import {
  CALLBACK,
  CONNECTOR_RULES,
  checkCredentials,
  checkOptions,
  type Rules,
  refusal,
  TEXTS,
  withOptionChecks,
} from '../options.ts';
import type { Connector, ConnectorOptions } from '../types.ts';
import { oncePerText } from '../warn-once.ts';
import { memoryWrites } from '../write-store.ts';
import { BrowserClient } from './browser-client.ts';
import { FetchHost } from './fetch-host.ts';
import { browser } from './globals.ts';
import { WriteDatabase } from './write-database.ts';

export type * from '../types.ts';

export interface ConnectOptions extends ConnectorOptions {
  /** At most one token, created with `bzzz token create` on the host that serves the page. */
  readonly tokens?: readonly string[] | undefined;
  /**
   * Called if a queue of calls makes no progress.
   * @default console.warn, once per text
   */
  readonly onWarning?: ((text: string) => void) | undefined;
}

const RULES: Rules<ConnectOptions> = { ...CONNECTOR_RULES, tokens: TEXTS, onWarning: CALLBACK };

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
 * @throws BAD_REQUEST if an option is invalid or would have no effect.
 */
export function connect(options: ConnectOptions = {}): Connector {
  checkOptions('connect', RULES, options);
  checkCredentials(options, 'tokens');
  const isMock = options.backend === 'mock';
  const [token, second] = options.tokens ?? [];
  if (second !== undefined) throw refusal('connect', 'a browser takes only one of "tokens"');
  if (isMock && token) throw refusal('connect', '"tokens" has no effect with the mock backend');
  const bearer = token === undefined ? undefined : bearerOf(parseToken(token));
  // The IndexedDB queue needs Web Locks and Web Crypto, which a page served over plain HTTP lacks.
  const isPersistent = browser.isSecureContext && !isMock;
  const client = new BrowserClient(options, {
    clock: hostClock,
    idleClock,
    random: hostRandom,
    // A timer would take a second in a background tab.
    defer: (work) => queueMicrotask(work),
    hosts: [isMock ? mockHost() : new FetchHost(browser.location.origin, bearer)],
    store: isPersistent ? new WriteDatabase(browser) : memoryWrites(),
    warn: options.onWarning ?? toConsole,
  });
  return withOptionChecks(client);
}
