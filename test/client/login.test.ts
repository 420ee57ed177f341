/** Logins and failover, in the command line and the client library, against faulty hosts. */

import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { Context, type SharedOptions } from '../../src/cli/terminal/context.ts';
import { Client } from '../../src/client/client.ts';
import { agreedHosts, type HostReport } from '../../src/client/known-hosts.ts';
import { connect } from '../../src/client/node/connect.ts';
import type { LoginDeps } from '../../src/client/node/login.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import { user } from '../access/support.ts';
import { KEY } from '../api/fake-node.ts';
import { inProcess } from '../cli/harness.ts';
import { FakeHost, fakeCluster, loginText, mesh, verifier } from './login-hosts.ts';

const HOUR_MS = 3_600_000;
const SIGN = { key: 'k', message: '00' };

const refuse =
  (...[code, details = {}]: [BzzzError['code'], BzzzError['details']?]) =>
  () => {
    throw new BzzzError(code, 'refused', { details });
  };
const hangUp: FakeHost['serve'] = (_, response) => void response.destroy();

async function setUp() {
  const cluster = await fakeCluster();
  const { home, link } = cluster;
  const env = { HOME: home, BZZZ_TOKEN: loginText(link), BZZZ_GROUP_SOCKET: 'off' };
  const login = (deps: LoginDeps = {}) => loginFromTokens([env.BZZZ_TOKEN], env, deps)!;
  /** Each call is like a new process. */
  const command = (options: SharedOptions = {}) => {
    const silent = { write() {} };
    const io = { out: silent, err: silent, stdin: Readable.from([]), env };
    const { signal } = new AbortController();
    return new Context(options, new Map(), signal, io).client({ waitForStart: false });
  };
  const library = (own = login()) => {
    const outbox = join(home, 'outbox');
    const bzzz = connect({ login: own, backend: 'real', outbox, timeoutMs: 30_000 });
    onTestFinished(() => bzzz.close());
    return bzzz;
  };
  const transports = {
    cli: async (route: string, json?: object) =>
      (await command()).call(...(route.split(' ') as ['GET', string]), { json }),
    // These hosts cannot sign, so this skips the checks, which results.test.ts covers.
    library: (route: string, body?: object): Promise<unknown> =>
      Reflect.apply(Client.prototype.call, library(), [route, { body }]),
  };
  const status = () => transports.cli('GET /v1/status');
  const known = () => login().link.hosts.map(({ name }) => name);
  return { ...cluster, env, login, command, library, transports, status, known };
}

