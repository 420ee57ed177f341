/**
 * The loopback server to which the provider redirects the browser (RFC 8252, section 7.3).
 * @module
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { BzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';

export interface Redirect {
  /** Providers compare it as text, so only a missing port differs from what the user typed. */
  readonly uri: string;
  /** The URI with the provider's response in its query. */
  readonly response: Promise<URL>;
  close(): void;
}

const LOOPBACK_URI = /^(http:\/\/(?:127\.0\.0\.1|localhost|\[::1\]))(?::(\d+))?(\/[^?#]*)?$/;

/**
 * @param uri gets a free port if it has none.
 * @param state any web page can send requests to loopback, so those without this value are ignored.
 * @throws BAD_USAGE.
 */
export async function awaitRedirect(uri: string, state: string): Promise<Redirect> {
  const [, origin, typedPort = '0', path = ''] = LOOPBACK_URI.exec(uri) ?? [];
  if (origin === undefined || !URL.canParse(uri)) {
    throw new BzzzError('BAD_USAGE', `invalid value for --redirect-uri: ${quoted(uri)}`, {
      hint: 'specify an http:// URL on 127.0.0.1, localhost or [::1], such as http://localhost:8250/callback',
    });
  }
  const url = new URL(uri);
  const { promise: response, resolve } = Promise.withResolvers<URL>();
  const server = createServer((incoming, outgoing) => {
    const received = new URL(url);
    received.search = /\?.*/.exec(incoming.url ?? '')?.[0] ?? '';
    const isExpected = received.searchParams.get('state') === state;
    if (isExpected) outgoing.once('close', () => resolve(received));
    outgoing
      .writeHead(isExpected ? 200 : 400, {
        'content-type': 'text/plain',
        'cache-control': 'no-store',
      })
      .end(
        isExpected
          ? 'You can close this tab. The terminal shows the result of bzzz login.\n'
          : 'This page does not belong to the running bzzz login.\n',
      );
  });
  server.maxConnections = 64;
  server.listen(Number(typedPort), url.hostname === '[::1]' ? '::1' : '127.0.0.1');
  await once(server, 'listening').catch((cause: unknown) => {
    throw new BzzzError('BAD_USAGE', `cannot listen on ${url.host} for the browser's redirect`, {
      hint: 'stop the program that uses the port, or choose another with --redirect-uri',
      cause,
    });
  });
  url.port = `${(server.address() as AddressInfo).port}`;
  const sent = Number(typedPort) === 0 ? `${origin}:${url.port}${path}` : uri;
  return { uri: sent, response, close: () => server.close().closeAllConnections() };
}
