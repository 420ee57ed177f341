/** The control socket: file permissions, stale sockets, misbehaving clients and shutdown. */
import { spawn, spawnSync } from 'node:child_process';
import { chmod, lstat, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import type { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { Harness, untilClosed } from './harness.ts';

const open: Harness[] = [];
async function start(...args: Parameters<typeof Harness.start>): Promise<Harness> {
  const h = await Harness.start(...args);
  open.push(h);
  return h;
}
afterEach(async () => {
  await Promise.all(open.splice(0).map((h) => h.stop()));
});

/** Passes a stream through, pausing after the first chunk. */
async function* slowly(parts: AsyncIterable<Uint8Array>, ms: number): AsyncGenerator<Uint8Array> {
  let pause = ms;
  for await (const part of parts) {
    yield part;
    await sleep(pause);
    pause = 0;
  }
}

const refusal = (work: Promise<unknown>): Promise<BzzzError> =>
  work.then(
    () => expect.unreachable('was accepted'),
    (thrown: BzzzError) => thrown,
  );

describe('the socket file', () => {
  it.each([0o000, 0o022, 0o077, 0o777])('has mode 0600 under umask %o', async (umask) => {
    const before = process.umask(umask);
    try {
      const h = await Harness.start();
      process.umask(before);
      expect((await lstat(h.path)).mode & 0o777).toBe(0o600);
      expect((await lstat(h.path)).isSocket()).toBe(true);
      expect((await h.get('/livez')).status).toBe(200);
      await h.stop();
    } finally {
      process.umask(before);
    }
  });

  it('is refused in a directory that other users can enter', async () => {
    const h = await start();
    await h.server.stop();
    await chmod(h.dir, 0o755);
    const error = await refusal(h.make().start());
    expect(error).toMatchObject({ code: 'LOOSE_PERMISSIONS', exit: 2 });
    expect(error.message).toContain(h.dir);
    await chmod(h.dir, 0o700);
  });

  it('cannot be reached by another uid', async ({ skip }) => {
    if (process.getuid?.() !== 0) {
      console.warn('skipped: only root can act as another user');
      skip();
    }
    const h = await start();
    const script = `require('node:net').connect(${JSON.stringify(h.path)})
      .on('connect', () => process.exit(0)).on('error', (e) => { console.log(e.code); process.exit(9); })`;
    // The other user may have no access to the current directory.
    const asNobody = { uid: 65_534, gid: 65_534, encoding: 'utf8', cwd: '/' } as const;
    const probe = spawnSync('/usr/bin/env', ['true'], asNobody);
    if (probe.status !== 0) {
      console.warn('skipped: this system runs nothing as another user');
      skip();
    }
    const node = spawnSync(process.execPath, ['-e', script], asNobody);
    if (node.error !== undefined || node.status === null) {
      console.warn(`skipped: another user cannot run this runtime (${node.error?.message})`);
      skip();
    }
    expect(node.status).not.toBe(0);
    expect(node.stdout).toMatch(/EACCES/);
    expect((await lstat(h.dir)).mode & 0o077).toBe(0);
  });

  it('is replaced if a killed daemon left it behind', async () => {
    const h = await start();
    await h.server.stop();
    const child = spawn(
      process.execPath,
      [
        '-e',
        `require('node:net').createServer().listen(${JSON.stringify(h.path)}, () => console.log('up'))`,
      ],
      { stdio: ['ignore', 'pipe', 'inherit'] },
    );
    await new Promise((done) => child.stdout.once('data', done));
    const ended = new Promise((done) => child.once('exit', done));
    child.kill('SIGKILL');
    await ended;
    expect((await lstat(h.path)).isSocket()).toBe(true);
    h.server = h.make();
    await h.server.start();
    expect((await h.get('/livez')).status).toBe(200);
  });

  it('is not replaced if a running daemon listens on it', async () => {
    const h = await start();
    const error = await refusal(h.make().start());
    expect(error).toMatchObject({ code: 'CONFLICT', exit: 8 });
    expect(error.message).toContain(h.path);
    expect((await h.get('/livez')).status).toBe(200);
  });

  it('is refused, and the path left untouched, if it is a symbolic link or a regular file', async () => {
    const h = await start();
    await h.server.stop();
    const target = join(h.dir, 'target');
    await symlink(target, h.path);
    expect(await refusal(h.make().start())).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('symbolic link'),
    });
    expect((await lstat(h.path)).isSymbolicLink()).toBe(true);
    await rm(h.path);
    await writeFile(h.path, 'precious');
    expect(await refusal(h.make().start())).toMatchObject({ code: 'CONFLICT' });
    expect((await lstat(h.path)).size).toBe(8);
  });

  it('works with a path of 107 bytes, and fails with PATH_TOO_LONG above that', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'b-'));
    const h = await start();
    const at = (bytes: number): string => join(dir, 'x'.repeat(bytes - dir.length - 1));
    const error = await refusal(h.make({ socketPath: at(108) }).start());
    expect(error).toMatchObject({ code: 'PATH_TOO_LONG', exit: 2, details: { bytes: 108 } });
    const most = h.make({ socketPath: at(107) });
    await most.start();
    await most.stop();
    await rm(dir, { recursive: true });
  });

  it('gets its directory created if missing, and is removed on a clean stop', async () => {
    const h = await start();
    const path = join(h.dir, 'deep', 'c.sock');
    const other = h.make({ socketPath: path });
    await mkdir(join(h.dir, 'elsewhere'));
    await other.start();
    expect((await lstat(join(h.dir, 'deep'))).mode & 0o777).toBe(0o700);
    await other.stop();
    await expect(lstat(path)).rejects.toMatchObject({ code: 'ENOENT' });
  });
});

