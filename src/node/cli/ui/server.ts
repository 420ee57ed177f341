/**
 * Serves the page on a loopback port for the time of `bzzz ui`, and passes its requests on to the
 * daemon's socket. Other users of this machine reach the port too, so the page needs a token: it
 * gets one for a code that is good once.
 * @module
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { sha256, toHex, utf8Bytes } from '../../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { bearerOf, formatToken, type TokenText } from '../../../base/token-text.ts';
import { checkCalled } from '../../access/host-names.ts';
import { PAGE_PATHS, pageFile } from '../../control/page-files.ts';

export interface UiServer {
  /** With the code behind `#`. */
  readonly url: string;
  stop(): void;
}

const NAMES = ['127.0.0.1', 'localhost'];
/** What the page may do; the daemon sees to it. The rest is typed. */
const MAY = 'read,approve';

const isSame = (a: string, b: string): boolean =>
  timingSafeEqual(sha256(utf8Bytes(a)), sha256(utf8Bytes(b)));

/**
 * @param socketPath finds the daemon's socket anew for each request.
 * @param port 0 for one that is free.
 */
export async function serveUi(socketPath: () => Promise<string>, port: number): Promise<UiServer> {
  let code: string | undefined = randomBytes(16).toString('hex');
  const own: Omit<TokenText, 'endpoints'> = {
    id: toHex(randomBytes(8)),
    secret: randomBytes(32).toString('base64url'),
    pin: Buffer.alloc(32).toString('base64'),
  };
  const server = createServer((incoming, outgoing) => {
    answer(incoming, outgoing).catch((thrown: unknown) => {
      const { http, message, code: error } = toBzzzError(thrown);
      if (outgoing.headersSent) return outgoing.destroy();
      outgoing.writeHead(http, { 'content-type': 'application/json' });
      outgoing.end(JSON.stringify({ error: { code: error, message } }));
    });
  });

  async function answer(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    checkCalled(incoming.headers, NAMES);
    const { pathname } = new URL(incoming.url ?? '/', 'http://localhost');
    if (PAGE_PATHS.some((known) => known === pathname)) {
      const { bytes, headers } = await pageFile(pathname, incoming.headers['accept-encoding']);
      outgoing.writeHead(200, headers).end(bytes);
    } else if (pathname === '/session') await beginSession(incoming, outgoing);
    else if (isSame(incoming.headers.authorization ?? '', `Bearer ${bearerOf(own)}`)) {
      await passOn(incoming, outgoing, await socketPath());
    } else throw new BzzzError('NO_TOKEN', 'open the link that `bzzz ui` printed last');
  }

  async function beginSession(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const given = await textOf(incoming);
    const isGood = code !== undefined && isSame(given, code);
    if (!isGood) return void outgoing.writeHead(403).end();
    code = undefined;
    const token = formatToken({ ...own, endpoints: [`127.0.0.1:${portOf()}`] });
    outgoing.writeHead(200, { 'content-type': 'text/plain', 'cache-control': 'no-store' });
    outgoing.end(token);
  }

  const portOf = (): number => (server.address() as AddressInfo).port;
  await new Promise<void>((done, fail) => {
    server.once('error', (cause) =>
      fail(
        new BzzzError('CONFLICT', `the page cannot have port ${port}`, {
          ...{ cause, hint: 'give another one with --port; without it, one that is free is taken' },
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

/** A code is short; of anything longer only the beginning is read. */
async function textOf(incoming: IncomingMessage): Promise<string> {
  let text = '';
  for await (const part of incoming) {
    text += part;
    if (text.length > 64) break;
  }
  return text;
}

/** Streams the request and its answer, so that events arrive as they come. */
function passOn(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  socketPath: string,
): Promise<void> {
  return new Promise((done, fail) => {
    const { method, url, headers } = incoming;
    const passed = request(
      {
        ...{ socketPath, method, path: url },
        headers: {
          ...{ host: 'bzzz', 'x-bzzz-may': MAY },
          ...(headers['content-type'] && { 'content-type': headers['content-type'] }),
          ...(headers['content-length'] && { 'content-length': headers['content-length'] }),
          ...(headers['last-event-id'] && { 'last-event-id': headers['last-event-id'] }),
        },
      },
      (answer) => {
        const type = answer.headers['content-type'] ?? 'application/json';
        outgoing.writeHead(answer.statusCode ?? 502, { 'content-type': type });
        answer.pipe(outgoing);
        answer.once('error', () => outgoing.destroy());
        answer.once('end', done);
      },
    );
    passed.once('error', fail);
    outgoing.once('close', () => passed.destroy());
    incoming.pipe(passed);
  });
}
