/**
 * Permissions and limits of the group's control socket. Run as root, it uses real users and groups.
 */
import { execFile, spawn } from 'node:child_process';
import { chmod, lstat, mkdir, mkdtemp, rm, stat, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { BzzzError } from '../../src/base/errors.ts';
import type { ControlOptions } from '../../src/frontends/http/server.ts';
import { Harness } from './harness.ts';

let directory: string;
let path: string;
const open: Harness[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'bzzz-grp-'));
  // Let other users reach the socket's directory.
  await chmod(directory, 0o711);
  path = join(directory, 'run', 'bzzz', 'control.sock');
});
afterEach(async () => {
  await Promise.all(open.splice(0).map((h) => h.stop()));
  await rm(directory, { recursive: true, force: true });
});

async function start(
  groupSocketPath = path,
  options: Partial<ControlOptions> = {},
): Promise<Harness> {
  const h = await Harness.start();
  open.push(h);
  await h.server.stop();
  h.server = h.make({ groupSocketPath, ...options });
  await h.server.start();
  return h;
}

const refusal = async (groupSocketPath = path): Promise<BzzzError> =>
  start(groupSocketPath).then(
    () => expect.unreachable('was accepted'),
    (thrown: BzzzError) => thrown,
  );

const modeOf = async (file: string): Promise<string> =>
  ((await stat(file)).mode & 0o777).toString(8);

/** Requests the status as another user. Returns the HTTP status or the error code. */
async function askAs(uid: number, gid: number, socketPath: string): Promise<string> {
  const script = `require('node:http').get(${JSON.stringify({ socketPath, path: '/v1/status' })},
    (answer) => { console.log(answer.statusCode); process.exit(); })
    .on('error', (e) => console.log(e.code));`;
  // The other user may have no access to the current directory.
  const options = { uid, gid, encoding: 'utf8', cwd: '/' } as const;
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', script], options);
  return stdout.trim();
}

it.each([0o000, 0o022, 0o077, 0o777])(
  'has mode 0660 in a directory of mode 0750 under umask %o',
  async (umask) => {
    const before = process.umask(umask);
    try {
      await start();
    } finally {
      process.umask(before);
    }
    const modes = [path, dirname(path), dirname(dirname(path))].map(modeOf);
    expect(await Promise.all(modes)).toEqual(['660', '750', '750']);
  },
);

it("admits members of the group, unlike the owner's socket", async ({ skip }) => {
  const h = await start();
  await chmod(join(directory, 'run'), 0o755);
  const gid = process.getgid?.() ?? 0;
  const probe = await askAs(65_534, gid, '/nowhere').catch((thrown: Error) => thrown.message);
  if (process.getuid?.() !== 0 || probe !== 'ENOENT') {
    console.warn(`skipped: this user cannot run Node as another one: ${probe}`);
    skip();
  }
  expect(await askAs(65_534, gid, path)).toBe('200');
  expect(await askAs(65_534, 65_534, path)).toBe('EACCES');
  expect(await askAs(65_534, gid, h.path)).toBe('EACCES');
});

it.each([
  ['755', 'is accessible to other users'],
  ['770', 'is accessible to other users'],
  ['700', 'is not accessible to its group'],
])('is refused in a directory of mode %s', async (mode, message) => {
  await mkdir(dirname(path), { recursive: true });
  await chmod(dirname(path), Number.parseInt(mode, 8));
  const error = await refusal();
  expect(error).toMatchObject({ code: 'LOOSE_PERMISSIONS', exit: 2 });
  expect(error.message).toContain(message);
  expect(await modeOf(dirname(path))).toBe(mode);
});

it('is replaced if stale, but not if a daemon listens on it', async () => {
  await mkdir(dirname(path), { recursive: true });
  await chmod(dirname(path), 0o750);
  const script = `require('node:net').createServer().listen(${JSON.stringify(path)}, () => console.log())`;
  const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  await new Promise((done) => child.stdout.once('data', done));
  expect(await refusal()).toMatchObject({ code: 'CONFLICT', exit: 8 });
  const ended = new Promise((done) => child.once('exit', done));
  child.kill('SIGKILL');
  await ended;
  expect((await lstat(path)).isSocket()).toBe(true);
  const h = await start();
  expect((await h.call('GET', '/livez', undefined, {}, path)).status).toBe(200);
  await h.server.stop();
  await expect(lstat(path)).rejects.toMatchObject({ code: 'ENOENT' });
});

it('is refused at a symbolic link, and at a path over 107 bytes', async () => {
  await mkdir(dirname(path), { recursive: true });
  await chmod(dirname(path), 0o750);
  await symlink(join(directory, 'target'), path);
  expect(await refusal()).toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('symbolic link'),
  });
  expect((await lstat(path)).isSymbolicLink()).toBe(true);
  const long = join(directory, 'x'.repeat(107 - directory.length));
  expect(await refusal(long)).toMatchObject({
    code: 'PATH_TOO_LONG',
    hint: expect.stringContaining('BZZZ_GROUP_SOCKET'),
    details: { bytes: 108 },
  });
});

it('disconnects clients that send their headers too slowly', async () => {
  const h = await start(path, { headerMs: 200 });
  const { connect } = await import('node:net');
  const closed = (text: string): Promise<string> =>
    new Promise((done) => {
      let response = '';
      const socket = connect(path, () => socket.write(text));
      socket.on('data', (chunk) => (response += chunk));
      socket.on('error', () => {});
      socket.once('close', () => done(response));
    });
  const half = 'GET /livez HTTP/1.1\r\nHost: ';
  expect(await closed(half)).toMatch(' 408 ');
  expect((await h.call('GET', '/livez', undefined, {}, path)).status).toBe(200);
});