describe.each(['cli', 'library'] as const)('%s', (transport) => {
  async function start() {
    const all = await setUp();
    // The first use asks all hosts for changes.
    all.b.mode = all.c.mode = 'down';
    await all.login().updateHosts();
    // Under load, a later host could win the race for the first connection.
    const hold = (): void => {
      all.b.mode = all.c.mode = 'down';
    };
    all.a.onRequest = () => {
      all.b.mode = 'up';
    };
    const send = (route: string, body?: object) => {
      hold();
      return all.transports[transport](route, body);
    };
    return { ...all, send };
  }

  it('reuses its token, and logs in again if the host has forgotten it', async () => {
    const { a, send } = await start();
    await send('GET /v1/status');
    await send('GET /v1/status');
    expect([a.requests('/v1/login').length, a.served]).toEqual([1, ['/v1/status', '/v1/status']]);
    a.tokens.clear();
    expect(await send('POST /v1/jobs', {})).toBe('a');
  });

  it('gives each host its own token and evidence, with one nonce', async () => {
    const { a, b, send } = await start();
    a.serve = hangUp;
    expect(await send('POST /v1/sign', SIGN)).toBe('b');
    const [first, second] = await Promise.all(
      [a, b].map(async (host) => {
        for (const { bearer } of host.requests('/v1/sign'))
          expect(host.tokens.has(bearer)).toBe(true);
        const evidence = Buffer.from(host.requests('/v1/sign')[0]!.fields.evidence!, 'base64');
        const { body } = await verifier.verify('request', evidence);
        expect(body).toMatchObject({ user: 'ada', via: host.address.peerId });
        return body.nonce;
      }),
    );
    expect(first).toEqual(second);
  });

  it('sends nothing to a host with another TLS key', async () => {
    const { a, b, env, link, send } = await start();
    env.BZZZ_TOKEN = loginText({ ...link, hosts: [{ ...a.address, pin: b.address.pin }] });
    a.received.length = 0;
    await expect(send('GET /v1/status')).rejects.toThrow('is not the host in the link');
    expect(a.received).toEqual([]);
  });

  it.each([
    ['POST /v1/sign', { ...SIGN, fresh: true }, refuse('REFUSED_BY_POLICY', { rule: 'requester' })],
    ['POST /v1/records/unseal', {}, refuse('NOT_A_READER')],
    ['POST /v1/jobs', {}, refuse('UNAUTHORISED')],
    ['POST /v1/jobs', {}, refuse('BUSY', { access: 'forked' })],
    ['POST /v1/decrypt/age', {}, hangUp],
    ['POST /v1/records/post', { request: 'ab'.repeat(16) }, hangUp],
    ['POST /v1/invitations', {}, refuse('NOT_A_VOTER')],
    ['DELETE /v1/invitations/ab', undefined, refuse('NOT_FOUND')],
    ['POST /v1/ca/k/lists', {}, hangUp],
  ])('skips a host that cannot serve %s (%#)', async (route, body, serve) => {
    const { a, send } = await start();
    a.serve = serve;
    expect(await send(route, body)).toBe('b');
  });

  it("asks no other host once the request's own timeout has passed", async () => {
    const { a, b, send } = await start();
    a.serve = () => sleep(150).then(refuse('TIMEOUT'));
    await expect(send('POST /v1/sign', { ...SIGN, timeoutMs: 100 })).rejects.toThrow('refused');
    expect([a.served.length, b.served.length]).toEqual([1, 0]);
  });

  it('skips a host that does not know the user yet, and reports it if none does', async () => {
    const { a, b, send } = await start();
    a.users = [];
    a.tokens.clear();
    expect(await send('POST /v1/jobs', {})).toBe('b');
    b.users = [];
    b.tokens.clear();
    await expect(send('GET /v1/status')).rejects.toThrow('no user of this cluster has');
  });

  it.each([
    ['POST /v1/jobs', {}, hangUp],
    ['POST /v1/sign', { ...SIGN, fresh: true }, hangUp],
    ['POST /v1/sign', SIGN, refuse('TIMEOUT', { decisions: [{ state: 'denied' }] })],
    ['POST /v1/sign', SIGN, refuse('REFUSED_BY_POLICY', { rule: 'approvals' })],
  ])('does not repeat a denied or unrepeatable %s (%#)', async (route, body, serve) => {
    const { a, b, send } = await start();
    a.serve = serve;
    await expect(send(route, body)).rejects.toThrow();
    expect([a.served.length, b.served.length]).toEqual([1, 0]);
  });

  it.each([
    ['POST /v1/records/put', { address: 'ucxl://self:a@b:c/d' }],
    ['POST /v1/sign', { share: 'secret' }],
    ['POST /v1/keys/k/stop', {}],
    ['GET /v1/leader/lease', undefined],
  ])('needs a particular host for %s', async (route, body) => {
    const { a, send } = await start();
    await expect(send(route, body)).rejects.toThrow('needs a particular host');
    expect(a.served).toEqual([]);
  });
});

