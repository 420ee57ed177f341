/** The listener's defences against unauthenticated clients and revoked tokens. */
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { NetworkHarness } from './harness.ts';

const TLS_BEGIN = Buffer.from([0x16, 3, 1]);
const READ = [{ scope: 'read' }] as const;

let h: NetworkHarness;
beforeAll(async () => {
  h = await NetworkHarness.start();
});
afterAll(() => h.stop());

/** Connects from an unauthenticated address, sends `first`, and then stays silent. */
function connectSilently(first: Buffer | string): Socket {
  const socket = connect({ host: '127.0.0.1', port: h.port, localAddress: '127.0.0.9' });
  socket.on('error', () => undefined);
  if (first.length > 0) socket.write(first);
  return socket.resume();
}

const closed = (socket: Socket): Promise<unknown> =>
  new Promise((done) => socket.once('close', done));

/** Collects everything received until the connection closes. */
function readUntilClosed(socket: Socket): Promise<string> {
  const parts: string[] = [];
  socket.on('data', (chunk) => void parts.push(String(chunk)));
  return closed(socket).then(() => parts.join(''));
}

interface Talk {
  readonly socket: Socket;
  readonly heard: Promise<string>;
}

function talk(...lines: readonly string[]): Talk {
  const socket = connectTls({ host: '127.0.0.1', port: h.port, rejectUnauthorized: false });
  const received = readUntilClosed(socket.on('error', () => undefined));
  socket.write(lines.join(''));
  return { socket, heard: received };
}

const head = (line: string, bearer: string, ...more: readonly string[]): string =>
  [`${line} HTTP/1.1`, 'Host: 127.0.0.1', `Authorization: Bearer ${bearer}`, ...more, '', ''].join(
    '\r\n',
  );

describe('a client without a token', () => {
  it.each([
    ['before its first byte', ''],
    ['in the middle of the handshake', TLS_BEGIN],
  ])(
    'is disconnected if it stalls %s',
    async (_when, first) => {
      const strict = await NetworkHarness.start(undefined, { setupMs: 200 });
      const socket = connect(strict.port, '127.0.0.1').on('error', () => undefined);
      socket.resume().write(first);
      const late = sleep(10_000, 'still there', { ref: false });
      expect(await Promise.race([closed(socket).then(() => 'gone'), late])).toBe('gone');
      await strict.stop();
    },
    30_000,
  );

  it.each([
    ['say nothing', '', 150],
    ['begin a handshake', TLS_BEGIN, 300],
  ])('cannot lock others out with many connections that %s', async (_what, first, count) => {
    const bearer = await h.token(`busy-${count}`, READ);
    const crowd: Socket[] = [];
    while (crowd.length < count) {
      const few = Array.from({ length: 50 }, () => connectSilently(first));
      await Promise.all(few.map((socket) => new Promise((done) => socket.once('connect', done))));
      await sleep(100);
      crowd.push(...few);
    }
    expect((await h.call(['GET', '/v1/status'], bearer)).status).toBe(200);
    for (const socket of crowd) socket.destroy();
  });

  it('must reconnect after 16 requests if its address has not authenticated', async () => {
    const strange = await NetworkHarness.start();
    const { port } = strange;
    const socket = connect(port, '127.0.0.1');
    const received = readUntilClosed(socket);
    socket.write('GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n'.repeat(17));
    expect((await received).match(/HTTP\/1.1 200/g)).toHaveLength(16);
    await strange.stop();
  });

  it('causes no warnings in the log', async () => {
    const nonsense = connectSilently('GET / HTTP/9.9\r\n\r\n');
    await closed(nonsense);
    expect(h.warnings).toEqual([]);
  });
});

describe('a token that is revoked during an upload', () => {
  it.each([
    ['POST /v1/roster/demote', 'application/json', '{"peer":"b"}', 'demoteMember'],
    [
      'POST /v1/records/put?address=ucxl://shared:notes@lab:any/a',
      'application/octet-stream',
      'some text',
      'put',
    ],
  ])('cannot complete %s', async (line, type, body, call) => {
    const name = `late-${call}`;
    const bearer = await h.token(name, [{ scope: 'operate' }, { scope: 'write', address: null }]);
    const sent = [`Content-Type: ${type}`, `Content-Length: ${body.length}`, 'Connection: close'];
    const { socket, heard: received } = talk(head(line, bearer, ...sent), body.slice(0, 4));
    await expect
      .poll(() => h.tokens.list().find((one) => one.name === name)?.usedMs)
      .not.toBeNull();
    await sleep(200);
    await h.tokens.revoke(name);
    socket.write(body.slice(4));
    expect(await received).toMatch(/^HTTP\/1.1 401 .*NO_TOKEN/s);
    expect(h.node.calls.map(([made]) => made)).not.toContain(call);
  });
});

it('a download is cut off when its token is revoked', async () => {
  const bearer = await h.token('downloader', READ);
  const { read } = h.node;
  const revoked = Promise.withResolvers<unknown>();
  h.node.set('read', async () =>
    (async function* () {
      yield Buffer.from('first part');
      await revoked.promise;
      yield Buffer.from('second part');
    })(),
  );
  const { socket, heard: received } = talk(
    head('GET /v1/records/content?address=ucxl://a:b@c:d/e', bearer, 'Connection: close'),
  );
  socket.once('data', () => revoked.resolve(h.tokens.revoke('downloader')));
  expect((await received).match(/\w+ part/g)).toEqual(['first part']);
  h.node.set('read', read);
});

it('a HEAD request for an event stream releases the subscription', async () => {
  const bearer = await h.token('header', READ);
  const release = vi.spyOn(h.node.events, 'release');
  expect((await h.call(['HEAD', '/v1/events'], bearer)).status).toBe(200);
  await expect.poll(() => release.mock.calls.length).toBeGreaterThan(0);
  release.mockRestore();
});

it("signing uses the key id that was authorized, and not the key's name", async () => {
  const { keyId } = h.node.party.key('release');
  const bearer = await h.token('signer', [{ scope: 'sign', key: keyId as never, name: 'release' }]);
  await h.call(['POST', '/v1/sign'], bearer, { body: { key: 'release', message: 'abcd' } });
  expect(h.node.calls.at(-1)).toMatchObject(['sign', { key: keyId }]);
});

it('a request that is running at shutdown still gets its response', async () => {
  const other = await NetworkHarness.start();
  const bearer = await other.token('reader', READ);
  const { status } = other.node;
  const began = new Promise<void>((begin) => {
    other.node.set('status', async () => {
      begin();
      await sleep(50);
      return status();
    });
  });
  const response = other.call(['GET', '/v1/status'], bearer);
  await began;
  await other.stop();
  expect((await response).status).toBe(200);
});
