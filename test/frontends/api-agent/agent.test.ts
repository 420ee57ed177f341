/** The API agent and the client library, with scripted hosts. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import { isChecked } from '../../../src/client/declarations.ts';
import type { HostRequest, HostResponse } from '../../../src/client/host.ts';
import { hostClock, hostRandom, idleClock } from '../../../src/client/host-clock.ts';
import { ClusterClient } from '../../../src/client/node/cluster-client.ts';
import type { Login } from '../../../src/client/node/login.ts';
import { ANY_HOST } from '../../../src/client/retry-policy.ts';
import { BINDINGS } from '../../../src/client/routes/bindings.ts';
import { memoryWrites } from '../../../src/client/write-store.ts';
import { apiAgentApp } from '../../../src/frontends/api-agent/app.ts';
import { listen, tokenCheck } from '../../../src/frontends/http-agent/listener.ts';
import { until } from '../../support/cluster.ts';
import { signedByTestKey } from '../../support/sign-response.ts';

const NAMES = ['a', 'b', 'c'];
const BINARY = { 'content-type': 'application/octet-stream' };
const broken = new BzzzError('DAEMON_UNREACHABLE', 'broken', { details: { sent: true } });

function response(
  type: string,
  parts: readonly (string | Error)[],
  status = 200,
  headers = {},
): HostResponse {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (const part of parts) {
      if (part instanceof Error) throw part;
      yield Buffer.from(part);
    }
  }
  return { status, type, headers: { 'content-type': type, ...headers }, chunks: chunks() };
}
const json = (value: unknown, status = 200, headers = {}): HostResponse =>
  response('application/json', [JSON.stringify(value)], status, headers);

async function start(
  respond: (host: string, sent: HostRequest) => HostResponse | Promise<HostResponse>,
  { hasLogin = true, host = '127.0.0.1', clock = hostClock } = {},
) {
  const sent: (HostRequest & { host: string })[] = [];
  const hosts = NAMES.map((name) => ({
    ...{ id: name, name, peerId: name, close() {} },
    async send(one: HostRequest) {
      if (one.path === '/livez') return json({});
      sent.push({ ...one, host: name });
      return respond(name, one);
    },
  }));
  const login = {
    ...{ link: { hosts, clusterId: '00'.repeat(32) }, linkedHosts: hosts, selectableHosts: hosts },
    ...{ witnessIds: () => NAMES, recall() {}, async remember() {} },
  } as unknown as Login;
  const client = new ClusterClient(
    { login: hasLogin ? login : undefined, backend: 'real', retryAttempts: 0, onWarning() {} },
    {
      hosts,
      clock,
      idleClock,
      random: hostRandom,
      store: memoryWrites(),
      anyHost: ANY_HOST,
      isSticky: true,
    },
  );
  const spoolDir = mkdtempSync(join(tmpdir(), 'bzzz-agent-test-'));
  const deps = { clock, report() {}, hasToken: tokenCheck('secret') };
  const serve = apiAgentApp({ ...deps, client, spoolDir });
  const { url, close } = await listen({ host, port: 0, key: undefined }, { ...deps, serve });
  onTestFinished(async () => {
    close();
    await client.close();
    rmSync(spoolDir, { recursive: true });
  });
  async function ask(line: string, body?: string | Buffer, extra = {}) {
    const [method, path] = line.split(' ');
    const headers = {
      authorization: 'Bearer secret',
      'content-type': 'application/json',
      ...extra,
    };
    const reply = await new Promise<IncomingMessage>((done, fail) =>
      request(url, { method, path, headers, agent: false }, done).on('error', fail).end(body),
    );
    return { status: reply.statusCode, headers: reply.headers, text: await text(reply) };
  }
  return { ask, sent, spoolDir, url };
}

it.each([
  [{ authorization: '' }, 401],
  [{ authorization: 'Bearer secre' }, 401],
  [{ origin: 'null' }, 403],
  [{ host: '127.0.0.1.example.com' }, 403],
])('refuses a request with %o', async (headers, status) => {
  const { ask, sent } = await start(() => json({}));
  expect(await ask('GET /v1/status', undefined, headers)).toMatchObject({ status });
  expect(sent).toEqual([]);
});

it.each([
  ['GET /v1/leader?tpyo=1', undefined, {}, 'tpyo'],
  ['POST /v1/keys?guard=0', '{"name":"a"}', {}, 'guard'],
  ['GET /v1/keys?prefix=a&prefix=b', undefined, {}, 'prefix'],
  ['POST /v1/leave', '{"force":true}', {}, 'force'],
  ['POST /v1/sign', '{}', { 'idempotency-key': 'a' }, 'idempotency-key'],
  ['POST /v1/records/put', '{}', { 'if-match': '"1"' }, 'if-match'],
  ['GET /v1/status', undefined, { 'x-bzzz-may': 'read' }, 'x-bzzz-may'],
])('refuses %s %s %o instead of dropping a part of it', async (line, body, headers, name) => {
  const { ask, sent } = await start(() => json({}));
  const { status, text } = await ask(line, body, headers);
  expect([status, text, sent]).toEqual([400, expect.stringContaining(name), []]);
});

it("relays a host's error unchanged, but neither the agent's token nor a redirect", async () => {
  const error = { error: { code: 'CONFLICT', message: 'no', cause: 'detail' } };
  const { ask, sent } = await start(() => json(error, 409, { 'retry-after': '3', location: '/' }));
  const reply = await ask('GET /v1/status', undefined, { 'x-request-id': 'r' });
  expect(reply).toMatchObject({
    status: 409,
    text: JSON.stringify(error),
    headers: { 'retry-after': '3' },
  });
  expect(reply.headers.location).toBeUndefined();
  expect(sent[0]?.headers).toEqual({ 'x-request-id': 'r' });
  expect(await ask('PUT /v1/status')).toMatchObject({
    status: 404,
    headers: { allow: 'GET, HEAD' },
  });
});

it.each([
  ['/v1/keys/k/verify', 200],
  ['/v1/%6beys/%6b/verif%79', 200],
  ['/v1/status/../keys/k/verify', 200],
  ['http://localhost/v1/keys/k/verify', 200],
  ['/v1/keys/k/verify#/share', 400],
  ['/v1/keys/k/verify/', 404],
  ['//v1/keys/k/verify', 404],
  ['/v1/keys/k%2Fverify', 404],
  ['/v1/transit/verify/k', 404],
])("never returns one host's false verdict for %s", async (path, status) => {
  const { ask } = await start((host) => json({ keyId: 'id', valid: host === 'a' }));
  for (const headers of [{}, BINARY, { 'content-type': 'Application/Octet-Stream; x=1' }]) {
    const reply = await ask(`POST ${path}`, '{}', headers);
    expect(reply.status, reply.text).toBe(status);
    expect(reply.text).toContain(status === 200 ? '"valid":false' : '"error"');
  }
});

it('can convert the binary body of every checked route', () => {
  const routes = Object.entries(BINDINGS).flatMap(([route, { body = 'json' }]) =>
    isChecked(route) && body !== 'json' ? route : [],
  );
  expect(['POST /v1/keys/{name}/verify', 'POST /v1/sign']).toEqual(expect.arrayContaining(routes));
});

it('repeats a large upload on the next host with the same idempotency key, and stays there', async () => {
  const content = randomBytes(3_000_000);
  const { ask, sent, spoolDir } = await start(async (host, { body }) => {
    if (host === 'a') throw broken;
    return json(body instanceof Blob && content.equals(await body.bytes()), 201);
  });
  expect(await ask('POST /v1/records/put', content, BINARY)).toMatchObject({
    status: 201,
    text: 'true',
  });
  expect(sent[0]?.headers).toHaveProperty('idempotency-key');
  expect(sent[1]?.headers).toEqual(sent[0]?.headers);
  await ask('GET /v1/status');
  expect(sent.map(({ host }) => host)).toEqual(['a', 'b', 'b']);
  await until('the upload is deleted', () => readdirSync(spoolDir).length === 0, 5_000);
});

it('relays every byte of a large upload that arrives in small parts', async () => {
  const content = randomBytes(2_000_000);
  const { url } = await start(async (_, { body }) => {
    const bytes = await (body as Blob).bytes();
    return json({ size: bytes.length, isSame: content.equals(bytes) });
  });
  const headers = { authorization: 'Bearer secret', ...BINARY };
  const upload = request(url, { method: 'POST', path: '/v1/records/put', headers, agent: false });
  const replied = once(upload, 'response');
  for (let at = 0; at < content.length; at += 10_000) {
    upload.write(content.subarray(at, at + 10_000));
    await sleep(0);
  }
  upload.end();
  const [reply] = await replied;
  expect(JSON.parse(await text(reply))).toEqual({ size: content.length, isSame: true });
});

it.each([
  ['POST /v1/channels/publish', '{}', 1],
  ['POST /v1/sign?fresh=1', '{"key":"k","message":"","fresh":false}', 1],
  ['POST /v1/sign', '{"key":"k","message":""}', 3],
  ['POST /v1/keys/import-private', '{"privateKey":"00"}', 0],
])('sends %s with %s to %i hosts', async (line, body, count) => {
  const { ask, sent } = await start((_, { method }) =>
    method === 'GET' ? json({}) : Promise.reject(broken),
  );
  expect((await ask(line, body)).text).toContain('"error"');
  expect(sent.filter(({ method }) => method === 'POST')).toHaveLength(count);
});

it.each([
  ['/v1/keys', 'null'],
  ['/v1/keys', '{"name":"k","suite":"ed25519","participants":"a"}'],
  ['/v1/ca', '{"name":"k","names":1}'],
  ['/v1/ca/k/revoke', '{"serial":"01"}'],
  ['/v1/sign', '{'],
])('rejects a request to %s with %s', async (path, body) => {
  const { ask, sent } = await start(() => json({}));
  expect(await ask(`POST ${path}`, body)).toMatchObject({ status: 400 });
  expect(sent).toEqual([]);
});

it.each([
  ['/v1/sign', '{"key":"k","message":"00"}', {}],
  ['/v1/sig%6e?key=k', 'raw', BINARY],
])('rejects a false signature from %s', async (path, body, headers) => {
  const key = {
    name: 'k',
    keyId: '00'.repeat(32),
    suite: 'ed25519',
    publicKey: `58${'66'.repeat(31)}`,
    purpose: '',
  };
  const { ask } = await start(() => json({ ...key, signature: '11'.repeat(64) }));
  expect((await ask(`POST ${path}`, body, headers)).text).toContain('false signature');
});

it('cuts the connection if a download breaks', async () => {
  const { ask } = await start(() =>
    response(BINARY['content-type'], ['half', broken], 200, { 'bzzz-size': '8' }),
  );
  await expect(ask('GET /v1/records/content')).rejects.toThrow();
  expect((await ask('HEAD /v1/records/content')).headers['content-length']).toBe('8');
});

it('continues an event stream on another host, without the incomplete event', async () => {
  const [first, second] = ['id: a.1\ndata: 1\n\n', 'id: b.1\ndata: 2\n\n'];
  let opened = 0;
  const { ask } = await start((host) => {
    if (host === 'a' && opened++ > 0) throw broken;
    return response('text/event-stream', host === 'a' ? [`${first}id: a.2\nda`, broken] : [second]);
  });
  expect((await ask('GET /v1/events?follow=0')).text).toBe(
    `${first}event: lagged\ndata: {}\n\n${second}`,
  );
});

it('reports at once that no host can open an event stream', async () => {
  const { ask, sent } = await start(() => Promise.reject(broken));
  expect((await ask('GET /v1/events')).text).toContain('DAEMON_UNREACHABLE');
  expect(sent).toHaveLength(3);
});

it('announces the address that it has bound, not a name with a second address', async () => {
  const { ask, url } = await start(() => json({}), { host: 'localhost' });
  expect(url).toMatch(/^http:\/\/(127\.0\.0\.1|\[::1\]):\d+$/);
  for (const host of ['LOCALHOST:1', '[::1]', '[::1]:1'])
    expect(await ask('GET /v1/status', undefined, { host })).toMatchObject({ status: 200 });
});

it("never returns one host's false leader", async () => {
  const { ask } = await start((host) => json({ peerId: host === 'a' ? 'a' : 'b', term: 1 }));
  expect((await ask('GET /v1/leader')).text).toContain('"peerId":"b"');
});

it.each([
  ['mine', 'NOT_DECRYPTABLE'],
  ['theirs', 'c2VjcmV0'],
])('returns a plaintext only for the named key: %s', async (key, expected) => {
  const { ask } = await start((_, sent) =>
    sent.method === 'GET'
      ? json({ keyId: `id-${key}`, publicKey: '' })
      : json({ key: 'theirs', keyId: 'id-theirs', plaintext: 'c2VjcmV0' }),
  );
  expect((await ask('POST /v1/decrypt', '{}', { 'x-bzzz-key': key })).text).toContain(expected);
  const body = JSON.stringify({ key });
  expect((await ask('POST /v1/decrypt', body)).text).toContain(expected);
  expect((await ask('POST /v1/decrypt', body, { 'x-bzzz-key': 'k' })).text).toContain('differ');
  expect((await ask('POST /v1/decrypt', '{}')).text).toContain('no key specified');
});

it("sends a key's confirmed ID in place of its name", async () => {
  const keyId = 'a1'.repeat(32);
  const { ask, sent } = await start(() =>
    json({ keyId, name: 'mine', suite: 'tdh2', publicKey: '' }),
  );
  await ask('POST /v1/sign?key=mine', Buffer.alloc(2_000_000), BINARY);
  await ask('POST /v1/sign', '{"key":"mine","message":""}');
  await ask('POST /v1/decrypt/age', '{}', { 'x-bzzz-key': 'mine' });
  await ask('POST /v1/ca/mine/certificates', '{}');
  const posts = sent
    .filter(({ method }) => method === 'POST')
    .map(({ path, body, headers }) => `${path} ${body} ${headers?.['x-bzzz-key']}`);
  expect(new Set(posts).size).toBe(4);
  for (const text of posts) expect(text).toContain(keyId);
});

it('sends no plaintext to a host, even with host tokens', async () => {
  const publicKey = 'e2f2ae0a6abc4e71a884a961c500515f58e30b6aa582dd8db6a65945e08d2d76';
  const key = { name: 'k', keyId: '00'.repeat(32), suite: 'tdh2', status: 'active', publicKey };
  const { ask, sent } = await start(() => json(key), { hasLogin: false });
  expect((await ask('POST /v1/keys/k/encrypt', '{"plaintext":"AA=="}')).text).toContain(
    '"ciphertext"',
  );
  expect(sent.map(({ method }) => method)).toEqual(['GET']);
});

/** Opens event streams on one connection, and reads nothing. Each host sends up to 64 MB. */
async function unreadStreams(count: number, frame: string, clock = hostClock) {
  const progress = { frames: 0 };
  async function* chunks(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    while (progress.frames++ < 64) yield Buffer.from(`${frame}${' '.repeat(1e6)}\n\n`);
    await once(signal, 'abort');
  }
  const { url, sent } = await start(
    (_, { signal }) => ({ ...response('text/event-stream', []), chunks: chunks(signal) }),
    { clock },
  );
  const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {});
  const head = 'GET /v1/events HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer secret\r\n\r\n';
  socket.write(head.repeat(count));
  await until('the streams are open', () => sent.length >= count, 5_000);
  return { socket, sent, progress };
}

