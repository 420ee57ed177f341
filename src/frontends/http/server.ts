/**
 * The HTTP/1.1 server of the API. One server handles the unix socket for the daemon's owner and, if
 * they are configured, a second socket for its unix group and the network listener. This file
 * covers the connection level: limits, timeouts and malformed HTTP.
 * @module
 */

import { randomUUID } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createEntry, type Server as Entry, type Socket } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import type { Api } from '../../api/api.ts';
import { blankTrailingReturns } from '../../auth/listener/authorization.ts';
import { Callers, type NetworkCallers } from '../../auth/listener/callers.ts';
import {
  isLingering,
  type LingerLimits,
  linger,
  lingerIfUnread,
} from '../../auth/listener/lingering-close.ts';
import { type HttpListener, SETUP_MS } from '../../auth/listener/listener.ts';
import { UnauthenticatedRequestLimit } from '../../auth/listener/request-limit.ts';
import { BzzzError } from '../../base/errors.ts';
import { HTTPS_REQUIRED } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Logger, Service } from '../../base/ports.ts';
import { keepListening, type StopListening } from '../../node/control-socket/keep-listening.ts';
import type { SocketAddress } from '../../node/control-socket/socket.ts';
import { connectionPoolSize } from '../../system/open-files.ts';
import { createApp } from './app.ts';
import { onFirstRead } from './body.ts';
import { errorBody } from './envelopes.ts';
import { watchBody } from './slow-clients.ts';

export interface ControlOptions {
  readonly socketPath: string;
  /** The socket for the daemon's unix group, if there is to be one. */
  readonly groupSocketPath?: string | undefined;
  readonly version: string;
  /** Timeout for the request line and headers. @default 5,000 */
  readonly headerMs?: number;
  /** Timeout for each 64 KiB of a body. @default 15,000 */
  readonly bodyMs?: number;
  /** Interval of keep-alive comments on an idle event stream. @default 15,000 */
  readonly heartbeatMs?: number;
  /** Connections per unix socket. Further ones get a BUSY response. @default 256 */
  readonly maxConnections?: number;
  /** Limits for discarding the body of a refused request. */
  readonly linger?: LingerLimits;
  /** How long `stop` waits for running requests. @default 1,000 */
  readonly graceMs?: number;
}

export interface ControlDeps {
  readonly api: Api;
  readonly clock: Clock;
  readonly log: Logger;
  /** While it is missing, the directory of a removed socket is not recreated. */
  readonly dataDir?: string;
  /** Without this, the API is served on the unix sockets only. */
  readonly network?: NetworkEntry | undefined;
}

interface NetworkEntry extends NetworkCallers {
  readonly listener: Pick<HttpListener, 'start' | 'stop' | 'connections' | 'isSecure'>;
}

const MAX_HEADER_BYTES = 16_384;
const MAX_CONNECTIONS = 256;
/** Clients fetch revocation lists without TLS. This matches the raw URL, so `..` cannot pass. */
const PLAIN_REQUEST = /^(?:GET|HEAD) \/ca\/\w+\/(?:cert|crl|revoked)(?:\?|$)/;
/** Imitates the error that Node reports for a header timeout. */
const TOO_SLOW = Object.assign(new Error('timed out waiting for the request'), {
  code: 'ERR_HTTP_REQUEST_TIMEOUT',
});

export interface ControlServer extends Service {
  /** Adds a network listener to a running server that has none. */
  listen(network: NetworkEntry): Promise<void>;
}

