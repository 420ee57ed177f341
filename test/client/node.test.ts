/** The client's Node transports: Unix sockets, HTTP, and TLS with pinned keys. */
import { createHash, generateKeyPairSync, randomBytes, X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { hostCertificate } from '../../src/auth/listener/certificate.ts';
import { formatToken } from '../../src/base/token-text.ts';
import { connect } from '../../src/client/node/connect.ts';
import { readEndpoints } from '../../src/client/node/endpoints.ts';
import type { Connector } from '../../src/client/types.ts';
import { signed } from '../api/fake-node.ts';
import { NetworkHarness } from '../auth/harness.ts';
import { freePort } from '../support/free-port.ts';

let daemon: NetworkHarness;
let outbox: string;
beforeAll(async () => {
  daemon = await NetworkHarness.start();
  outbox = mkdtempSync(join(tmpdir(), 'bzzz-outbox-'));
});
afterAll(async () => {
  await daemon.stop();
  rmSync(outbox, { recursive: true, force: true });
});

const connectors: Connector[] = [];
afterAll(() => Promise.all(connectors.map((bzzz) => bzzz.close())));

function connectWith(options: Parameters<typeof connect>[0]): Connector {
  const bzzz = connect({ backend: 'real', retryAttempts: 0, outbox, ...options });
  connectors.push(bzzz);
  return bzzz;
}

/** Creates a complete token that lists the given ports as its endpoints. */
async function tokenFor(name: string, ...ports: readonly number[]): Promise<string> {
  const [id = '', secret = ''] = (
    await daemon.token(name, [{ scope: 'read' }, { scope: 'sign', key: null, name: '' }])
  ).split('.');
  const endpoints = ports.map((port) => `127.0.0.1:${port}`);
  return formatToken({ id, secret, pin: daemon.access.identity().pin, endpoints });
}

describe('a daemon is reached', () => {
  it('over its socket, with a kept-alive connection', async () => {
    const bzzz = connectWith({ endpoints: [join(daemon.dir, 'control.sock')] });
    for (let i = 0; i < 3; i++)
      expect(await bzzz.sign('release', 'hello')).toEqual(signed('hello'));
    const missing = connectWith({ endpoints: [`unix:${daemon.dir}/missing.sock`] });
    await expect(missing.call('GET /v1/status')).rejects.toMatchObject({
      code: 'DAEMON_UNREACHABLE',
      details: { sent: false },
      message: expect.stringContaining('missing.sock'),
    });
  });

  it("with a signature's `meta`, also together with a share", async () => {
    const bzzz = connectWith({ endpoints: [join(daemon.dir, 'control.sock')] });
    const { sign } = daemon.node;
    const notes: unknown[] = [];
    daemon.node.set('sign', async ({ meta }) => {
      notes.push(meta);
      return signed('hello');
    });
    const meta = 'a&b=c + 100% é';
    await bzzz.sign('release', 'hello', { meta });
    await bzzz.sign('release', 'hello', { meta, share: '{}' });
    await bzzz.sign('release', 'hello');
    daemon.node.set('sign', sign);
    expect(notes).toEqual([meta, meta, undefined]);
  });

  it('with only a token, at the first of its addresses that responds', async () => {
    const token = await tokenFor('addresses', await freePort(), daemon.port);
    const bzzz = connectWith({ tokens: [token] });
    expect(await bzzz.call('GET /v1/status')).toMatchObject({ cluster: 'lab' });
  });

  it('over TLS at an http endpoint, whose key selects the token', async () => {
    const other = formatToken({
      id: '0'.repeat(16),
      secret: 'a'.repeat(43),
      endpoints: ['127.0.0.1:1'],
      pin: createHash('sha256').update('another key').digest('base64'),
    });
    const tokens = [other, await tokenFor('http', daemon.port)];
    const bzzz = connectWith({ endpoints: [`http://127.0.0.1:${daemon.port}`], tokens });
    expect(await bzzz.call('GET /v1/status')).toMatchObject({ cluster: 'lab' });
    await expect(bzzz.call('GET /v1/config')).rejects.toMatchObject({ code: 'UNAUTHORISED' });
  });

  it('over plain HTTP without a token, which grants no access', async () => {
    const bzzz = connectWith({ endpoints: [`http://127.0.0.1:${daemon.port}`] });
    await expect(bzzz.call('GET /v1/status')).rejects.toMatchObject({ code: 'NO_TOKEN' });
  });
});

describe('an impostor', () => {
  let server: Server;
  let port: number;
  const received: Buffer[] = [];
  let connections = 0;

  beforeAll(async () => {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const cert = hostCertificate({
      key: privateKey,
      names: ['127.0.0.1', 'localhost'],
      nowMs: Date.now(),
      serial: randomBytes(16),
    });
    expect(new X509Certificate(cert).publicKey.asymmetricKeyType).toBe('ec');
    const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
    server = createTlsServer({ key, cert }, (socket: Socket) => {
      socket.on('error', () => undefined).on('data', (part: Buffer) => received.push(part));
    });
    server.on('connection', () => connections++);
    port = await freePort();
    await new Promise<void>((done) => server.listen(port, '127.0.0.1', done));
  });
  afterAll(() => new Promise<void>((done) => void server.close(() => done())));

  it('with another key receives no request data at any kind of endpoint', async () => {
    const token = await tokenFor('impostor', port);
    const ways = [
      { tokens: [token] },
      { tokens: [token], endpoints: [`http://127.0.0.1:${port}`] },
      { tokens: [token], endpoints: [`https://localhost:${port}`] },
    ];
    for (const way of ways) {
      const error = await connectWith(way)
        .sign('release', 'secret')
        .catch((thrown) => thrown);
      expect(error).toMatchObject({ code: 'DAEMON_UNREACHABLE', details: { sent: false } });
      // If localhost also resolves to ::1, the reason lists the failure of each address.
      expect(`${error.message}; ${error.why}`).toContain('is not the host that issued the token');
    }
    expect(connections).toBe(ways.length);
    // Let any data in flight arrive.
    await new Promise((done) => setTimeout(done, 100));
    expect(Buffer.concat(received).toString()).toBe('');
  });

  it('at one address does not prevent reaching the real host at another', async () => {
    const token = await tokenFor('beside', port, daemon.port);
    expect(await connectWith({ tokens: [token] }).sign('release', 'hello')).toEqual(
      signed('hello'),
    );
    expect(Buffer.concat(received).toString()).toBe('');
  });
});

it('a call succeeds after the daemon has closed a kept-alive connection', async () => {
  let answered = 0;
  const server = createServer((socket) => {
    socket
      .on('error', () => undefined)
      .once('data', () => {
        answered++;
        // Close without warning, as a restarting daemon does.
        socket.write(
          'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}',
        );
        setTimeout(() => socket.destroy(), 20);
      });
  });
  const port = await freePort();
  await new Promise<void>((done) => server.listen(port, '127.0.0.1', done));
  const bzzz = connectWith({ endpoints: [`http://127.0.0.1:${port}`] });
  for (let i = 1; i <= 5; i++) {
    await bzzz.call('GET /v1/status');
    expect(answered).toBe(i);
    // In some rounds the connection's FIN is still in flight.
    await new Promise((done) => setTimeout(done, 5 * i));
  }
  server.close();
});

it.each(['', 'host:8750', 'ftp://a', 'http://user@host', 'http://host/v1'])(
  '%j is not a valid endpoint',
  (text) => {
    expect(() => readEndpoints([text], [], [])).toThrow(`invalid endpoint ${text}`);
  },
);

it('signing calls that wait for approval do not block short calls', async () => {
  const waiting = new Set<string>();
  const server = createHttpServer((incoming, response) => {
    if (incoming.url?.startsWith('/v1/sign') === true) return void waiting.add(incoming.url);
    response.setHeader('content-type', 'application/json').end('{}');
  });
  const port = await freePort();
  await new Promise<void>((done) => server.listen(port, '127.0.0.1', done));
  const bzzz = connectWith({ endpoints: [`http://127.0.0.1:${port}`], timeoutMs: 2_000 });
  const signing = Array.from({ length: 100 }, (_, i) =>
    bzzz.sign(`key-${i}`, 'hello').then(
      () => 'signed',
      ({ code }) => code,
    ),
  );
  await vi.waitFor(() => expect(waiting.size).toBeGreaterThanOrEqual(64), 60_000);
  for (let i = 0; i < 100; i++) await bzzz.call('GET /v1/status');
  await bzzz.close();
  expect(new Set(await Promise.all(signing))).toEqual(new Set(['INTERRUPTED']));
  server.close();
});

it("a user with their own node never falls back to the system's daemon", async () => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-home-'));
  const dir = join(home, 'bzzz');
  mkdirSync(dir);
  writeFileSync(join(dir, 'identity.key'), '');
  const before = process.env.XDG_DATA_HOME;
  process.env.XDG_DATA_HOME = home;
  try {
    await expect(connectWith({}).call('GET /v1/status')).rejects.toMatchObject({
      why: expect.stringContaining(join(dir, 'control.sock')),
    });
  } finally {
    if (before === undefined) delete process.env.XDG_DATA_HOME;
    else process.env.XDG_DATA_HOME = before;
    rmSync(home, { recursive: true });
  }
});
