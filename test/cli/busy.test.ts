/** A daemon that is running but cannot serve is reported as busy by every front end. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { connect as connectSocket, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { bearerOf, parseToken } from '../../src/base/token-text.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { serveUi } from '../../src/cli/ui/server.ts';
import { connect } from '../../src/client/node/connect.ts';
import { sshKeyBlob } from '../../src/formats/ssh-key.ts';
import { listenAt } from '../../src/node/control-socket/socket.ts';
import { inProcess, type Ran } from './harness.ts';

const ABSENT =
  /no daemon|cannot connect to the daemon|is not running|was killed|bzzz daemon|start (it|a|the)\b|UNREACHABLE/;

const listen = (backlog: number): string =>
  `require('node:net').createServer().listen({ path: 'control.sock', backlog: ${backlog} }, ready)`;
const LISTEN = listen(511);
const USE_ALL_FILES = `try { for (;;) require('node:fs').openSync('/dev/null') } catch {}`;
const LOCK_STORE = `
  const { Level } = require(${JSON.stringify(join(import.meta.dirname, '../../node_modules/level'))});
  globalThis.db = new Level('db');
  db.open().then(ready);
  setInterval(() => {}, 1000)`;

/** A data directory, and a process in it that stands in for the daemon. */
class Host {
  readonly dir = mkdtempSync(join(tmpdir(), 'bzzz-busy-'));
  readonly socket = join(this.dir, 'control.sock');
  readonly #held: Socket[] = [];
  #child: ChildProcess | undefined;

