/**
 * Connecting to a daemon when some of its addresses, or some of several daemons, hang or refuse
 * connections.
 */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { createServer as createTlsServer } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { hostCertificate } from '../../src/auth/listener/certificate.ts';
import type { Clock } from '../../src/base/ports.ts';
import { formatToken } from '../../src/base/token-text.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { type ConnectOptions, connect } from '../../src/client/node/connect.ts';
import { dial } from '../../src/client/node/dial.ts';
import { type Endpoint, readEndpoints } from '../../src/client/node/endpoints.ts';
import { raceAttempts } from '../../src/client/node/happy-eyeballs.ts';
import type { Connector } from '../../src/client/types.ts';
import { signed } from '../api/fake-node.ts';
import { NetworkHarness } from '../auth/harness.ts';
import { freePort } from '../support/free-port.ts';
import { testClock } from '../support/world.ts';

/** A listener that is not the daemon. */
interface Other {
  readonly place: string;
  /** The number of connections so far. */
  count: number;
  readonly open: Set<Socket>;
}

let daemon: NetworkHarness;
let good: string;
let bearer: string;
const cleanups: (() => unknown)[] = [];

beforeAll(async () => {
  daemon = await NetworkHarness.start();
  good = `127.0.0.1:${daemon.port}`;
  bearer = await daemon.token('program', [
    { scope: 'read' },
    { scope: 'sign', key: null, name: '' },
  ]);
});
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
  await daemon.stop();
});

async function listen(server: Server, host = '127.0.0.1', port?: number): Promise<Other> {
  const chosen = port ?? (await freePort());
  const other: Other = { place: `${host}:${chosen}`, count: 0, open: new Set() };
  server.on('connection', (socket: Socket) => {
    other.count++;
    other.open.add(socket);
    socket.on('error', () => undefined).on('close', () => other.open.delete(socket));
  });
  await new Promise<void>((done) => server.listen(chosen, host, done));
  cleanups.push(() => {
    for (const socket of other.open) socket.destroy();
    server.close();
  });
  return other;
}

const silentServer = (): Server => createServer((socket) => socket.resume());

async function silent(count: number): Promise<readonly Other[]> {
  const all: Other[] = [];
  while (all.length < count) all.push(await listen(silentServer()));
  return all;
}

function otherHostServer(): Server {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const names = ['127.0.0.1'];
  const cert = hostCertificate({
    key: privateKey,
    names,
    nowMs: Date.now(),
    serial: randomBytes(16),
  });
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
  return createTlsServer({ key, cert }, (socket) => socket.on('error', () => undefined).resume());
}

const refusing = async (): Promise<string> => `127.0.0.1:${await freePort()}`;
const addressesOf = (others: readonly Other[]): string[] =>
  others.map(({ place: address }) => address);
const total = (others: readonly Other[]): number => others.reduce((n, { count }) => n + count, 0);

function token(endpoints: readonly string[], pin = daemon.access.identity().pin): string {
  const [id = '', secret = ''] = bearer.split('.');
  return formatToken({ id, secret, pin, endpoints });
}

function endpointOf(addresses: readonly string[]): Endpoint {
  const [endpoint] = readEndpoints([], [token(addresses)], []);
  if (endpoint === undefined) throw new Error('the token has no endpoint');
  return endpoint;
}

function connectWith(options: ConnectOptions): Connector {
  const outbox = join(daemon.dir, 'outbox');
  const bzzz = connect({ backend: 'real', retryAttempts: 0, outbox, ...options });
  cleanups.push(() => bzzz.close());
  return bzzz;
}

it("sends the first request although the host's TLS session tickets are still unread", async () => {
  const { key, certificate } = daemon.access.identity();
  const cert = certificate(['127.0.0.1'], Date.now());
  const server = createTlsServer({ key, cert, noDelay: true }, (socket) =>
    socket.on('error', () => undefined).once('data', () => socket.end('HTTP/1.1 204 OK\r\n\r\n')),
  );
  const { place } = await listen(server);
  const [{ socket }] = await Promise.all([
    dial(endpointOf([place])),
    once(server, 'secureConnection'),
  ]);
  // By then the server has sent its tickets, but the event loop has not polled for them.
  await setImmediate();
  const [response] = await once(request({ createConnection: () => socket }).end(), 'response');
  expect(response.statusCode).toBe(204);
});

it('starts all overdue attempts at once when the event loop lags', async () => {
  const time = testClock();
  const clock: Clock = { ...time, after: (ms, fn) => time.after(ms + 200, fn) };
  const startedAt: number[] = [];
  const since = time.now();
  const start = (): Promise<void> =>
    startedAt.push(time.now() - since) < 31 ? new Promise(() => undefined) : Promise.resolve();
  const race = raceAttempts(
    Array.from({ length: 31 }, () => ({ start, headStartMs: 25 })),
    { clock },
  );
  time.advance(10_000);
  await race;
  expect(startedAt.filter((ms, i) => ms < 25 * i || ms > 25 * i + 200)).toEqual([]);
});

// These tests open many connections under the default timeout, so they do not share the event loop.
describe('a host with many addresses', () => {
  it.each([3, 30])(
    'is reached despite %i silent addresses, with default options',
    async (count) => {
      const others = await silent(count);
      const wrong = [await refusing(), (await listen(otherHostServer())).place];
      const bzzz = connectWith({ tokens: [token([...addressesOf(others), ...wrong, good])] });
      expect(await bzzz.call('GET /v1/status')).toMatchObject({ cluster: 'lab' });
      // The losing attempts are closed.
      await vi.waitFor(() => expect(others.filter(({ open }) => open.size > 0)).toEqual([]), 5_000);
    },
  );
});

