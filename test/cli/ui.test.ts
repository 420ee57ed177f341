/** `bzzz ui`: the rights of its proxy, and who can learn its one-time code. */
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import { bearerOf, parseToken } from '../../src/base/token-text.ts';
import { addUi } from '../../src/cli/commands/ui.ts';
import { createAct } from '../../src/cli/terminal/command.ts';
import { Command } from '../../src/cli/terminal/examples.ts';
import { serveUi, type UiServer } from '../../src/cli/ui/server.ts';
import type { Endpoint } from '../../src/client/node/endpoints.ts';
import { openInBrowser } from '../../src/system/browser.ts';
import { Harness, untilClosed } from '../api/harness.ts';

let h: Harness;
beforeEach(async () => {
  h = await Harness.start();
});
afterEach(() => h.stop());

const redeem = (link: URL): Promise<Response> =>
  fetch(new URL('/session', link), { method: 'POST', body: link.hash.slice(1) });

const SHUTDOWN = 'POST /v1/shutdown HTTP/1.1\r\nHost: bzzz\r\nContent-Length: 0\r\n\r\n';
const chunked = (body: string): string =>
  `Transfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
const counted = (body: string): string => `Content-Length: ${body.length}\r\n\r\n${body}`;
const statuses = (text: string): number[] =>
  [...text.matchAll(/HTTP\/1\.1 (\d{3})/g)].map(([, status]) => Number(status));

describe('the proxy', () => {
  let ui: UiServer;
  let bearer: string;
  beforeEach(async () => {
    ui = await serveUi(async () => h.path, 0, { used: vi.fn(), reused: vi.fn() });
    bearer = bearerOf(parseToken(await (await redeem(new URL(ui.url))).text()));
  });
  afterEach(() => ui.stop());

  /** @param rest further headers, and the body. */
  function send(line: string, rest: string): Promise<string> {
    const { host, port } = new URL(ui.url);
    const socket = connect(Number(port), '127.0.0.1').on('error', () => undefined);
    const head = `Host: ${host}\r\nAuthorization: Bearer ${bearer}\r\nConnection: close\r\n`;
    socket.write(`${line} HTTP/1.1\r\n${head}${rest}`);
    return untilClosed(socket);
  }

  it.each(['GET', 'HEAD', 'DELETE', 'OPTIONS', 'POST'])(
    'never turns the body of a %s into a second request',
    async (method) => {
      for (const framing of [chunked, counted]) {
        const response = await send(`${method} /v1/status`, framing(SHUTDOWN));
        expect(statuses(response)).toHaveLength(1);
      }
      // The audit log gets a refused shutdown too. This one shows that the daemon has caught up.
      expect(statuses(await send('POST /v1/leave', counted('')))).toEqual([403]);
      expect(h.auditEvents.map(({ action }) => action)).toEqual(['roster.leave']);
    },
  );

  it('ignores the rights that a client asks for', async () => {
    const response = await send('POST /v1/keys/release/stop', `X-Bzzz-May: operate\r\n\r\n`);
    expect(statuses(response)).toEqual([403]);
  });

  it('allows no operate request but listing the audit log', async () => {
    for (const target of [
      'GET /v1/audit/verify',
      'GET /v1/audit/../config',
      'GET /v1/audit/part?',
      'POST /v1/audit/archived',
      'GET /v1/config?/v1/audit',
      'POST /v1/keys/release/stop?GET%20/v1/audit',
    ]) {
      expect(statuses(await send(target, '\r\n')), target).toEqual([403]);
    }
    expect(statuses(await send('GET /v1/audit/%2e%2e/config', '\r\n'))).toEqual([400]);
  });

  it('lets the owner list tokens, but not change them', async () => {
    expect(statuses(await send('GET /v1/tokens', '\r\n'))).toEqual([200]);
    expect(statuses(await send('GET /v1/tokens', counted(SHUTDOWN)))).toEqual([400]);
    for (const target of [
      'POST /v1/tokens',
      'DELETE /v1/tokens/ci',
      'GET /v1/tokens/../snapshot',
    ]) {
      expect(statuses(await send(target, '\r\n')), target).toEqual([403]);
    }
  });

  it("uses the socket's full rights to read a key, but for nothing near it", async () => {
    expect(statuses(await send('GET /v1/keys/release', '\r\n'))).toEqual([200]);
    for (const target of [
      'GET /v1/keys/../config',
      'GET /v1/keys/release/../../config',
      'GET /v1/keys/release\\..\\..\\config',
      'GET /v1/config?GET%20/v1/keys/release',
      'POST /v1/keys/release/stop',
    ]) {
      expect(statuses(await send(target, '\r\n'))[0], target).toBeOneOf([400, 403]);
    }
  });

  it.each([chunked, counted])('forwards a body in either framing', async (framing) => {
    const deny = async (body: string) =>
      statuses(
        await send(
          'POST /v1/replacements/aa/deny',
          `Content-Type: application/json\r\n${framing(body)}`,
        ),
      );
    expect(await deny('{"reason":"not today"}')).toEqual([200]);
    // Only the daemon knows that a reason is a string.
    expect(await deny('{"reason":7}')).toEqual([400]);
  });

  it('refuses a body that is too large without reading it', async () => {
    const rest = `Content-Length: ${LIMITS.controlBodyBytes + 1}\r\n\r\n`;
    expect(statuses(await send('POST /v1/keys/release/verify', rest))).toEqual([413]);
  });
});

it.each([
  ['owner', 200],
  ['group', 403],
])('the web UI of the %s gets status %i for a host replacement', async (user, status) => {
  const headers = { 'x-bzzz-may': 'read,replace' };
  const host = await Harness.withGroup();
  onTestFinished(() => host.stop());
  const socket = user === 'owner' ? host.path : host.groupPath;
  const response = await host.call('POST', '/v1/replacements/aa/deny', {}, headers, socket);
  expect(response.status).toBe(status);
});

it("reads the hosts' audit logs only for a GET of its own page", async () => {
  const logHosts = vi.fn(() => Promise.reject(new Error('no hosts')));
  const ui = await serveUi(async () => h.path, 0, { used: vi.fn(), reused: vi.fn() }, logHosts);
  onTestFinished(() => ui.stop());
  const bearer = bearerOf(parseToken(await (await redeem(new URL(ui.url))).text()));
  const headers = { authorization: `Bearer ${bearer}` };
  const read = async (init: RequestInit) =>
    (await fetch(new URL('/local/audit', ui.url), init)).status;
  expect(await read({})).toBe(401);
  expect(await read({ headers: { ...headers, origin: 'http://other.example' } })).toBe(403);
  await read({ headers, method: 'POST' });
  expect(logHosts).not.toHaveBeenCalled();
  await read({ headers });
  expect(logHosts).toHaveBeenCalledOnce();
});

it('forwards only reads and decisions to a remote host, whatever the token allows', async () => {
  const host: Endpoint = {
    ...{ id: 'remote', name: 'remote', bearers: new Map() },
    targets: [{ kind: 'socket', path: h.path }],
  };
  const ui = await serveUi(host, 0, { used: vi.fn(), reused: vi.fn() });
  onTestFinished(() => ui.stop());
  const bearer = bearerOf(parseToken(await (await redeem(new URL(ui.url))).text()));
  const headers = { authorization: `Bearer ${bearer}`, 'content-type': 'application/json' };
  const post = (path: string) =>
    fetch(new URL(path, ui.url), { method: 'POST', headers, body: '{}' });
  const [{ sessionId } = { sessionId: '' }] = h.node.sessions.list();
  expect((await fetch(new URL('/v1/keys', ui.url), { headers })).status).toBe(200);
  expect((await post('/v1/replacements/aa/deny')).status).toBe(200);
  for (const path of ['/v1/decrypt', '/v1/sign', `/v1/sessions/${sessionId}/deny`]) {
    expect(await (await post(path)).text()).toContain('the web UI can only read');
  }
});

it.each([
  ['has no restriction', ''],
  ['asks for more', 'X-Bzzz-May: read,operate\r\n'],
])(
  'a restricted connection to the daemon stays restricted if a later request %s',
  async (_what, header) => {
    const socket = await h.raw();
    socket.write(
      'GET /v1/keys HTTP/1.1\r\nHost: bzzz\r\nX-Bzzz-May: read\r\n\r\n' +
        `POST /v1/keys/release/stop HTTP/1.1\r\nHost: bzzz\r\n${header}Connection: close\r\n\r\n`,
    );
    expect(statuses(await untilClosed(socket))).toEqual([200, 403]);
    expect((await h.call('POST', '/v1/keys/release/stop')).status).toBe(200);
  },
);

it('starts the browser without the API token', async () => {
  const record = join(h.dir, 'variables');
  const script = `#!/bin/sh\necho "$DISPLAY,$BZZZ_TOKEN,$BZZZ_TOKEN_FILE" >'${record}'\n`;
  writeFileSync(join(h.dir, 'xdg-open'), script, { mode: 0o755 });
  const env = { PATH: h.dir, DISPLAY: ':0', BZZZ_TOKEN: 'secret', BZZZ_TOKEN_FILE: 'file' };
  onTestFinished(openInBrowser('about:blank', env, vi.fn()));
  await vi.waitFor(() => expect(readFileSync(record, 'utf8')).toMatch(/\n$/), 20_000);
  expect(readFileSync(record, 'utf8')).toBe(':0,,\n');
});