  /** @param beforeReady runs when `script` calls `ready`. */
  async start(script: string, command = 'daemon', beforeReady = ''): Promise<void> {
    const ready = `const out = process.stdout; const ready = () => { ${beforeReady}; out.write('.') };`;
    const args = ['-c', 'ulimit -n 128; exec "$@"', 'sh', process.execPath, '-e', ready + script];
    const child = spawn('sh', [...args, command], {
      cwd: this.dir,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#child = child;
    await once(child.stdout, 'data');
  }

  async suspend(): Promise<void> {
    await this.start(listen(8));
    this.#child?.kill('SIGSTOP');
  }

  async fillBacklog(): Promise<void> {
    for (;;) {
      const socket = connectSocket(this.socket);
      this.#held.push(socket);
      const error = await once(socket, 'connect').then(
        () => socket.on('error', () => {}) && undefined,
        (thrown: unknown) => thrown,
      );
      if (error !== undefined) return expect(error).toMatchObject({ code: 'EAGAIN' });
    }
  }

  async kill(): Promise<void> {
    if (this.#child?.kill('SIGKILL') === true) await once(this.#child, 'exit');
    this.#child = undefined;
  }

  async remove(): Promise<void> {
    for (const socket of this.#held) socket.destroy();
    await this.kill();
    rmSync(this.dir, { recursive: true, force: true });
  }

  run(args: readonly string[], input = '', env: NodeJS.ProcessEnv = {}): Promise<Ran> {
    return inProcess(args, { home: this.dir, env: { BZZZ_DATA_DIR: this.dir, ...env }, input });
  }
}

function newHost(): Host {
  const host = new Host();
  onTestFinished(() => host.remove());
  return host;
}

const CASES: readonly [string, RegExp, (host: Host) => Promise<void>][] = [
  [
    'closes connections above its limit',
    /closed the connection without responding/,
    (host) => host.start(`${LISTEN}.on('connection', (socket) => socket.destroy())`),
  ],
  [
    'has no file descriptors left',
    /closed the connection without responding/,
    (host) => host.start(LISTEN, 'daemon', USE_ALL_FILES),
  ],
  [
    'is suspended with a full backlog',
    /not accepting connections/,
    (host) => host.suspend().then(() => host.fillBacklog()),
  ],
];

describe.each(CASES)('a daemon that %s', (name, reason, prepare) => {
  let host: Host;
  beforeAll(async () => {
    host = new Host();
    await prepare(host);
  });
  afterAll(() => host.remove());

  it('is busy for commands, `doctor` and MCP tools', async () => {
    const call = { jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: 'status' } };
    // While they cannot connect, most commands retry for several seconds.
    const timeoutArgs = name.includes('backlog') ? ['--timeout', '500ms'] : [];
    const [mcp, doctor, ...commands] = await Promise.all([
      host.run(['mcp', ...timeoutArgs], JSON.stringify(call)),
      host.run(['doctor', '--json']),
      host.run(['status']),
      host.run(['health']),
      host.run(['events', '--follow', ...timeoutArgs]),
      host.run(['init', '--cluster', 'lab']),
    ]);
    for (const { code, stderr } of commands) {
      expect([code, stderr]).toEqual([1, expect.stringContaining('(BUSY)')]);
    }
    for (const { stdout, stderr } of [mcp, doctor, ...commands]) {
      expect(stdout + stderr).toMatch(reason);
      expect(stdout + stderr).not.toMatch(ABSENT);
    }
  });

  it('is busy for the client library, also after it has fallen back', async () => {
    const outbox = join(host.dir, 'outbox');
    const endpoints = [host.socket, join(host.dir, 'other', 'absent.sock')];
    const bzzz = connect({ backend: 'hybrid', endpoints, retryAttempts: 0, outbox });
    onTestFinished(() => bzzz.close());
    for (let i = 0; i < 4; i++) {
      await expect(bzzz.call('GET /v1/status')).rejects.toMatchObject({
        code: 'BUSY',
        why: expect.stringMatching(reason),
      });
    }
    expect(bzzz.health().reason).toMatch(/\bbusy\b/);
  });

  it('is busy for the page of `bzzz ui`', async () => {
    const ui = await serveUi(async () => host.socket, 0, { used() {}, reused() {} });
    onTestFinished(() => ui.stop());
    const link = new URL(ui.url);
    const token = await fetch(new URL('/session', link), {
      method: 'POST',
      body: link.hash.slice(1),
    });
    const authorization = `Bearer ${bearerOf(parseToken(await token.text()))}`;
    const response = await fetch(new URL('/v1/overview', link), { headers: { authorization } });
    expect(await response.json()).toMatchObject({ error: { code: 'BUSY' } });
  });

  it('keeps its socket when a second daemon starts', async () => {
    const { ino } = statSync(host.socket);
    const second = listenAt(createServer(), { path: host.socket, access: 'owner' });
    await expect(second).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(statSync(host.socket).ino).toBe(ino);
  });
});

describe.each([
  ['for the first time', false],
  ['beside the socket of a killed one', true],
])('a daemon that is starting %s', (_name, wasKilled) => {
  it('is reported as starting, with the error code that scripts wait on', async () => {
    const host = newHost();
    if (wasKilled) await host.start(LISTEN).then(() => host.kill());
    await host.start(LOCK_STORE);
    const [doctor, ...commands] = await Promise.all([
      host.run(['doctor', '--json']),
      host.run(['status']),
      host.run(['health']),
      host.run(['events', '--follow', '--timeout', '500ms']),
      host.run(['init', '--cluster', 'lab']),
    ]);
    for (const { code, stderr } of commands) {
      expect([code, stderr]).toEqual([3, expect.stringContaining('is still starting')]);
    }
    expect(doctor.stdout).toContain('is still starting');
    expect(doctor.stdout).not.toMatch(ABSENT);

    const outbox = join(host.dir, 'outbox');
    const bzzz = connect({ endpoints: [host.socket], backend: 'real', retryAttempts: 0, outbox });
    onTestFinished(() => bzzz.close());
    await expect(bzzz.call('GET /v1/status')).rejects.toMatchObject({
      code: 'DAEMON_UNREACHABLE',
      details: { starting: true },
    });
  });
});

describe('a suspended daemon', () => {
  it('is reported as busy when the time limit ends, also to git', async () => {
    const host = newHost();
    await host.suspend();
    const key = join(host.dir, 'key.pub');
    const blob = Buffer.from(sshKeyBlob(new Uint8Array(32).fill(7))).toString('base64');
    writeFileSync(key, `ssh-ed25519 ${blob}\n`);
    const sign = ['git-sign', '--timeout', '1s', '--', '-Y', 'sign', '-n', 'git', '-f', key, key];
    const results = await Promise.all([
      host.run(['status', '--timeout', '1s']),
      host.run(sign, '', { SSH_AUTH_SOCK: join(host.dir, 'agent.sock') }),
    ]);
    for (const { stderr } of results) expect(stderr).toMatch(/\bbusy\b/);
  });
});

describe('a daemon is absent', () => {
  it('after it was killed, and while an offline command holds the store', async () => {
    const host = newHost();
    await host.start(LISTEN);
    await host.kill();
    expect((await host.run(['status'])).stderr).toContain('(DAEMON_UNREACHABLE)');
    await host.start(LOCK_STORE, 'restore');
    expect((await host.run(['status'])).stderr).toContain('(DAEMON_UNREACHABLE)');
  });

  it('if it dies during a request', async () => {
    const host = newHost();
    await host.start(`${LISTEN}.on('connection', () => process.kill(process.pid, 'SIGKILL'))`);
    expect((await host.run(['status'])).stderr).toContain('(DAEMON_UNREACHABLE)');
  });
});

it('an event stream resumes after the daemon was busy', async () => {
  const host = newHost();
  const event = (id: string) => `HTTP/1.1 200 OK\r\n\r\nid: ${id}\ndata: "${id}"\n\n`;
  const busy = '{"error":{"code":"BUSY","message":"too many connections"}}';
  const responses = [event('1'), `HTTP/1.1 503 Service Unavailable\r\n\r\n${busy}`, event('2')];
  const server = createServer((socket) =>
    socket.once('data', () => socket.end(`${responses.shift()}`)),
  );
  await once(server.listen(host.socket), 'listening');
  onTestFinished(() => void server.close());
  const client = new ControlClient({ socketPath: host.socket, timeoutMs: 30_000 });
  const events = client.events({ follow: true });
  expect([await events.next(), await events.next()]).toMatchObject([
    { value: { data: '1' } },
    { value: { data: '2' } },
  ]);
  await events.return();
});