describe('misbehaving clients do not affect others', () => {
  it('disconnects a client that sends its headers too slowly', async () => {
    const h = await start({ headerMs: 300, bodyMs: 600 });
    const slow = await h.raw();
    const closed = untilClosed(slow);
    slow.write('GET /v1/status HTTP/1.1\r\nHost: x\r\n');
    const dribble = setInterval(() => slow.write('X-A: b\r\n'), 50);
    expect((await h.get('/livez')).status).toBe(200);
    expect(await closed).toMatch(/^HTTP\/1\.1 408/);
    clearInterval(dribble);
    expect((await h.get('/livez')).status).toBe(200);
    expect(h.logged.some(({ message }) => /invalid HTTP request/.test(message))).toBe(true);
  });

  it('does not warn about a client that leaves its response unread', async () => {
    const h = await start();
    const client = await h.raw();
    client.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    client.destroy();
    for (let i = 0; i < 3; i++) expect((await h.get('/livez')).status).toBe(200);
    expect(h.logged.filter(({ message }) => /invalid HTTP request/.test(message))).toEqual([]);
  });

  it('disconnects a client that sends its body too slowly, without running the operation', async () => {
    const h = await start({ headerMs: 200, bodyMs: 400 });
    const slow = await h.raw();
    const closed = untilClosed(slow);
    slow.write(
      'POST /v1/sign?key=release HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n' +
        'Content-Type: application/octet-stream\r\n\r\n',
    );
    const dribble = setInterval(() => slow.write('x'), 50);
    expect(await closed).toMatch(/^HTTP\/1\.1 408.*too slow: \d+ \w+\/s/s);
    clearInterval(dribble);
    expect(h.node.calls).toEqual([]);
    expect((await h.get('/livez')).status).toBe(200);
  });

  it('does not time a client out while the daemon is slow to read its upload', async () => {
    const h = await start({ headerMs: 200, bodyMs: 400 });
    const { put } = h.node;
    h.node.set('put', (address, source, require) =>
      put(address, source instanceof Uint8Array ? source : slowly(source, 1_500), require),
    );
    const content = new Uint8Array(4 * 1_048_576);
    const response = await h.call('POST', '/v1/records/put?address=ucxl://a:b@c:d/x', content);
    expect(response.status).toBe(201);
    expect(h.node.calls[0]?.[2]).toHaveLength(content.length);
  });

  it('disconnects a client that sends nothing', async () => {
    const h = await start({ headerMs: 200, bodyMs: 300 });
    const mute = await h.raw();
    await untilClosed(mute);
    expect((await h.get('/livez')).status).toBe(200);
  });

  it('responds 413 to an oversized Content-Length before the body is sent', async () => {
    const h = await start();
    const socket = await h.raw();
    const closed = untilClosed(socket);
    socket.write(
      'POST /v1/sign?key=k HTTP/1.1\r\nHost: x\r\nContent-Type: application/octet-stream\r\n' +
        `Content-Length: ${LIMITS.largeMessageBytes + 1}\r\n\r\n`,
    );
    expect(await closed).toMatch(/^HTTP\/1\.1 413[\s\S]*"code":"TOO_LARGE"/);
  });

  it('responds 413 to an endless chunked body and disconnects, without buffering it', async () => {
    const h = await start();
    const socket = await h.raw();
    let sent = 0;
    const closed = untilClosed(socket);
    socket.write(
      'POST /v1/keys/k/verify HTTP/1.1\r\nHost: x\r\nContent-Type: application/octet-stream\r\n' +
        'Transfer-Encoding: chunked\r\n\r\n',
    );
    const chunk = `10000\r\n${'x'.repeat(65_536)}\r\n`;
    const pump = async (): Promise<void> => {
      while (!socket.destroyed && sent < 500 * 65_536) {
        sent += 65_536;
        if (!socket.write(chunk)) {
          await Promise.race([new Promise((done) => socket.once('drain', done)), closed]);
        }
      }
    };
    await Promise.race([pump(), closed]);
    expect(await closed).toMatch(/^HTTP\/1\.1 413/);
    expect(sent).toBeLessThan(500 * 65_536);
    expect(h.node.calls).toEqual([]);
  });

  it.each([
    ['noise', Buffer.from([0, 255, 1, 254, 13, 10, 13, 10])],
    ['another protocol', Buffer.from('\u0016\u0003\u0001 hello TLS\r\n\r\n')],
    ['headers without end', Buffer.from(`GET / HTTP/1.1\r\nA: ${'x'.repeat(40_000)}\r\n`)],
    [
      'two lengths',
      Buffer.from('POST /v1/keys HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxx'),
    ],
    [
      'a length and chunks',
      Buffer.from(
        'POST /v1/keys HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
      ),
    ],
    [
      'a bad chunk',
      Buffer.from(
        'POST /v1/keys HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nContent-Type: application/json\r\n\r\nzz\r\n',
      ),
    ],
  ])('%s: disconnects and logs the client, and still serves others', async (_name, bytes) => {
    const h = await start();
    const socket = await h.raw();
    const closed = untilClosed(socket);
    socket.write(bytes);
    expect(await closed).toMatch(/^(HTTP\/1\.1 4\d\d|$)/);
    expect(h.logged.some(({ message }) => /invalid HTTP request/.test(message))).toBe(true);
    expect((await h.get('/v1/status')).status).toBe(200);
    expect(h.node.calls).toEqual([]);
  });

  it('responds BUSY above the connection limit, and still serves existing connections', async () => {
    const h = await start({ maxConnections: 2 });
    const inside = [await h.raw(), await h.raw()];
    expect((await h.get('/livez')).json.error.code).toBe('BUSY');
    const request = 'GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n';
    const responses = inside.map(untilClosed);
    for (const socket of inside) socket.write(request);
    for (const text of await Promise.all(responses)) expect(text).toMatch(/^HTTP\/1\.1 200/);
    expect(
      h.logged.some(({ message }) => /control socket: too many connections/.test(message)),
    ).toBe(true);
  });

  it('keeps working after 200 clients disconnect mid-request', async () => {
    const h = await start();
    await Promise.all(
      Array.from({ length: 200 }, async (_, i) => {
        const socket = await h.raw();
        socket.write(
          'POST /v1/keys HTTP/1.1\r\nHost: x\r\nContent-Length: 50\r\n\r\n{'.slice(0, i),
        );
        await sleep(i % 7);
        socket.destroy();
      }),
    );
    expect((await h.get('/v1/status')).status).toBe(200);
    expect(h.node.calls).toEqual([]);
  });
});

describe('stopping the server', () => {
  it('completes despite a hanging request and an open stream', async () => {
    const h = await start();
    h.node.set('status', () => new Promise(() => {}));
    const hanging = h.get('/v1/status').catch((e: Error) => e);
    const stream = await h.raw();
    stream.write('GET /v1/events HTTP/1.1\r\nHost: x\r\n\r\n');
    await new Promise((done) => stream.once('data', done));
    await h.server.stop();
    expect(await hanging).toBeInstanceOf(Error);
  });

  it('lets a running request finish', async () => {
    const h = await start({ graceMs: 5_000 });
    const release = Promise.withResolvers<void>();
    const entered = Promise.withResolvers<void>();
    const original = h.node.status;
    h.node.set('status', async () => {
      entered.resolve();
      await release.promise;
      return original();
    });
    const running = h.get('/v1/status');
    await entered.promise;
    const stopped = h.server.stop();
    release.resolve();
    expect((await running).status).toBe(200);
    await stopped;
  });
});
