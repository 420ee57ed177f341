/** Which connections a full listener evicts. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { NetworkHarness } from './harness.ts';

const CAPACITY = 256;
const SHARED = '127.0.0.1';
const OTHER = '127.0.0.2';

let h: NetworkHarness;
let bearer: string;
let sockets: Socket[];

beforeEach(async () => {
  h = await NetworkHarness.start(undefined, { headerMs: 600_000 });
  bearer = await h.token('reader', [{ scope: 'read' }]);
  sockets = [];
  for (const from of [SHARED, OTHER]) await h.call(['GET', '/v1/status'], bearer, { from });
});
afterEach(async () => {
  for (const socket of sockets) socket.destroy();
  await h.stop();
});

function open(localAddress: string, tls = false): Socket {
  const plain = connect({ host: '127.0.0.1', port: h.port, localAddress });
  const socket = tls ? connectTls({ socket: plain, rejectUnauthorized: false }) : plain;
  sockets.push(socket);
  return socket.on('error', () => undefined);
}

/** Sends a GET. @returns the status, or `closed`. */
function get(socket: Socket, path: string, token?: string): Promise<string> {
  if (socket.destroyed) return Promise.resolve('closed');
  const authorization = token === undefined ? '' : `Authorization: Bearer ${token}\r\n`;
  socket.write(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${authorization}\r\n`);
  return new Promise((done) => {
    socket.once('data', (data) => done(String(data).slice(9, 12)));
    socket.once('close', () => done('closed'));
  });
}

/** Fills the listener with idle connections. */
async function flood(token?: string): Promise<void> {
  for (let opened = 0; opened < CAPACITY; opened += 32) {
    await Promise.all(Array.from({ length: 32 }, () => get(open(SHARED), '/livez', token)));
  }
}

it.each([OTHER, SHARED])(
  'serves a token from %s while unauthenticated clients on a known address fill the listener',
  async (from) => {
    await flood();
    expect((await h.call(['GET', '/v1/status'], bearer, { from })).status).toBe(200);
  },
);

it.each([true, false])('keeps a connection that sent a valid token (TLS: %s)', async (tls) => {
  const stream = open(SHARED, tls);
  expect(await get(stream, '/v1/events', bearer)).toBe('200');
  await flood();
  await flood();
  expect(stream.destroyed).toBe(false);
});

it('keeps a connection from another address that has not sent its token yet', async () => {
  const slow = open(OTHER, true);
  await once(slow, 'secureConnect');
  await flood();
  expect(await get(slow, '/v1/status', bearer)).toBe('200');
});

it('cannot be filled by one token', async () => {
  await flood(await h.token('greedy', [{ scope: 'read' }]));
  expect((await h.call(['GET', '/v1/status'], bearer, { from: OTHER })).status).toBe(200);
});

it('evicts the connections of a revoked token', async () => {
  const socket = open(SHARED);
  expect(await get(socket, '/livez', await h.token('gone', [{ scope: 'read' }]))).toBe('200');
  await h.tokens.revoke('gone');
  await flood();
  expect(await get(socket, '/livez')).toBe('closed');
});
