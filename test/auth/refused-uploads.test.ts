/** A client sees why its upload was refused, even if it reads only after it has sent everything. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { untilClosed } from '../api/harness.ts';
import { NetworkHarness } from './harness.ts';

/** Larger than the buffers of both sockets together. */
const BODY = Buffer.alloc(16 * 1_048_576);
const PUT = '/v1/records/put?address=ucxl://a:b@c:d/';
const VERIFY = '/v1/keys/release/verify';

let h: NetworkHarness;
const tokens: Record<string, string> = {};

beforeAll(async () => {
  h = await NetworkHarness.start();
  tokens.writer = await h.token('writer', [{ scope: 'read' }, { scope: 'write', address: null }]);
  tokens.reader = await h.token('reader', [{ scope: 'read' }]);
  const { put } = h.node;
  h.node.set('put', async (address, source, options) => {
    if (address.endsWith('/busy')) throw new BzzzError('BUSY', 'busy');
    if (!address.endsWith('/full') || source instanceof Uint8Array) {
      return put(address, source, options);
    }
    // Stop reading midway, without closing the iterator.
    await source[Symbol.asyncIterator]().next();
    throw new BzzzError('CONFLICT', 'full');
  });
});
afterAll(() => h.stop());

type Way = 'TCP' | 'TLS' | 'the control socket';

function open(way: Way, to = h): Socket {
  const endpoint = { host: '127.0.0.1', port: to.port, allowHalfOpen: true };
  if (way === 'TCP') return connect(endpoint);
  if (way === 'TLS') return connectTls({ ...endpoint, rejectUnauthorized: false });
  return connect({ path: join(to.dir, 'control.sock'), allowHalfOpen: true });
}

const head = (path: string, token: string, ...more: readonly string[]): string =>
  [
    `POST ${path} HTTP/1.1`,
    'Host: 127.0.0.1',
    'Content-Type: application/octet-stream',
    ...(token in tokens ? [`Authorization: Bearer ${tokens[token]}`] : []),
    ...more,
    '\r\n',
  ].join('\r\n');

/**
 * Writes everything before reading, as Python's http.client does.
 * @throws if a write fails.
 */
async function upload(socket: Socket, parts: readonly (string | Buffer)[]): Promise<string> {
  socket.on('error', () => undefined);
  for (const part of parts) {
    await new Promise<void>((done, fail) => {
      socket.write(part, (error) => (error ? fail(error) : done()));
    });
  }
  socket.once('end', () => socket.end());
  return untilClosed(socket.resume());
}

const LENGTH = `Content-Length: ${BODY.length}`;
const REFUSALS = [
  ['too large', VERIFY, 'writer', 413],
  ['a bad query', `${PUT}a&ack=all`, 'writer', 400],
  ['busy', `${PUT}busy`, 'writer', 503],
  ['a failure in the middle', `${PUT}full`, 'writer', 409],
  ['no route', '/v1/nothing', 'writer', 404],
  ['no token', `${PUT}a`, 'none', 401],
  ['the wrong scope', `${PUT}a`, 'reader', 403],
] as const;

describe.each<Way>(['TCP', 'TLS', 'the control socket'])('over %s', (way) => {
  const refusals = REFUSALS.filter(([, , token]) => token === 'writer' || way.startsWith('T'));

  it.each(refusals)('the client sees the status for %s', async (_why, path, token, status) => {
    const framings = [
      [head(path, token, LENGTH, 'Connection: close'), BODY],
      [head(path, token, LENGTH, 'Expect: 100-continue'), BODY],
      [head(path, token, 'Transfer-Encoding: chunked'), '1000000\r\n', BODY, '\r\n0\r\n\r\n'],
    ];
    for (const parts of framings) {
      expect(await upload(open(way), parts)).toMatch(
        new RegExp(`^(HTTP/1.1 100 Continue\r\n\r\n)?HTTP/1.1 ${status} .*"error".*}$`, 's'),
      );
    }
  });

  it('the client sees the status for headers that are too large', async () => {
    const parts = [head(`${PUT}a`, 'writer', LENGTH, `Cookie: ${'x'.repeat(20_000)}`), BODY];
    expect(await upload(open(way), parts)).toMatch(/^HTTP\/1.1 431 /);
  });
});

it('a slow client sees the status too', async () => {
  const socket = open('TCP');
  socket.write(head(`${PUT}a`, 'none', LENGTH));
  await sleep(700);
  expect(await upload(socket, [BODY])).toMatch(/^HTTP\/1.1 401 /);
});

it('a request pipelined after a refused upload is not run', async () => {
  h.node.calls.length = 0;
  const next = `${head(`${PUT}next`, 'writer', 'Content-Length: 1')}x`;
  const both = Buffer.concat([BODY, Buffer.from(next)]);
  const response = await upload(open('TCP'), [head(`${PUT}a`, 'none', LENGTH), both]);
  expect([response.match(/HTTP\/1.1 \d+/g), h.node.calls]).toEqual([['HTTP/1.1 401'], []]);
});

describe('a client that waits for 100 Continue', () => {
  it.each(REFUSALS.filter(([, , , status]) => status !== 409))(
    'is not asked for the body: %s',
    async (_why, path, token, status) => {
      const parts = [head(path, token, LENGTH, 'Expect: 100-continue')];
      expect(await upload(open('TCP'), parts)).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
    },
  );

  it.each([
    [`${PUT}a`, 201],
    [`${VERIFY}?signature=00`, 200],
  ])('is asked for the body of %s', async (path, status) => {
    const socket = open('TCP');
    const more = ['Content-Length: 2', 'Expect: 100-continue', 'Connection: close'];
    socket.write(head(path, 'writer', ...more));
    expect(String(await once(socket, 'data'))).toBe('HTTP/1.1 100 Continue\r\n\r\n');
    expect(await upload(socket.pause(), ['ab'])).toMatch(`HTTP/1.1 ${status} `);
  });
});

it.each([
  ['keeps sending', { bytes: 1_000_000 }, 65_536],
  ['sends slowly', { totalMs: 300, idleMs: 2_000 }, 1],
  ['falls silent', { idleMs: 300 }, 0],
])('a refused client that %s is disconnected', async (_what, limit, pieceBytes) => {
  const linger = { totalMs: 600_000, idleMs: 2_000, bytes: Number.POSITIVE_INFINITY, ...limit };
  const strict = await NetworkHarness.start(undefined, { linger });
  const socket = open('TCP', strict).on('error', () => undefined);
  const pump = setInterval(() => socket.write(BODY.subarray(0, pieceBytes)), 10);
  onTestFinished(async () => {
    clearInterval(pump);
    socket.destroy();
    await strict.stop();
  });
  socket.write(head(`${PUT}a`, 'none', `Content-Length: ${2 ** 40}`));
  await once(socket, 'data');
  await expect
    .poll(() => strict.access.listener.connections.sockets, { timeout: 10_000 })
    .toEqual([]);
});
