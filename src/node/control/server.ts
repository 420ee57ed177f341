/**
 * Serves the control API over HTTP/1.1 on the owner's socket, on that of the group, and on the
 * network, where the latter two are set. One HTTP server has the connections of all.
 * @module
 */
import { createServer, type Server } from 'node:http';
import { createServer as createEntry, type Server as Entry } from 'node:net';
import type { Duplex } from 'node:stream';
import { getRequestListener } from '@hono/node-server';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Logger, Service } from '../../base/ports.ts';
import { Callers, type NetworkCallers } from '../access/callers.ts';
import { Knocks } from '../access/knocks.ts';
import type { HttpListener } from '../access/listener.ts';
import { type AppDependencies, createApp } from './app.ts';
import type { NodeServices } from './services.ts';
import { watchBody } from './slow-clients.ts';
import { listenAt, type SocketPlace } from './socket.ts';

export interface ControlOptions {
  readonly socketPath: string;
  /** The socket of the daemon's group. Without it there is none. */
  readonly groupSocketPath?: string | undefined;
  readonly version: string;
  /** Time limit for the request line and headers. @default 5,000 */
  readonly headerMs?: number;
  /** Time limit for each 64 KiB of a body. @default 15,000 */
  readonly bodyMs?: number;
  /** Interval of comments on an idle event stream. @default 15,000 */
  readonly heartbeatMs?: number;
  /** Further connections to a socket are closed at once. @default 256 */
  readonly maxConnections?: number;
  /** Time for running requests to end after `stop`. @default 1,000 */
  readonly graceMs?: number;
}

export interface ControlDependencies {
  services(): Promise<NodeServices>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Writes the acts of clients to the audit log. */
  readonly record: AppDependencies['record'];
  readonly auditsReads?: AppDependencies['auditsReads'];
  /** Without it the API is on the sockets only. */
  readonly network?: NetworkEntry | undefined;
}

interface NetworkEntry extends NetworkCallers {
  readonly listener: Pick<HttpListener, 'start' | 'stop' | 'authenticated'>;
}

const MAX_HEADER_BYTES = 16_384;
const MAX_CONNECTIONS = 256;
/** The error that Node itself reports for late headers. */
const TOO_SLOW = Object.assign(new Error('the request did not come'), {
  code: 'ERR_HTTP_REQUEST_TIMEOUT',
});

/** Creates the server. It listens from `start` to `stop`. */
export function createControlServer(options: ControlOptions, deps: ControlDependencies): Service {
  const stopping = new AbortController();
  const { network } = deps;
  const callers = new Callers(deps.clock, network);
  const app = createApp({
    ...deps,
    version: options.version,
    heartbeatMs: options.heartbeatMs ?? 15_000,
    stopping: stopping.signal,
    callers,
  });
  const headerMs = options.headerMs ?? LIMITS.controlHeaderMs;
  const bodyMs = options.bodyMs ?? LIMITS.controlBodyMs;
  const listener = getRequestListener(app.fetch, {
    ...{ overrideGlobalObjects: false, hostname: 'bzzz' },
  });
  const knocks = network && new Knocks(network.strangers, () => deps.clock.now());
  const refuse = (error: NodeJS.ErrnoException, socket: Duplex): void =>
    // Strangers could fill the log.
    refuseConnection(deps.log, callers.isFromAfar(socket) ? 'debug' : 'warn', error, socket);
  const server = createServer(
    {
      headersTimeout: headerMs,
      requestTimeout: 0,
      // With Node's default of 30 s, late headers would be noticed far too late.
      connectionsCheckingInterval: Math.max(50, Math.floor(headerMs / 5)),
      maxHeaderSize: MAX_HEADER_BYTES,
    },
    (incoming, outgoing) => {
      const { socket } = incoming;
      callers.restrict(incoming);
      if (callers.isFromAfar(socket) && knocks?.admits(incoming, outgoing) === false) return;
      if (!incoming.complete) {
        watchBody(incoming, outgoing, bodyMs, () => {
          if (outgoing.headersSent) socket.destroy();
          else refuse(TOO_SLOW, socket);
        });
      }
      return listener(incoming, outgoing);
    },
  );
  // All other connections were noted before the server got them.
  server.on('connection', (socket) => callers.came(socket, 'owner'));
  const group = createEntry({ allowHalfOpen: true, noDelay: true }, (socket) => {
    callers.came(socket, 'group');
    server.emit('connection', socket);
  });
  for (const entry of [server, group]) {
    entry.maxConnections = options.maxConnections ?? MAX_CONNECTIONS;
    entry.on('drop', () =>
      deps.log.warn(
        { hint: 'see which programs keep connections open' },
        'a program was turned away at the control socket: too many are connected',
      ),
    );
  }
  server.on('clientError', refuse);
  const { socketPath, groupSocketPath } = options;
  return {
    name: 'control',
    async start() {
      await open(server, { path: socketPath, access: 'owner' }, deps.log);
      if (groupSocketPath !== undefined) {
        await open(group, { path: groupSocketPath, access: 'group' }, deps.log);
      }
      await network?.listener.start((connection) => {
        callers.came(connection, 'network');
        server.emit('connection', connection);
      });
    },
    async stop() {
      stopping.abort();
      const graceMs = options.graceMs ?? 1_000;
      await Promise.all([close(server, group, graceMs), network?.listener.stop(graceMs)]);
    },
  };
}

/** Closes a connection whose request is slow, too large in its headers, or not HTTP. */
function refuseConnection(
  log: Logger,
  level: 'warn' | 'debug',
  error: NodeJS.ErrnoException,
  socket: Duplex,
): void {
  log[level](
    { code: error.code ?? error.name },
    'a program sent something to the control socket that is not HTTP',
  );
  const status =
    error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
      ? '408 Request Timeout'
      : error.code === 'HPE_HEADER_OVERFLOW'
        ? '431 Request Header Fields Too Large'
        : '400 Bad Request';
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const answer = `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`;
  // Without `destroy`, a slow client could keep its half of the connection open.
  socket.end(answer, () => socket.destroy());
}

async function open(entry: Entry, place: SocketPlace, log: Logger): Promise<void> {
  await listenAt(entry, place);
  entry.on('error', (err) =>
    log.error(
      { err, hint: 'start the daemon again' },
      'the control socket failed: commands may not reach this daemon',
    ),
  );
  log.info({ path: place.path }, 'control socket open');
}

/** Lets running requests end for `graceMs`, then closes their connections. */
async function close(server: Server, group: Entry, graceMs: number): Promise<void> {
  const open = [server, group].filter((entry) => entry.listening);
  const closed = open.map((entry) => new Promise<void>((done) => entry.close(() => done())));
  server.closeIdleConnections();
  const timer = setTimeout(() => server.closeAllConnections(), graceMs);
  await Promise.all(closed);
  clearTimeout(timer);
}
