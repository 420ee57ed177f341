/**
 * Test support: serves the in-memory mock daemon and a blank page on a loopback port, for browser
 * tests.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { HostRequest } from '../../src/client/host.ts';
import { idleClock } from '../../src/client/host-clock.ts';
import { MockHost } from '../../src/client/mock.ts';

/** The content security policy is as strict as that of the daemon's own page. */
const PAGE = {
  'content-type': 'text/html; charset=utf-8',
  'content-security-policy': "default-src 'none'; script-src 'self'; connect-src 'self'",
};

export class ServedDaemon {
  readonly port: number;
  readonly #daemon = new MockHost(idleClock);
  #server: Server | undefined;
  /** The number of puts received. */
  puts = 0;

  constructor(port: number) {
    this.port = port;
  }

  async start(): Promise<void> {
    const server = createServer((request, response) => {
      // The client has aborted the request, so no response is needed.
      this.#respond(request, response).catch(() => response.destroy());
    });
    this.#server = server;
    await new Promise<void>((done) => void server.listen(this.port, '127.0.0.1', done));
  }

  /** Closes all connections. The stored records are kept. */
  async stop(): Promise<void> {
    const closed = new Promise((done) => this.#server?.close(done));
    this.#server?.closeAllConnections();
    await closed;
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url: path = '/', method, headers } = request;
    if (path === '/') {
      response.writeHead(200, PAGE).end('<!doctype html><title>page</title>');
      return;
    }
    const body = new Uint8Array(Buffer.concat(await request.toArray()));
    if (path.startsWith('/v1/records/put')) this.puts++;
    const ended = new AbortController();
    response.once('close', () => ended.abort());
    const answer = await this.#daemon.send({
      method: method as HostRequest['method'],
      path,
      body,
      signal: ended.signal,
      headers: headers as Readonly<Record<string, string>>,
      isRepeatable: false,
    });
    response.writeHead(answer.status, { 'content-type': answer.type });
    for await (const part of answer.chunks) response.write(part);
    response.end();
  }
}
