/** `POST /v1/batch`, and the library's use of it, with the real HTTP front end before a fake node. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { refuseEmpty } from '../../src/api/core/input-rules.ts';
import { BATCH_LIMIT_HEADER, BATCH_REQUESTS, sendToWait } from '../../src/base/batches.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { Client } from '../../src/client/client.ts';
import { hostRandom } from '../../src/client/host-clock.ts';
import { connect } from '../../src/client/node/connect.ts';
import { dial } from '../../src/client/node/dial.ts';
import { readEndpoints } from '../../src/client/node/endpoints.ts';
import { HttpHost } from '../../src/client/node/http-host.ts';
import { GRACE_MS } from '../../src/client/signatures.ts';
import { memoryWrites } from '../../src/client/write-store.ts';
import { type FakeNode, KEY, PEER_A, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { NetworkHarness } from '../auth/harness.ts';
import { signedByTestKey } from '../support/sign-response.ts';
import { testClock } from '../support/world.ts';

const ADDRESS = 'ucxl://shared:files@lab:root/a';
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
type SignCall = Parameters<FakeNode['sign']>[0];
const textOf = ({ message }: SignCall): string => Buffer.from(message as Uint8Array).toString();

/** Makes a node refuse the message `refused`, and keep those that start with `slow` until they are aborted. */
function script(node: FakeNode) {
  const { sign } = node;
  const waiting = new Set<string>();
  /** The requests of each turn of the event loop. */
  const turns: SignCall[][] = [];
  let isNewTurn = true;
  node.set('sign', async (request, signal) => {
    if (isNewTurn) turns.push([]);
    isNewTurn = false;
    setImmediate(() => (isNewTurn = true));
    turns.at(-1)?.push(request);
    const text = textOf(request);
    if (text === 'refused') throw new BzzzError('REFUSED_BY_POLICY', 'not this one');
    if (!text.startsWith('slow')) return sign(request, signal);
    waiting.add(text);
    await new Promise((done) => signal?.addEventListener('abort', done));
    waiting.delete(text);
    throw signal?.reason;
  });
  return { waiting, turns };
}

