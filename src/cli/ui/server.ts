/**
 * The local web server of `bzzz ui`. It serves the web UI on a loopback port, and acts as a reverse
 * proxy to the daemon's control socket or to a remote host. Other users of the machine can reach the
 * port too, so requests need a token, which the page obtains in exchange for a one-time code.
 * @module
 */

import { randomBytes, timingSafeEqual } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { parseAuthorization } from '../../auth/listener/authorization.ts';
import { checkHostAndOrigin } from '../../auth/listener/host-names.ts';
import { isLingering, lingerIfUnread } from '../../auth/listener/lingering-close.ts';
import { sha256, toHex, utf8Bytes } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { bearerOf, formatToken, type TokenText } from '../../base/token-text.ts';
import type { HostRequest } from '../../client/host.ts';
import { SERVER_META } from '../../client/local-approvals.ts';
import { dial } from '../../client/node/dial.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import { HttpHost } from '../../client/node/http-host.ts';
import type { Login } from '../../client/node/login.ts';
import { readBody } from '../../frontends/http/body.ts';
import { errorHeaders } from '../../frontends/http/envelopes.ts';
import { PAGE_PATHS, pageFile } from '../../frontends/http/page-files.ts';
import { readLogs } from '../terminal/audit-logs.ts';
import type { ControlClient } from '../terminal/client.ts';
import { userHeaders } from '../terminal/identity.ts';
import { LocalDaemon } from '../terminal/local-daemon.ts';
import { serveApprovals } from './approvals.ts';

export interface UiServer {
  /** The page's URL, with the one-time code in its fragment. */
  readonly url: string;
  stop(): void;
}

/** Reports on the one-time code. Each function is called at most once. */
export interface CodeListener {
  /** The code was exchanged for the token. */
  readonly used: () => void;
  /** The code was presented again, so two clients may know it. */
  readonly reused: () => void;
}

/** A remote host with its API token, or a function that locates the local daemon's socket. */
export type Upstream = Endpoint | (() => Promise<string>);

/** The cluster, as a user who is logged in reaches it. */
export interface UserUpstream {
  readonly login: Login;
  /** Fails over between the hosts. */
  readonly client: ControlClient;
  /** Returns a client for each current host. */
  readonly hosts: () => Promise<readonly ControlClient[]>;
}

const NAMES = ['127.0.0.1', 'localhost'];
/**
 * The scopes of the web UI on the control socket, which the daemon enforces. On a remote host, the
 * API token's scopes apply instead.
 */
const SCOPES = 'read,replace';
/**
 * The requests that are forwarded to a remote host. The API token may also allow signing,
 * decrypting and writing, but the page must not get those rights.
 */
const REMOTE_REQUEST =
  /^(?:GET |HEAD |POST \/v1\/replacements\/[\da-f]+\/(?:approve|deny)(?:\?|$))/;
/**
 * Reading the audit log or the users needs the scope `operate`, which also allows changes. Only
 * these requests get it. The pattern is matched against the raw target, which is forwarded unchanged.
 */
const OPERATE_REQUEST = /^GET \/v1\/(?:audit|access)(?:\?|$)/;
/**
 * The reads that list API tokens, or all users' totals of a key. No list of scopes includes those
 * rights, so these requests are forwarded with all the rights of the socket.
 */
const UNSCOPED_REQUEST = /^GET \/v1\/(?:tokens|keys\/(?:[\da-f]{64}\/usage|\w[\w.-]*))(?:\?|$)/;
/** The daemon's response headers that are passed on. */
const RESPONSE_HEADERS = ['content-type', 'retry-after', 'x-accel-buffering'];

const isSame = (a: string, b: string): boolean =>
  timingSafeEqual(sha256(utf8Bytes(a)), sha256(utf8Bytes(b)));

/**
 * @param port 0 selects a free port.
 * @param logHosts the hosts whose audit logs the page merges. Without it, the page reads one log.
 */