/** Creates the server. It listens from `start` to `stop`. */
export function createControlServer(options: ControlOptions, deps: ControlDeps): ControlServer {
  const stopping = new AbortController();
  let { network } = deps;
  const callers = new Callers(deps.clock, () => network);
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
    overrideGlobalObjects: false,
    hostname: 'bzzz',
    // With this option on, Hono resets the connection if the request body is still arriving 500 ms
    // after the response.
    autoCleanupIncoming: false,
  });
  let requestLimit: UnauthenticatedRequestLimit | undefined;
  const refuse = (error: NodeJS.ErrnoException, socket: Socket): void =>
    // Only debug level for network clients, which could otherwise fill the log.
    refuseConnection(deps, callers.isFromNetwork(socket) ? 'debug' : 'warn', error, socket);
  /**
   * Connections whose first request had a stray CR removed from its `Authorization` header. Later
   * requests could not be repaired in this way, so these connections are closed after one response.
   */
  const singleUse = new WeakSet<Socket>();
  const serve = (incoming: IncomingMessage, outgoing: ServerResponse, expects = false): void => {
    const { socket } = incoming;
    if (isLingering(socket)) return;
    callers.restrict(incoming);
    if (callers.isFromNetwork(socket) && requestLimit?.admits(incoming, outgoing) === false) return;
    if (singleUse.has(socket)) outgoing.shouldKeepAlive = false;
    lingerIfUnread(incoming, outgoing, options.linger);
    const isInsecure = callers.isFromNetwork(socket) && !network?.listener.isSecure(socket);
    if (isInsecure && !PLAIN_REQUEST.test(`${incoming.method} ${incoming.url}`)) {
      outgoing.writeHead(400, { connection: 'close', 'content-type': 'text/plain' });
      outgoing.end(`${HTTPS_REQUIRED}\n`);
      return;
    }
    const watch = (): void =>
      watchBody(incoming, outgoing, bodyMs, (reason) => {
        if (outgoing.headersSent) socket.destroy();
        else refuse(Object.assign(new Error(reason), { code: TOO_SLOW.code }), socket);
      });
    if (expects) {
      onFirstRead(incoming, () => {
        outgoing.writeContinue();
        watch();
      });
    } else {
      // Most bodies arrive with their headers, and are parsed right after this call. Their timers
      // would only keep finished requests in memory.
      setImmediate(() => {
        if (!incoming.complete) watch();
      });
    }
    void listener(incoming, outgoing);
  };
  const server = createServer(
    {
      headersTimeout: headerMs,
      requestTimeout: 0,
      connectionsCheckingInterval: LIMITS.timerMs,
      maxHeaderSize: MAX_HEADER_BYTES,
    },
    serve,
  );
  // With Node's default of 30 s, header timeouts would be noticed far too late.
  checkWhileConnected(server, Math.max(50, Math.floor(headerMs / 5)));
  server.on('checkContinue', (incoming, outgoing) => serve(incoming, outgoing, true));
  server.on('clientError', (error, socket) => refuse(error, socket as Socket));
  const group = createEntry({ allowHalfOpen: true, noDelay: true }, (socket) => {
    callers.register(socket, 'group');
    limitGroup(socket);
    server.emit('connection', socket);
  });
  const limit = options.maxConnections ?? MAX_CONNECTIONS;
  const limitOwner = limitConnections(server, limit, callers, deps.log);
  const limitGroup = limitConnections(group, limit, callers, deps.log);
  server.on('connection', (socket) => {
    // Group and network connections are already registered, so any other is the owner's.
    if (callers.register(socket, 'owner')) limitOwner(socket);
  });
  const { socketPath, groupSocketPath } = options;
  const listen = (entry: NetworkEntry): Promise<void> => {
    network = entry;
    requestLimit = new UnauthenticatedRequestLimit(entry.rateLimiter, () => deps.clock.now());
    return entry.listener.start((connection) =>
      peek(connection, Math.max(headerMs, SETUP_MS), (bytes) => {
        if (blankTrailingReturns(bytes)) singleUse.add(connection);
        callers.register(connection, 'network');
        server.emit('connection', connection);
      }),
    );
  };
  const sockets: StopListening[] = [];
  return {
    name: 'control',
    listen,
    async start() {
      sockets.push(await open(server, { path: socketPath, access: 'owner' }, deps));
      if (groupSocketPath !== undefined) {
        sockets.push(await open(group, { path: groupSocketPath, access: 'group' }, deps));
      }
      if (network !== undefined) await listen(network);
    },
    async stop() {
      stopping.abort();
      const graceMs = options.graceMs ?? 1_000;
      await Promise.all([close(server, sockets, graceMs), network?.listener.stop(graceMs)]);
    },
  };
}

/**
 * Lets Node check for header timeouts only while a client is connected, so that the check does not
 * wake an idle daemon. Node restarts that timer with the current interval on each `listening` event.
 */
function checkWhileConnected(server: Server, intervalMs: number): void {
  let connections = 0;
  const checkEvery = (connectionsCheckingInterval: number): void => {
    if (server.listening) Object.assign(server, { connectionsCheckingInterval }).emit('listening');
  };
  server.on('connection', (socket) => {
    if (connections++ === 0) checkEvery(intervalMs);
    socket.once('close', () => {
      if (--connections === 0) checkEvery(LIMITS.timerMs);
    });
  });
}