describe('the route', () => {
  const signing = (message: string, more = {}) => ({
    method: 'POST',
    path: '/v1/sign',
    body: { key: 'release', message, encoding: 'utf8' },
    ...more,
  });

  async function start() {
    const h = await NetworkHarness.start();
    onTestFinished(() => h.stop());
    const bearer = await h.token('ci', [{ scope: 'sign', key: null, name: '' }]);
    const headers = { authorization: `Bearer ${bearer}`, 'content-type': 'application/json' };
    const post = (body: object, path = '/v1/batch') =>
      fetch(h.url + path, { method: 'POST', headers, body: JSON.stringify(body) });
    async function results(body: object) {
      const lines = (await (await post(body)).text()).trimEnd().split('\n');
      return lines.map((line) => JSON.parse(line)).sort((a, b) => a.index - b.index);
    }
    return { h, headers, post, results, ...script(h.node) };
  }

  it('gives each request its own result, permission check and audit entry', async () => {
    const { h, results } = await start();
    const operationId = 'ab'.repeat(16);
    const requests = [
      signing('a', { headers: { 'X-Bzzz-Operation': operationId } }),
      signing('refused'),
      { method: 'POST', path: '/v1/sign?key=release', bytes: btoa('b') },
      { method: 'POST', path: `/v1/records/put?address=${ADDRESS}`, bytes: '' },
    ];
    expect(await results({ requests })).toMatchObject([
      { index: 0, status: 200, body: { signature: signedByTestKey('a').signature } },
      { index: 1, status: 403, body: { error: { code: 'REFUSED_BY_POLICY' } } },
      { index: 2, status: 200, body: { signature: signedByTestKey('b').signature } },
      { index: 3, status: 403, body: { error: { code: 'UCXL-403-UNAUTHORISED' } } },
    ]);
    const events = h.auditEvents.map(({ actor, action, outcome }) => [actor, action, outcome]);
    expect(events.map(String).sort()).toEqual([
      'token ci,key.sign,ok',
      'token ci,key.sign,ok',
      'token ci,key.sign,refused',
      'token ci,record.put,refused',
    ]);
    expect(h.auditEvents.filter((one) => one.details?.operationId === operationId)).toHaveLength(1);
  });

  it.each([
    ['cannot contain POST /v1/leave', { path: '/v1/leave' }],
    ['cannot contain POST /v1/batch', { path: '/v1/batch' }],
    ['more than one path', { path: '/v1/sign?path=m/1&path=m/2' }],
    ['header x-bzzz-may', { headers: { 'x-bzzz-may': 'read' } }],
    ['header idempotency-key', { headers: { 'idempotency-key': 'a' } }],
    ['either "body" or "bytes"', { bytes: '' }],
    ['path: it is empty', { body: { key: 'release', message: '', path: '' } }],
    ['invalid evidence 0', { evidence: 0 }],
  ])('fails only the request with the mistake: %s', async (text, more) => {
    const { results } = await start();
    expect(await results({ requests: [signing('a', more), signing('b')] })).toMatchObject([
      { status: 400, body: { error: { message: expect.stringContaining(text) } } },
      { status: 200 },
    ]);
  });

  it('suggests an encoding for a message that is not hex', async () => {
    const { results } = await start();
    const requests = [signing('', { body: { key: 'release', message: 'hello' } })];
    expect((await results({ requests }))[0].body.error.try).toContain('set "encoding"');
  });

  it('exempts only the top-level `requests` from the check for empty fields', () => {
    expect(() => refuseEmpty('body', { requests: [{ path: '' }] })).not.toThrow();
    expect(() => refuseEmpty('body', { a: { requests: [''] } })).toThrow('a.requests.0');
  });

  it('refuses the whole batch if an entry is malformed', async () => {
    const { h, post } = await start();
    const requests = [signing('a'), signing('b', { method: undefined })];
    expect((await post({ requests })).status).toBe(400);
    expect(h.node.calls).toEqual([]);
  });

  it('refuses a batch without a token, or with too many requests', async () => {
    const { h, post } = await start();
    const requests = range(BATCH_REQUESTS + 1).map((n) => signing(`${n}`));
    const refused = await post({ requests });
    expect([refused.status, await refused.json()]).toMatchObject([
      400,
      { error: { try: 'split the list into batches of at most 64 items' } },
    ]);
    const body = { requests: [signing('a')] };
    expect((await h.call(['POST', '/v1/batch'], undefined, { body })).status).toBe(401);
    expect(h.node.calls).toEqual([]);
  });

  it('starts all signatures in one turn of the event loop, as does the transit API', async () => {
    const { post, results, turns } = await start();
    await results({ requests: range(BATCH_REQUESTS).map((n) => signing(`${n}`)) });
    const batch_input = range(32).map((n) => ({ input: btoa(`${n}`) }));
    await (await post({ batch_input }, '/v1/transit/sign/release')).text();
    expect(turns.map(({ length }) => length)).toEqual([BATCH_REQUESTS, 32]);
  });

  it('ends the running requests when their token is revoked', async () => {
    const { h, results, waiting } = await start();
    const all = results({ requests: [signing('slow 1'), signing('slow 2')] });
    await expect.poll(() => waiting.size).toBe(2);
    await h.tokens.revoke('ci');
    expect((await all).map(({ status }) => status >= 400)).toEqual([true, true]);
  });

  describe('with a signed request for several messages', () => {
    const body = {
      requests: ['a', 'b'].map((text) => signing(text, { evidence: 0 })),
      evidence: [btoa('statement')],
    };
    const guarded = (holder: string) => () => ({
      ...KEY,
      guard: { approvals: 0 },
      parties: [{ peerId: holder, index: 1, role: 'persistent' as const }],
    });

    it('passes the same evidence for all of them', async () => {
      const { h, results, turns } = await start();
      h.node.set('findKey', guarded(PEER_A));
      expect(await results(body)).toMatchObject([{ status: 200 }, { status: 200 }]);
      const [first, second] = turns.flat();
      expect(first?.evidence).toEqual({
        request: Uint8Array.fromBase64(btoa('statement')),
        approvals: [],
      });
      expect(second?.evidence).toBe(first?.evidence);
    });

    it('asks only for those alone that need approvals', async () => {
      const { h, results } = await start();
      h.node.set('findKey', guarded(PEER_A));
      const { sign } = h.node;
      h.node.set('sign', async (request, signal) => {
        if (textOf(request) === 'b') await request.collectApprovals?.({ key: KEY } as never);
        return sign(request, signal);
      });
      expect(await results(body)).toMatchObject([
        { status: 200 },
        { body: { error: { details: { alone: true, needsApproval: true } } } },
      ]);
      expect(h.auditEvents).toHaveLength(1);
    });

    it('asks for them alone if a connected holder cannot read it', async () => {
      const { h, results } = await start();
      h.node.set('findKey', guarded(PEER_B));
      const alone = { body: { error: { details: { alone: true } } } };
      expect(await results(body)).toMatchObject([alone, alone]);
      expect([h.node.calls, h.auditEvents]).toEqual([[], []]);
    });
  });
});