export async function serveUi(
  upstream: Upstream | UserUpstream,
  port: number,
  listener: CodeListener,
  logHosts?: UserUpstream['hosts'],
): Promise<UiServer> {
  const code = randomBytes(16).toString('hex');
  let uses = 0;
  const own: Omit<TokenText, 'endpoints'> = {
    id: toHex(randomBytes(8)),
    secret: randomBytes(32).toString('base64url'),
    pin: Buffer.alloc(32).toString('base64'),
  };
  const server = createServer((incoming, outgoing) => {
    if (isLingering(incoming.socket)) return;
    lingerIfUnread(incoming, outgoing);
    response(incoming, outgoing).catch((thrown: unknown) => {
      const failure = toBzzzError(thrown);
      if (outgoing.headersSent) return outgoing.destroy();
      // The rest of the body may be unread, so the connection is not reused.
      outgoing.writeHead(failure.http, {
        'content-type': 'application/json',
        connection: 'close',
        ...errorHeaders(failure, incoming.headers.authorization),
      });
      outgoing.end(JSON.stringify({ error: failure.toShape() }));
    });
  });

  async function response(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    checkHostAndOrigin(incoming, NAMES);
    const { authorization } = incoming.headers;
    const { pathname, searchParams } = new URL(incoming.url ?? '/', 'http://localhost');
    if (pathname === '/') {
      const { bytes, headers } = await pageFile(pathname);
      const kind = 'hosts' in upstream ? 'login' : logHosts ? 'tokens' : 'host';
      const meta = `<meta name="${SERVER_META}" content="${kind}">`;
      const html = new TextDecoder().decode(bytes).replace('</head>', `${meta}</head>`);
      outgoing.writeHead(200, headers).end(html);
    } else if (PAGE_PATHS.some((known) => known === pathname)) {
      const { bytes, headers } = await pageFile(pathname, incoming.headers['accept-encoding']);
      outgoing.writeHead(200, headers).end(bytes);
    } else if (pathname === '/session') await exchangeCode(incoming, outgoing);
    else if (
      authorization !== undefined &&
      isSame(parseAuthorization(authorization), bearerOf(own))
    ) {
      const closed = new AbortController();
      outgoing.once('close', () => closed.abort());
      if (logHosts && incoming.method === 'GET' && pathname === '/local/audit') {
        const clients = (await logHosts()).map((host) => host.until(closed.signal));
        sendJson(outgoing, await readLogs(clients, Object.fromEntries(searchParams)));
      } else if ('hosts' in upstream) await serveUser(incoming, outgoing, upstream, closed.signal);
      else await forward(incoming, outgoing, upstream, closed.signal);
    } else throw new BzzzError('NO_TOKEN', 'this tab belongs to an earlier run of `bzzz ui`');
  }

  async function exchangeCode(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const use = isSame(await readCode(incoming), code) ? ++uses : 0;
    if (use === 2) listener.reused();
    if (use !== 1) return void outgoing.writeHead(403).end();
    listener.used();
    const token = formatToken({ ...own, endpoints: [`127.0.0.1:${portOf()}`] });
    outgoing.writeHead(200, { 'content-type': 'text/plain', 'cache-control': 'no-store' });
    outgoing.end(token);
  }

  const portOf = (): number => (server.address() as AddressInfo).port;
  await new Promise<void>((done, fail) => {
    server.once('error', (cause) =>
      fail(
        new BzzzError('CONFLICT', `cannot listen on port ${port} for the web UI`, {
          cause,
          hint: 'specify another port with --port, or omit --port to use any free port',
        }),
      ),
    );
    server.listen(port, '127.0.0.1', done);
  });
  return {
    url: `http://127.0.0.1:${portOf()}/#${code}`,
    stop() {
      server.close();
      server.closeAllConnections();
    },
  };
}

/** Reads the one-time code from a request body. A longer body is cut off. */
async function readCode(incoming: IncomingMessage): Promise<string> {
  let text = '';
  for await (const part of incoming) {
    text += part;
    if (text.length > 64) break;
  }
  return text;
}

function sendJson(outgoing: ServerResponse, value: unknown): void {
  outgoing.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store' });
  outgoing.end(JSON.stringify(value));
}

function copyResponse(response: IncomingMessage, outgoing: ServerResponse): Promise<void> {
  for (const name of RESPONSE_HEADERS) {
    const value = response.headers[name];
    if (value !== undefined) outgoing.setHeader(name, value);
  }
  return pipeline(response, outgoing.writeHead(response.statusCode ?? 502));
}

/**
 * Serves the page of a user who is logged in. Only reads are forwarded, because the client would add
 * the user's signature to a signing request.
 */
async function serveUser(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { login, client, hosts }: UserUpstream,
  signal: AbortSignal,
): Promise<void> {
  const { method, url: path = '', headers } = incoming;
  if (path.startsWith('/local/')) {
    const reason = new TextDecoder().decode(await readBody(incoming, LIMITS.controlBodyBytes));
    const clients = (await hosts()).map((host) => host.until(signal));
    const result = await serveApprovals(login, clients, `${method} ${path}`, reason);
    return sendJson(outgoing, result);
  }
  if (method !== 'GET') {
    throw new BzzzError(
      'UNAUTHORISED',
      'with a login, the web UI can only read, and decide requests for keys with --approvals',
    );
  }
  const after = headers['last-event-id'];
  const resume = typeof after === 'string' ? { 'last-event-id': after } : {};
  await copyResponse(await client.until(signal).open('GET', path, {}, resume), outgoing);
}

/**
 * Forwards a request and streams the response, so that events arrive as they happen.
 *
 * To prevent request smuggling, none of the client's framing reaches the daemon: the body is read
 * first and sent with its actual length, on a connection that carries no other request.
 * @throws UNAUTHORISED, TOO_LARGE, BUSY, DAEMON_UNREACHABLE.
 */
async function forward(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<void> {
  const { method, url: path = '', headers: given } = incoming;
  if (typeof upstream !== 'function' && !REMOTE_REQUEST.test(`${method} ${path}`)) {
    throw new BzzzError(
      'UNAUTHORISED',
      'with an API token, the web UI can only read, and decide on host replacements',
    );
  }
  const body = await readBody(incoming, LIMITS.controlBodyBytes);
  const isLocal = typeof upstream === 'function';
  const host = isLocal
    ? new LocalDaemon({ socketPath: async () => ({ path: await upstream(), access: 'owner' }) })
    : new HttpHost(upstream, { dial, isUnpooled: true });
  const headers = {
    ...(!UNSCOPED_REQUEST.test(`${method} ${path}`) && {
      'x-bzzz-may': OPERATE_REQUEST.test(`${method} ${path}`) ? 'operate' : SCOPES,
    }),
    ...(isLocal && userHeaders(process.env)),
    ...(given['content-type'] && { 'content-type': given['content-type'] }),
    ...(given['last-event-id'] && { 'last-event-id': String(given['last-event-id']) }),
  };
  const { message } = await host.send({
    method: method as HostRequest['method'],
    path,
    headers,
    body,
    signal,
    isRepeatable: method === 'GET',
  });
  await copyResponse(message, outgoing);
}