describe('the one-time code', () => {
  /** Runs `bzzz ui` as on a desktop, with an `xdg-open` that records its arguments. */
  async function startOnDesktop() {
    const bin = join(h.dir, 'bin');
    const record = join(h.dir, 'arguments');
    mkdirSync(bin);
    writeFileSync(join(bin, 'xdg-open'), `#!/bin/sh\necho "$@" >'${record}'\n`, { mode: 0o755 });
    const printed = { out: '', err: '' };
    const io = {
      out: { write: (text: unknown) => (printed.out += text) },
      err: { write: (text: string) => (printed.err += text), isTTY: true },
      stdin: (async function* () {})(),
      env: { HOME: h.dir, PATH: bin, DISPLAY: ':0', BZZZ_CONTROL_SOCKET: h.path },
    };
    const interrupt = new AbortController();
    const program = new Command();
    addUi(
      program,
      createAct(io, () => interrupt.signal, vi.fn()),
    );
    const running = program.parseAsync(['ui'], { from: 'user' });
    await vi.waitFor(() => expect(readFileSync(record, 'utf8')).toMatch(/\n$/), 20_000);
    return {
      printed,
      link: new URL(printed.out),
      args: readFileSync(record, 'utf8').trim(),
      async stop() {
        interrupt.abort();
        await running;
      },
    };
  }

  it('reaches the browser in a private file, not in a command line', async () => {
    const { link, args, stop } = await startOnDesktop();
    expect(args).not.toContain(link.hash.slice(1));
    expect(readFileSync(args, 'utf8')).toContain(`url=${link}"`);
    expect([args, dirname(args)].map((path) => statSync(path).mode & 0o077)).toEqual([0, 0]);
    await stop();
    expect(existsSync(dirname(args))).toBe(false);
  });

  it('is printed with instructions, for a browser that cannot read the file', async () => {
    const { printed, stop } = await startOnDesktop();
    await stop();
    expect(printed.err).toContain('paste this URL into your browser');
  });

  it('works once, and the terminal warns once when it is presented again', async () => {
    const { link, args, printed, stop } = await startOnDesktop();
    expect((await redeem(new URL('#wrong', link))).status).toBe(403);
    expect((await redeem(link)).status).toBe(200);
    expect(existsSync(args)).toBe(false);
    expect(printed.err).not.toContain('warning');
    for (let i = 0; i < 3; i++) expect((await redeem(link)).status).toBe(403);
    expect(printed.err.match(/opened a second time/g)).toHaveLength(1);
    await stop();
  });
});