describe('a command', () => {
  /** Makes whichever host is asked first fail. */
  function failFirst(
    hosts: readonly FakeHost[],
    fail: FakeHost['serve'],
    then?: FakeHost['serve'],
  ) {
    const order: FakeHost[] = [];
    for (const host of hosts) {
      host.serve = (...args) =>
        order.push(host) === 1 ? fail(...args) : then ? then(...args) : {};
    }
    return order;
  }

  it('selects a host by name or URL', async () => {
    const { b, c, command } = await setUp();
    const query = { address: 'ucxl://self:a@b:c/d' };
    const get = async (endpoint: string) =>
      (await command({ endpoint })).call('GET', '/v1/records/get', { query });
    expect(await get('c')).toBe('c');
    expect(await get(`https://${b.address.endpoints[0]?.replace('127.0.0.1', 'localhost')}`)).toBe(
      'b',
    );
    await expect(get('d')).rejects.toThrow('unknown host d');
    c.mode = 'down';
    await expect(get('c')).rejects.toThrow('cannot connect to c');
  });

  it('leaves a frozen host, and later commands start with the one that worked', async () => {
    const { a, c, command, login } = await setUp();
    [a.mode, c.mode] = ['frozen', 'down'];
    const client = await command();
    expect(await client.call('GET', '/v1/status')).toBe('b');
    a.mode = 'up';
    expect(await client.call('GET', '/v1/status')).toBe('b');
    expect(login().endpoints()[0]?.name).toBe('b');
  });

  it('leaves a host that freezes during a request, and keeps the deadline', async () => {
    const { hosts, transports } = await setUp();
    const order = failFirst(hosts, () => {
      order[0]!.mode = 'frozen';
    });
    await transports.cli('POST /v1/sign', { ...SIGN, timeoutMs: 60_000 });
    expect(order[1]?.requests('/v1/sign')[0]?.fields.timeoutMs).toBeLessThan(59_000);
  });

  it('repeats a write with the same idempotency key', async () => {
    const { hosts, transports } = await setUp();
    const order = failFirst(hosts, hangUp);
    await transports.cli('POST /v1/records/put', {});
    const keys = order.map((host) => host.requests('/v1/records/put')[0]?.fields.request);
    expect(keys).toEqual([expect.stringMatching(/^[0-9a-f]{32}$/), keys[0]]);
  });

  it.each([
    ['first half, second half', true],
    ['other text, second half', false],
    ['first', false],
  ])('resumes a download only with the same content: %s', async (content, isSame) => {
    const { hosts, command } = await setUp();
    const type = { 'content-type': 'application/octet-stream' };
    let cut = (): unknown => undefined;
    failFirst(
      hosts,
      (_, response) => {
        response.writeHead(200, type).write('first half');
        cut = () => response.destroy();
      },
      (_, response) => void response.writeHead(200, type).end(content),
    );
    let text = '';
    const read = async () => {
      for await (const part of (await command()).octets('GET', '/v1/records/content')) {
        text += part;
        cut();
      }
    };
    const [{ status }] = await Promise.allSettled([read()]);
    expect([status, text]).toEqual(isSame ? ['fulfilled', content] : ['rejected', 'first half']);
  });

  it.each([
    [13, true],
    [15, false],
  ])('warns 14 days before the user expires (%d days)', async (days, warns) => {
    const { hosts, home, env } = await setUp();
    for (const host of hosts)
      host.users = [user('ada', { expires: Date.now() + days * 24 * HOUR_MS })];
    const { stdout, stderr } = await inProcess(['whoami', '-q'], { home, env });
    expect([stdout, stderr.includes('warning: user ada expires at')]).toEqual(['ada\n', warns]);
  });
});

describe('the login key', () => {
  it('lasts 12 hours, is renewed, and covers a long request for up to 24 hours', async () => {
    let now = Date.now();
    const login = (await setUp()).login({ now: () => now });
    const hoursLeft = async (requestHours: number) => {
      const { proof } = await login.loginKey(now + requestHours * HOUR_MS);
      return proof.type === 'ssh' && (proof.expires - now) / HOUR_MS;
    };
    expect(await hoursLeft(0)).toBe(12);
    now += 11 * HOUR_MS;
    expect(await hoursLeft(0)).toBe(1);
    now += HOUR_MS;
    expect([await hoursLeft(0), await hoursLeft(15), await hoursLeft(30)]).toEqual([12, 16, 24]);
    // The clock was wrong, and has been corrected.
    now -= 48 * HOUR_MS;
    expect(await hoursLeft(0)).toBe(12);
  });
});

describe('a login file', () => {
  it('works as saved by Windows, read-only, and without a state directory', async () => {
    const { home, env } = await setUp();
    const file = join(home, 'ada.login');
    const text = `\ufeff# for CI\r\n${env.BZZZ_TOKEN.trim()}\r\n`;
    writeFileSync(file, Buffer.from(text, 'utf16le'), { mode: 0o400 });
    const options = { home, env: { XDG_STATE_HOME: file } };
    expect(await inProcess(['whoami', '-q', '--token-file', file], options)).toMatchObject({
      stdout: 'ada\n',
      stderr: '',
    });
  });

  it('leaves no readable secret in its cache, and survives damage to it', async () => {
    const { hosts, home, status } = await setUp();
    await status();
    const files = readdirSync(home, { recursive: true, encoding: 'utf8' })
      .map((name) => join(home, name))
      .filter((path) => statSync(path).isFile());
    expect(files.length).toBeGreaterThan(1);
    for (const path of files) {
      expect(statSync(path).mode & 0o777).toBe(0o600);
      expect(readFileSync(path, 'latin1')).not.toMatch(/"bearer"|"seed"/);
      writeFileSync(path, '{}');
    }
    for (const host of hosts) host.received.length = 0;
    await status();
    expect(hosts.flatMap((host) => host.requests('/v1/login'))).not.toEqual([]);
  });

  it('is never quoted in an error', async () => {
    const { home, env } = await setUp();
    const text = env.BZZZ_TOKEN.trim();
    for (const [variables, message] of [
      [{ BZZZ_TOKEN: text.slice(0, -9) }, 'invalid or incomplete login file'],
      [{ BZZZ_TOKEN: `${text} ${text}` }, 'cannot be combined'],
      [{ BZZZ_TOKEN_FILE: text }, 'token file not found'],
      [{ BZZZ_LOGIN: text }, 'invalid value for BZZZ_LOGIN'],
    ] as const) {
      const { stderr } = await inProcess(['whoami'], { home, env: variables });
      expect(stderr).toContain(message);
      expect(stderr).not.toContain(text.slice(12, 40));
    }
  });
});