describe.concurrent('a host with several addresses', () => {
  it('is dialled at the last working address first, also by the CLI', async () => {
    const others = await silent(3);
    const endpoint = endpointOf([...addressesOf(others), good]);
    const client = new ControlClient({ socketPath: '', endpoint, timeoutMs: 5_000 });
    await client.call('GET', '/v1/status');
    expect(total(others)).toBe(3);
    // Each call opens a connection. A stalled machine may start a few second attempts.
    for (let i = 0; i < 10; i++) await client.call('GET', '/v1/status');
    expect(total(others)).toBeLessThan(3 + 10);
  });

  it('is reached at another IP address of its name when the last working one fails', async () => {
    const port = await freePort();
    const first = silentServer();
    await listen(first, '127.0.0.2', port);
    const second = await listen(silentServer(), '127.0.0.3', port);
    const [endpoint] = readEndpoints([`http://attic.test:${port}`], [], []);
    const resolve = async () => ['127.0.0.2', '127.0.0.3'];
    const peer = async (): Promise<string | undefined> => {
      const { socket, hostHeader: called } = await dial(endpoint as Endpoint, { resolve });
      expect(called).toBe(`attic.test:${port}`);
      const { remoteAddress } = socket;
      socket.destroy();
      return remoteAddress;
    };
    expect(await peer()).toBe('127.0.0.2');
    first.close();
    expect(await peer()).toBe('127.0.0.3');
    await listen(silentServer(), '127.0.0.2', port);
    expect(await peer()).toBe('127.0.0.3');
    expect(second.count).toBeGreaterThan(0);
  });

  it('is reached by a name that also resolves to a silent address and to another host', async () => {
    await listen(silentServer(), '127.0.0.2', daemon.port);
    await listen(otherHostServer(), '127.0.0.3', daemon.port);
    const resolve = async () => ['127.0.0.2', '127.0.0.3', '127.0.0.1'];
    const connection = await dial(endpointOf([`attic.test:${daemon.port}`]), { resolve });
    expect([connection.socket.remoteAddress, connection.bearer]).toEqual(['127.0.0.1', bearer]);
    connection.socket.destroy();
  });

  it('is reached although the lookup of its first name hangs', async () => {
    const resolve = () => new Promise<never>(() => undefined);
    const connection = await dial(endpointOf([`attic.test:${daemon.port}`, good]), { resolve });
    expect(connection.bearer).toBe(bearer);
    connection.socket.destroy();
  });

  it('that all fail produces an error with each reason and the option to set', async () => {
    const [mute] = addressesOf(await silent(1));
    const [shut, { place: foreign }] = [await refusing(), await listen(otherHostServer())];
    const bzzz = connectWith({ tokens: [token([String(mute), shut, foreign])], timeoutMs: 30_000 });
    const error = await bzzz.call('GET /v1/status').catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({
      code: 'DAEMON_UNREACHABLE',
      details: { sent: false },
      why: expect.stringMatching(
        `^${mute}: no response.*connection refused; ${foreign} is not the host`,
      ),
      hint: expect.stringMatching(/`endpoints` option, BZZZ_ENDPOINT/),
    });
  });

  it('asks for a token if its self-signed certificate cannot be checked without one', async () => {
    const [endpoint] = readEndpoints([`https://${good}`], [], []);
    if (endpoint === undefined) throw new Error('the URL has no endpoint');
    await expect(dial(endpoint)).rejects.toMatchObject({
      code: 'DAEMON_UNREACHABLE',
      hint: expect.stringContaining('BZZZ_TOKEN_FILE'),
    });
  });

  it('is no longer dialled after the caller aborts', async () => {
    const others = await silent(1);
    const abort = new AbortController();
    const dialling = dial(endpointOf(addressesOf(others)), { signal: abort.signal });
    await vi.waitFor(() => expect(total(others)).toBe(1), 5_000);
    abort.abort(new Error('enough'));
    await expect(dialling).rejects.toThrow('enough');
  });
});

describe('several hosts, of which most are silent', () => {
  const urls = (addresses: readonly string[]): string[] =>
    addresses.map((address) => `http://${address}`);

  it('as endpoints: every kind of call reaches the responsive host', async () => {
    const others = await silent(24);
    const bzzz = connectWith({
      endpoints: urls([...addressesOf(others), good]),
      tokens: [token([good])],
    });
    for (let i = 0; i < 3; i++) {
      expect(await bzzz.call('GET /v1/status')).toMatchObject({ cluster: 'lab' });
      expect(await bzzz.sign('release', 'hello', { timeoutMs: 3_000 })).toEqual(signed('hello'));
      expect(await bzzz.sign('release', 'hello', { timeoutMs: 3_000, fresh: true })).toEqual(
        signed('hello'),
      );
    }
    await vi.waitFor(() => expect(bzzz.health().status).toBe('degraded'), 10_000);
  });

  it('as tokens: the responsive host is reached', async () => {
    const tokens = addressesOf(await silent(24)).map((address) =>
      token([address], randomBytes(32).toString('base64')),
    );
    const bzzz = connectWith({ tokens: [...tokens, token([good])] });
    expect(await bzzz.call('GET /v1/status')).toMatchObject({ cluster: 'lab' });
  });

  it('a call that times out names the option and reports that nothing was sent', async () => {
    const endpoints = urls(addressesOf(await silent(2)));
    const bzzz = connectWith({ endpoints, tokens: [token([good])], timeoutMs: 100 });
    await expect(bzzz.call('GET /v1/status')).rejects.toMatchObject({
      code: 'TIMEOUT',
      details: { sent: false },
      hint: expect.stringContaining('`timeoutMs`'),
    });
  });
});