describe('the library', () => {
  const outcomeOf = (call: Promise<unknown>): Promise<string> =>
    call.then(
      () => 'ok',
      (error) => error.code,
    );

  interface Exchange {
    readonly request: IncomingMessage;
    readonly response: ServerResponse;
  }

  /** @param intercept sees each request before the daemon does. */
  async function start(count = 1, intercept?: (exchange: Exchange) => void, options = {}) {
    const hosts = await Promise.all(range(count).map(() => Harness.start()));
    const clock = testClock();
    const endpoints = readEndpoints(
      hosts.map(({ path }) => path),
      [],
      [],
    );
    const transports = endpoints.map((endpoint) => new HttpHost(endpoint, { dial }));
    await Promise.all(transports.map((host) => host.connect()));
    const client = new Client(options, {
      hosts: transports,
      ...{ clock, idleClock: clock, random: hostRandom, store: memoryWrites() },
      defer: setImmediate,
    });
    const received: string[] = [];
    const listener = (message: unknown): void => {
      const { method, url = '' } = (message as Exchange).request;
      if (url !== '/livez') received.push(`${method} ${url.split('?')[0]}`);
      intercept?.(message as Exchange);
    };
    subscribe('http.server.request.start', listener);
    onTestFinished(async () => {
      unsubscribe('http.server.request.start', listener);
      await client.close();
      await Promise.all(hosts.map((host) => host.stop()));
    });
    // The client learns from any response that a host accepts batches.
    await Promise.all(range(count).map(() => client.call('GET /v1/keys')));
    received.length = 0;
    const scripts = hosts.map(({ node }) => script(node));
    const sign = (text: string, options = {}): Promise<string> =>
      outcomeOf(client.sign('release', text, options));
    const parts = { client, clock, hosts, transports, received, sign, scripts };
    return { ...parts, h: hosts[0]!, ...scripts[0]! };
  }

  it('sends a lone call alone, and a burst of each kind as one request', async () => {
    const { h, received } = await start();
    const client = connect({ endpoints: [h.path], timeoutMs: 60_000 });
    onTestFinished(() => client.close());
    const sign = (text: string) => outcomeOf(client.sign('release', text));
    await sign('a');
    expect(received.splice(0)).toEqual(['POST /v1/sign']);
    const texts = [...range(40).map(String), 'refused'];
    expect(await Promise.all(texts.map((text) => sign(text)))).toEqual([
      ...Array(40).fill('ok'),
      'REFUSED_BY_POLICY',
    ]);
    expect(received.splice(0)).toEqual(['POST /v1/batch']);
    const addresses = range(40).map((n) => ADDRESS + n);
    await Promise.all(addresses.map((address) => client.put(address, address)));
    const written = h.node.calls.filter(([name]) => name === 'put');
    expect(
      written.map(([, at, bytes]) => `${at} ${Buffer.from(bytes as Uint8Array)}`).sort(),
    ).toEqual(addresses.map((address) => `${address} ${address}`).sort());
    for (const { bytes } of await Promise.all(addresses.map((address) => client.get(address))))
      expect([...bytes]).toEqual([0, 255, 10]);
    expect(received).toEqual(['POST /v1/batch', 'POST /v1/batch']);
  });

  it('lets each call of a batch finish, time out or be aborted by itself', async () => {
    const { clock, received, sign, waiting } = await start();
    const [first, last] = [new AbortController(), new AbortController()];
    const calls = [
      sign('slow, aborted first', { signal: first.signal }),
      sign('fast'),
      sign('slow, with a timeout', { timeoutMs: 1 }),
      sign('slow, aborted last', { signal: last.signal }),
    ];
    expect(await calls[1]).toBe('ok');
    first.abort();
    expect(await calls[0]).toBe('INTERRUPTED');
    clock.advance(1 + GRACE_MS);
    expect(await calls[2]).toBe('TIMEOUT');
    await expect.poll(() => [...waiting]).toEqual(['slow, aborted last']);
    last.abort();
    await expect.poll(() => waiting.size).toBe(0);
    expect(received.filter((route) => route.startsWith('POST'))).toHaveLength(1);
  });

  it('repeats the calls of a broken batch on another host, with their idempotency keys', async () => {
    let isBroken = false;
    const { client, hosts } = await start(2, ({ request, response }) => {
      if (request.url !== '/v1/batch' || isBroken) return;
      isBroken = true;
      response.end = () => response.destroy();
    });
    const keys: unknown[] = [];
    for (const { node } of hosts) {
      const { put } = node;
      node.set('put', (address, source, options) => {
        keys.push(options.request);
        return put(address, source, options);
      });
    }
    await Promise.all(range(10).map((n) => client.put(ADDRESS + n, 'x')));
    expect([keys.length, new Set(keys).size]).toEqual([15, 10]);
  });

  it('repeats a signature that needs approvals alone, and keeps batching its key', async () => {
    const { h, received, sign } = await start();
    const inner = h.node.sign;
    let asked = 0;
    h.node.set('sign', async (request, signal) => {
      if (textOf(request) === 'large' && asked++ === 0) throw sendToWait('release');
      return inner(request, signal);
    });
    expect(await Promise.all(['a', 'large', 'b'].map((text) => sign(text)))).toEqual(
      Array(3).fill('ok'),
    );
    expect(await Promise.all(['c', 'd'].map((text) => sign(text)))).toEqual(['ok', 'ok']);
    expect(received).toEqual(['POST /v1/batch', 'POST /v1/sign', 'POST /v1/batch']);
  });

  it('reads a large file alone', async () => {
    const { client, h, received } = await start();
    const { get } = h.node;
    h.node.set('get', async (address, how) => {
      const bytes = new Uint8Array(address.endsWith('3') ? 40_000 : 1);
      how?.checkSize?.(bytes.length);
      return { ...(await get(address, how)), bytes };
    });
    const files = await Promise.all(range(5).map((n) => client.get(ADDRESS + n)));
    expect(files.map(({ bytes }) => bytes.length)).toEqual([1, 1, 1, 40_000, 1]);
    expect(received).toEqual(['POST /v1/batch', 'GET /v1/records/get']);
  });

  it('sends no batch to a daemon that does not announce them', async () => {
    const { received, sign } = await start(1, ({ response }) => {
      const { writeHead } = response;
      response.writeHead = ((
        status: number,
        { [BATCH_LIMIT_HEADER]: _, ...headers }: OutgoingHttpHeaders,
      ) => writeHead.call(response, status, headers)) as typeof writeHead;
    });
    expect(await Promise.all(range(5).map((n) => sign(`${n}`)))).toEqual(Array(5).fill('ok'));
    expect(received).toEqual(Array(5).fill('POST /v1/sign'));
  });

  it('sends the calls alone if a proxy does not pass the route', async () => {
    const { received, sign } = await start(1, ({ request }) => {
      if (request.url === '/v1/batch') request.url = '/unknown';
    });
    for (const _ of range(2))
      expect(await Promise.all(range(5).map((n) => sign(`${n}`)))).toEqual(Array(5).fill('ok'));
    expect(received.sort()).toEqual(['POST /v1/batch', ...Array(10).fill('POST /v1/sign')]);
  });

  it('repeats a call alone as the same call, from which a login derives its operation ID', async () => {
    const { sign, transports } = await start(1, ({ request }) => {
      if (request.url === '/v1/batch') request.url = '/unknown';
    });
    const send = vi.spyOn(transports[0]!, 'send');
    await Promise.all([sign('a'), sign('b')]);
    const calls = send.mock.calls.flatMap(([one]) => (one.parts ?? [one]).map(({ call }) => call));
    expect([calls.length, new Set(calls).size]).toEqual([4, 2]);
  });

  it.for([502, 200])('counts a batch as sent if a proxy replies %i', async (status) => {
    let hasFailed = false;
    const { client, h } = await start(
      1,
      ({ request, response }) => {
        if (request.url !== '/v1/batch') return;
        const { writeHead } = response;
        response.writeHead = ((_: number, headers: OutgoingHttpHeaders) => {
          hasFailed = true;
          return writeHead.call(response, status, { ...headers, 'content-type': 'text/html' });
        }) as typeof writeHead;
      },
      { retryAttempts: 0 },
    );
    const { put } = h.node;
    const draining = new BzzzError('DRAINING', 'this host is shutting down', {
      details: { sent: false },
    });
    h.node.set('put', (...args) => (hasFailed ? Promise.reject(draining) : put(...args)));
    const write = (n: number) => client.put(ADDRESS + n, 'x').catch((error) => error.details.sent);
    expect(await Promise.all(range(2).map(write))).toEqual([true, true]);
  });

  it("sends a key's burst to one host, and moves it if that host fails", async () => {
    const { hosts, sign, scripts } = await start(3);
    const counts = () => scripts.map(({ turns }) => turns.splice(0).flat().length).sort();
    const burst = async () =>
      expect(await Promise.all(range(30).map((n) => sign(`${n}`)))).toEqual(Array(30).fill('ok'));
    await burst();
    expect(counts()).toEqual([0, 0, 30]);
    const draining = new BzzzError('DRAINING', 'this host is shutting down');
    for (const { node } of hosts.slice(1)) node.set('sign', () => Promise.reject(draining));
    await burst();
    expect(counts()).toEqual([0, 0, 30]);
  });

  it("chooses a key's host again while its calls there do not finish", async () => {
    const { clock, sign, scripts } = await start(3);
    const waiting = () => scripts.map((one) => one.waiting.size).sort();
    for (const n of range(3)) void sign(`slow ${n}`);
    await expect.poll(waiting).toEqual([0, 0, 3]);
    clock.advance(1_000);
    for (const n of range(2)) void sign(`slow again ${n}`);
    await expect.poll(waiting).toEqual([0, 2, 3]);
  });

  it("leaves room for other keys while one key's calls wait", async () => {
    const { client, h, sign, waiting } = await start();
    h.node.set('findKey', () => KEY);
    for (const n of range(200)) void sign(`slow ${n}`);
    await expect.poll(() => waiting.size).toBe(64);
    await client.sign('other', 'a');
    expect(waiting.size).toBe(64);
  });

  it('spreads different keys over the hosts', async () => {
    const { client, hosts, scripts } = await start(3);
    for (const { node } of hosts) node.set('findKey', () => KEY);
    await Promise.all(range(60).map((n) => client.sign(`key${n % 6}`, `${n}`)));
    const hostsOf = (key: string) =>
      scripts.filter(({ turns }) => turns.flat().some((request) => request.key === key));
    const used = range(6).map((n) => hostsOf(`key${n}`));
    expect(used.map(({ length }) => length)).toEqual(Array(6).fill(1));
    expect(new Set(used.flat()).size).toBeGreaterThan(1);
  });
});