it('pauses a stream for a slow program, without timing out', async () => {
  const clock: typeof hostClock = {
    ...hostClock,
    after: (ms, run) => hostClock.after(ms > 30_000 ? 100 : ms, run),
  };
  const { sent, progress } = await unreadStreams(1, 'data: 1', clock);
  await sleep(400);
  expect(progress.frames).toBeLessThan(64);
  expect(sent.map(({ signal }) => signal.aborted)).toEqual([false]);
});

it('closes pipelined streams when the program disconnects', async () => {
  const { socket, sent, progress } = await unreadStreams(2, ': comment');
  socket.destroy();
  await until('the streams are closed', () => sent.every(({ signal }) => signal.aborted), 3_000);
  expect(progress.frames).toBeLessThan(64);
});

it('checks each request of a batch like a single one', async () => {
  const { ask, sent } = await start(
    (_host, { method }) =>
      method === 'POST'
        ? json(signedByTestKey('genuine'))
        : response('application/json', ['{\n"version": 1\n}']),
    { hasLogin: false },
  );
  const signing = { method: 'POST', path: '/v1/sign?key=k' };
  const requests = [
    { ...signing, bytes: btoa('genuine') },
    { ...signing, bytes: btoa('forged') },
    { method: 'GET', path: '/v1/records/get?address=a' },
    { method: 'POST', path: '/v1/leave' },
  ];
  const { text } = await ask('POST /v1/batch', JSON.stringify({ requests }));
  const lines = text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(lines.sort((a, b) => a.index - b.index)).toMatchObject([
    { status: 200, body: { signature: signedByTestKey('genuine').signature } },
    { body: { error: { message: expect.stringContaining('false signature') } } },
    { status: 200, body: { version: 1 } },
    { status: 400 },
  ]);
  expect(sent.map(({ path }) => path)).not.toContain('/v1/leave');
});