/**
 * Limits the connections to a unix socket. Those above `limit` get a BUSY response. If too many
 * connections are waiting for that response, further ones are dropped.
 * @returns the function to call with each new connection.
 */
function limitConnections(
  entry: Entry,
  limit: number,
  callers: Callers,
  log: Logger,
): (socket: Socket) => void {
  const warn = (): void =>
    log.warn(
      { hint: 'check which clients are keeping connections open' },
      'rejected a connection on the control socket: too many connections',
    );
  entry.maxConnections = limit + connectionPoolSize();
  entry.on('drop', warn);
  let served = 0;
  return (socket) => {
    if (served < limit) {
      served++;
      socket.once('close', () => served--);
    } else {
      callers.markOverLimit(socket);
      warn();
    }
  };
}

/**
 * Passes a connection's first bytes to `inspect` without consuming them. Closes the connection if
 * no bytes arrive in time.
 */
function peek(socket: Socket, limitMs: number, inspect: (bytes: Buffer) => void): void {
  const close = (): void => void socket.destroy();
  const timeout = setTimeout(close, limitMs);
  const read = (): void => {
    const bytes: Buffer | null = socket.read();
    if (bytes === null) return;
    clearTimeout(timeout);
    socket.off('readable', read).off('end', close);
    socket.unshift(bytes);
    inspect(bytes);
  };
  socket.on('readable', read).on('end', close).on('error', close);
  socket.once('close', () => clearTimeout(timeout));
  read();
}

/** Closes a connection whose request is too slow, has oversized headers, or is not HTTP. */
function refuseConnection(
  { log, clock }: Pick<ControlDeps, 'log' | 'clock'>,
  level: 'warn' | 'debug',
  error: NodeJS.ErrnoException,
  socket: Socket,
): void {
  // The parser reports its error again for each discarded chunk.
  if (isLingering(socket)) return;
  // The client has disconnected, as in `bzzz get ADDRESS | head`.
  if (error.code === 'ECONNRESET' || error.code === 'EPIPE') {
    socket.destroy();
    return;
  }
  log[level](
    { code: error.code ?? error.name },
    'received an invalid HTTP request on the control socket',
  );
  const status =
    error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
      ? '408 Request Timeout'
      : error.code === 'HPE_HEADER_OVERFLOW'
        ? '431 Request Header Fields Too Large'
        : '400 Bad Request';
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  const head = `HTTP/1.1 ${status}\r\nConnection: close\r\n`;
  if (error.code === TOO_SLOW.code) {
    // Without `destroy`, a slow client could keep its half of the connection open.
    const body = `${error.message}\n`;
    const fields = `Content-Type: text/plain\r\nContent-Length: ${Buffer.byteLength(body)}`;
    socket.end(`${head}${fields}\r\n\r\n${body}`, () => socket.destroy());
    return;
  }
  const refusal = new BzzzError('BAD_REQUEST', 'the request is not valid HTTP', {
    why: error.message,
    hint: 'check that the headers contain no line breaks and do not exceed 16 KiB in total',
  });
  const at = { path: '', requestId: randomUUID(), wallMs: clock.wallMs(), ucxi: false };
  const body = JSON.stringify(errorBody(refusal, at));
  const length = Buffer.byteLength(body);
  socket.write(`${head}Content-Type: application/json\r\nContent-Length: ${length}\r\n\r\n${body}`);
  linger(socket);
}

async function open(
  entry: Entry,
  address: SocketAddress,
  deps: ControlDeps,
): Promise<StopListening> {
  const { log } = deps;
  const stop = await keepListening(entry, address, {
    ...deps,
    report: (text) => log.warn({}, text),
  });
  entry.on('error', (err) => log.warn({ err }, 'cannot accept a connection on the control socket'));
  log.info({ path: address.path }, 'listening on the control socket');
  return stop;
}

/** Waits up to `graceMs` for running requests, then closes their connections. */
async function close(
  server: Server,
  sockets: readonly StopListening[],
  graceMs: number,
): Promise<void> {
  const closed = sockets.map((stop) => stop());
  server.closeIdleConnections();
  const timer = setTimeout(() => server.closeAllConnections(), graceMs);
  await Promise.all(closed);
  clearTimeout(timer);
}