describe('the known hosts', () => {
  it('change only with a majority of all of them', async () => {
    const { hosts } = (await setUp()).link;
    const [a, b, c] = [hosts[0]!, hosts[1]!, hosts[2]!];
    const { address: d } = await FakeHost.start('d');
    const agreed = (known: typeof hosts, views: Omit<HostReport, 'from'>[]) =>
      agreedHosts(
        known,
        known,
        views.map((view, i) => ({ ...view, from: hosts[i]!.peerId })),
      );
    const report = (...view: typeof hosts) => ({ hosts: view, members: view });
    for (const view of [
      [a, b, c, d],
      [a, b],
      [a, b, { ...c, pin: d.pin }],
      [a, b, { ...c, endpoints: d.endpoints }],
    ]) {
      expect(agreed(hosts, [report(...view, ...view)])).toEqual(hosts);
      expect(agreed(hosts, [report(...view), report(...hosts)])).toEqual(hosts);
      expect(agreed(hosts, [report(...view), report(...view)])).toEqual(view);
    }
    expect(agreed([a, b], [report(a)])).toEqual([a, b]);
    const moved = report(a, { ...b, endpoints: [...d.endpoints, ...d.endpoints] }, c);
    expect(agreed(hosts, [moved, report(...hosts)])).toEqual(hosts);
    const withoutAddress = { hosts: [a, b], members: hosts };
    expect(agreed(hosts, [withoutAddress, withoutAddress])).toEqual(hosts);
  });

  it('keep a witness as it is, whatever a majority of other hosts reports', async () => {
    const { hosts: linked } = (await setUp()).link;
    const [a, b, c] = [linked[0]!, linked[1]!, linked[2]!];
    const planted = ['d', 'e'].map((name) => ({ ...a, name, peerId: name as typeof a.peerId }));
    const reports = (...view: typeof linked) =>
      [a, ...planted].map(({ peerId: from }) => ({ from, hosts: view, members: view }));
    const known = [...linked, ...planted];
    const changed = {
      ...b,
      name: 'c',
      pin: a.pin,
      endpoints: a.endpoints,
      observer: true as const,
    };
    // They can only add an address, where the pin still applies.
    expect(agreedHosts(linked, known, reports(a, changed, c, ...planted))).toEqual(
      known.with(1, { ...b, endpoints: [...b.endpoints, ...a.endpoints] }),
    );
    // Nor can they remove it and then add it again.
    const reduced = agreedHosts(linked, known, reports(a, ...planted));
    expect(reduced).toEqual([a, ...planted]);
    expect(agreedHosts(linked, reduced, reports(a, changed, ...planted))).toEqual(reduced);
  });

  it('ignore one lying host while the others are down', async () => {
    const { a, b, c, status, known } = await setUp();
    const planted = await FakeHost.start('planted');
    mesh(a, planted);
    b.mode = c.mode = 'down';
    await status();
    expect([known(), planted.connections]).toEqual([['a', 'b', 'c'], 0]);
  });

  it.each(['cli', 'library'])('are replaced one by one in ordinary use (%s)', async (transport) => {
    const { hosts, status, known, login, library } = await setUp();
    let skippedMs = 0;
    const own = login({ now: () => Date.now() + skippedMs });
    const bzzz = library(own);
    const use = transport === 'cli' ? status : () => bzzz.call('GET /v1/status');
    await use();
    for (const name of ['d', 'e', 'f']) {
      await own.settled();
      hosts.shift()!.mode = 'down';
      hosts.push(await FakeHost.start(name));
      mesh(...hosts);
      skippedMs += 2_000;
      await use();
    }
    await own.settled();
    expect(known()).toEqual(['d', 'e', 'f']);
    hosts[0].mode = hosts[1].mode = 'down';
    expect(await use()).toBe('f');
  });

  it.each([true, false])('become witnesses only with a hardened link (%s)', async (hardened) => {
    const { hosts, link, env, login } = await setUp();
    env.BZZZ_TOKEN = loginText({ ...link, hardened });
    const removed: string[] = [];
    for (const name of ['d', 'e', 'f']) {
      removed.push(hosts.shift()!.address.peerId);
      hosts.push(await FakeHost.start(name));
      mesh(...hosts);
      for (const host of hosts) host.removed = removed;
      await login().refresh();
    }
    expect(login().witnessIds()).toEqual(hardened ? hosts[0].view.map(({ peerId }) => peerId) : []);
  });

  it('are followed although a host that conceals a removal responds first', async () => {
    const { a, b, c, hosts, link, env, login } = await setUp();
    env.BZZZ_TOKEN = loginText({ ...link, hardened: true });
    mesh(a, b);
    c.view = a.view;
    for (const host of hosts) host.removed = host === a ? [] : [c.address.peerId];
    c.delay = () => sleep(300);
    await login().refresh();
    expect(login().formerHosts).toEqual([c.address.peerId]);
  });

  describe.each(['cli', 'library'] as const)('in the %s', (transport) => {
    /** Returns the hosts that served any of several requests. */
    async function servers(send: () => Promise<unknown>) {
      return new Set(await Promise.all([send(), send(), send(), send()]));
    }

    it('exclude a removed host from the first request', async () => {
      const { a, b, c, transports } = await setUp();
      mesh(b, c);
      expect(await servers(() => transports[transport]('GET /v1/status'))).not.toContain('a');
      expect(a.served).toEqual([]);
    });

    it('exclude an observer that is in the link', async () => {
      const { a, hosts, transports } = await setUp();
      a.address = { ...a.address, observer: true };
      mesh(...hosts);
      expect(await servers(() => transports[transport]('GET /v1/status'))).not.toContain('a');
      expect(a.served).toEqual([]);
    });
  });

  it('exclude a host that conceals its removal, after a minute', async () => {
    const { a, b, c, login, library } = await setUp();
    let skippedMs = 0;
    const bzzz = library(login({ now: () => Date.now() + skippedMs }));
    await bzzz.call('GET /v1/status');
    mesh(b, c);
    a.received.length = 0;
    skippedMs = 60_000;
    await Promise.all([1, 2, 3, 4].map(() => bzzz.call('GET /v1/status')));
    expect(a.served).toEqual([]);
  });

  it('include an observer only if the user names it, and never as a witness', async () => {
    const { hosts, command, login } = await setUp();
    // The observer joins right after a poll.
    await login().refresh();
    const monitor = await FakeHost.start('monitor');
    monitor.address = { ...monitor.address, observer: true };
    mesh(...hosts, monitor);
    expect(await (await command({ endpoint: 'monitor' })).call('GET', '/v1/status')).toBe(
      'monitor',
    );
    expect((await command()).allHosts().map(({ name }) => name)).toEqual(['a', 'b', 'c']);
    expect(login().witnessIds()).not.toContain(monitor.address.peerId);
  });

  it('are polled for at most half of a short timeout', async () => {
    const { b, c, command } = await setUp();
    b.mode = c.mode = 'frozen';
    await (await command({ timeout: '1s' })).witnesses();
    // A poll that had waited for the frozen hosts would count, and the next command would skip it.
    b.mode = c.mode = 'up';
    await (await command()).witnesses();
    expect([...b.received, ...c.received]).not.toEqual([]);
  });

  it('are asked every hour, in case a chosen host conceals a change', async () => {
    const { b, c, home, login, known } = await setUp();
    let skippedMs = 0;
    const own = login({ now: () => Date.now() + skippedMs });
    const bzzz = connect({ login: own, endpoints: ['a'], outbox: join(home, 'outbox') });
    onTestFinished(() => bzzz.close());
    mesh(b, c);
    await bzzz.call('GET /v1/status');
    await own.settled();
    expect(known()).toEqual(['a', 'b', 'c']);
    skippedMs = HOUR_MS;
    await bzzz.call('GET /v1/status');
    await vi.waitFor(() => expect(known()).toEqual(['b', 'c']), 5_000);
  });
});

it("uses the caller's operation ID as the nonce", async () => {
  const { hosts, library } = await setUp();
  const [bzzz, operationId] = [library(), 'ab'.repeat(16)];
  for (const host of hosts) host.serve = () => KEY;
  await expect(bzzz.sign('k', 'text', { operationId, fresh: true })).rejects.toThrow();
  const { evidence } = hosts.flatMap((host) => host.requests('/v1/sign'))[0]!.fields;
  const { body } = await verifier.verify('request', Buffer.from(evidence!, 'base64'));
  expect(Buffer.from(body.nonce).toString('hex')).toBe(operationId);
  await expect(bzzz.sign('k', 'text', { operationId: 'x' })).rejects.toThrow('operationId');
});
