/** What the listener allows anonymous clients of a managed CA. The CA itself is a stand-in. */

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeEach, expect, it } from 'vitest';
import { Api } from '../../src/api/api.ts';
import type { NodeContext } from '../../src/api/core/context.ts';
import { openNetworkAccess } from '../../src/auth/listener/network-access.ts';
import { createControlServer } from '../../src/frontends/http/server.ts';
import { noDepartures } from '../support/departures.ts';
import { quietLogger, testClock } from '../support/world.ts';

const clock = testClock();
const env = { clock, log: quietLogger };
const node = {
  roster: { status: 'member' },
  authorities: {
    get: async (keyId: string) => ({
      state: {
        key: { keyId, ca: { kind: keyId === 'ssh' ? 'ssh' : 'x509' } },
        chain: { certificates: [Buffer.of(1)] },
        lists: { state: { newest: { encoded: Buffer.alloc(keyId === 'big' ? 4e6 : 4, 'list') } } },
      },
    }),
  },
  listenerCertificates: { ownerOf: (name: string) => `owner of ${name}` },
  acme: {
    handle: ({ path, siteOwner }: { path: string; siteOwner: string }) =>
      sleep(path.endsWith('slow') ? 1_500 : 0, {
        status: 200,
        headers: {},
        body: path.endsWith('owner') ? siteOwner : 'done',
      }),
  },
};
const suspended = Promise.withResolvers<void>();
const dataDir = await mkdtemp(join(tmpdir(), 'bzzz-http-'));
const files = { dataDir, httpCertificate: undefined, httpKey: undefined };
const network = (await openNetworkAccess(
  { ...files, httpListen: '127.0.0.1:0', httpNames: [], listen: [] },
  {
    ...env,
    check: () => expect.fail('no token is checked'),
    caSites: () => ({
      names: ['ca.lab'],
      contextFor: async (name) =>
        name === 'new.lab' ? new Promise<never>(() => suspended.resolve()) : undefined,
    }),
  },
))!;
const context = async () =>
  ({ node: { ...node, departures: noDepartures } }) as unknown as NodeContext;
const api = new Api({ clock, context, record: () => {}, auditsReads: () => false });
const server = createControlServer(
  { socketPath: join(dataDir, 'sock'), version: '', graceMs: 0, headerMs: 1_000, bodyMs: 1_000 },
  { ...env, api, network },
);
await server.start();
let remoteAddress = '';
/** Stands in for the peer port, and makes connections appear to come from another host. */
const shared = createServer((socket) => {
  Object.defineProperty(socket, 'remoteAddress', { value: remoteAddress });
  network.listener.acceptShared(socket, 'http');
}).listen(0, '127.0.0.1');
await once(shared, 'listening');
const agent = new Agent({ keepAlive: true, rejectUnauthorized: false });

beforeEach(() => {
  remoteAddress = '192.0.2.1';
  clock.advance(60_000);
});
afterAll(async () => {
  agent.destroy();
  shared.close();
  await server.stop();
  await rm(dataDir, { recursive: true });
});

/** Pipelines requests from a remote client without TLS. */
function plain(...lines: readonly string[]): Promise<string> {
  const socket = connect((shared.address() as AddressInfo).port, '127.0.0.1');
  const heads = lines.map((line) => `${line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: x\r\n`);
  socket.write(`${heads.join('\r\n')}Connection: close\r\n\r\n`);
  return text(socket);
}

async function secure(line: string, headers = {}): Promise<string> {
  const [method, path] = line.split(' ');
  const options = { method, path, agent, headers: { host: 'ca.lab:4750', ...headers } };
  const sent = request(`https://${network.listener.endpoints[0]}`, options);
  sent.end(method === 'POST' ? '{}' : undefined);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return `${response.statusCode} ${await text(response)}`;
}

it("serves a CA's files over plain HTTP, and under any name", async () => {
  expect(await plain('GET /ca/tls/crl')).toMatch(/ 200 .*pkix-crl.*\nlist$/s);
  expect(await plain('HEAD /ca/tls/crl')).toMatch(/ 200 .*content-length: 4\r.*\n$/is);
  expect(await plain('GET /ca/tls/cert')).toMatch('BEGIN CERTIFICATE');
  expect(await plain('GET /ca/ssh/revoked?now')).toMatch(/\nlist$/);
  expect(await plain('GET /ca/ssh/crl')).toMatch(/ 404 .*no X.509 revocation list/s);
  expect(await secure('GET /ca/tls/crl', { host: 'former.lab' })).toBe('200 list');
});

it.each([
  'GET /livez',
  'GET /acme/tls/directory',
  'POST /ca/tls/crl',
  'GET /ca/tls/crl/../../../livez',
  'GET /ca/%2e%2e/cert',
  'GET /livez?/ca/tls/crl',
])('needs TLS for %s, also after a download', async (line) => {
  expect(await plain('GET /ca/tls/crl', line)).toMatch(/ 200 .* 400 .*must use HTTPS/s);
});

it("accepts a CA's name for ACME, but not for the API", async () => {
  expect(await secure('GET /acme/tls/directory')).toBe('200 done');
  for (const line of ['GET /', 'GET /livez', 'POST /v1/login', 'GET /acme/../livez'])
    expect(await secure(line)).toMatch(/^403 .*unrecognized host name/);
});

it('tells the ACME server which CA owns the requested name', async () => {
  expect(await secure('GET /acme/tls/owner')).toBe('200 owner of ca.lab');
});

it('closes a connection that keeps sending while it waits for a certificate', async () => {
  const socket = connect(Number(network.listener.endpoints[0]?.split(':')[1]), '127.0.0.1');
  socket.on('error', () => socket.destroy()).resume();
  const relay = new Duplex({
    read() {},
    write: (chunk, _, done) => void socket.write(chunk, done),
  });
  connectTls({ socket: relay, servername: 'new.lab' });
  await suspended.promise;
  clock.advance(100);
  await sleep(50);
  expect(socket.destroyed).toBe(false);
  socket.write(Buffer.alloc(100_000));
  const isClosed = () => {
    clock.advance(10);
    return socket.destroyed;
  };
  await expect.poll(isClosed, { timeout: 5_000 }).toBe(true);
});

it('refuses ACME requests for other names and from other origins', async () => {
  for (const headers of [{ host: 'other.lab' }, { origin: 'https://other.lab' }])
    expect(await secure('GET /acme/tls/directory', headers)).toMatch(/^403 .*acme:error/);
});

it('serves a long order and a slow validation within the burst of one address', async () => {
  for (let i = 0; i < 67; i++) expect(await secure('POST /acme/tls/order')).toBe('200 done');
  expect(await secure('POST /acme/tls/slow')).toBe('200 done');
});

it('limits the bytes that each address downloads', async () => {
  for (let i = 0; i < 9; i++) await plain('GET /ca/big/crl');
  expect(await plain('GET /ca/tls/crl')).toMatch('192.0.2.1 exceeded the rate limit');
  remoteAddress = '192.0.2.2';
  expect(await plain('GET /ca/tls/crl')).toMatch(/\nlist$/);
});
