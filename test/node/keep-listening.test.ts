/** A Unix socket whose file or directory is removed while a server listens on it. */
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  lchownSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { keepListening } from '../../src/node/control-socket/keep-listening.ts';
import { testClock } from '../support/world.ts';

async function echoServer() {
  const root = mkdtempSync(join(tmpdir(), 'bzzz-socket-'));
  const dataDir = join(root, 'data');
  const path = join(dataDir, 'run/control.sock');
  const clock = testClock();
  const reports: string[] = [];
  const stop = await keepListening(
    createServer((socket) => socket.pipe(socket)),
    { path, access: 'owner' },
    { clock, dataDir, report: (line) => void reports.push(line) },
  );
  onTestFinished(async () => {
    await stop();
    rmSync(root, { recursive: true });
  });
  const tick = (): Promise<void> => sleep(10, clock.advance(1_000));
  const reported = (part: string): Promise<void> =>
    vi.waitFor(async () => {
      await tick();
      expect(reports.shift()).toContain(part);
    }, 10_000);
  return { path, dataDir, stop, tick, reported, echo: () => text(connect(path).end('hello')) };
}

it('is recreated each time with its modes, and keeps its connections', async () => {
  const { path, stop, reported, echo } = await echoServer();
  for (const removed of [path, dirname(path), path]) {
    const earlier = connect(path);
    await once(earlier, 'connect');
    rmSync(removed, { recursive: true });
    await reported('recreated');
    expect([await echo(), await text(earlier.end('open'))]).toEqual(['hello', 'open']);
    expect([path, dirname(path)].map((one) => statSync(one).mode & 0o777)).toEqual([0o600, 0o700]);
  }
  await stop();
  expect(existsSync(path)).toBe(false);
});

it('does not recreate a data directory that was moved away', async () => {
  const { dataDir, tick, echo } = await echoServer();
  renameSync(dataDir, `${dataDir}.aside`);
  for (let i = 0; i < 5; i++) await tick();
  expect(existsSync(dataDir)).toBe(false);
  renameSync(`${dataDir}.aside`, dataDir);
  expect(await echo()).toBe('hello');
});

it('leaves another file in its place alone, and returns when the path is free', async () => {
  const { path, reported, echo } = await echoServer();
  rmSync(path);
  await reported('recreated');
  rmSync(path);
  writeFileSync(path, 'mine');
  await reported('not a socket');
  expect(readFileSync(path, 'utf8')).toBe('mine');
  rmSync(path);
  await reported('recreated');
  expect(await echo()).toBe('hello');
});

it('leaves the socket of a second daemon alone, also when it stops', async () => {
  const { path, stop, reported } = await echoServer();
  rmSync(path);
  await reported('recreated');
  rmSync(path);
  // The first daemon's probes disconnect without reading.
  await using second = createServer((socket) => socket.on('error', () => {}).end('second'));
  await once(second.listen(path), 'listening');
  await reported('already listening');
  await stop();
  expect(await text(connect(path))).toBe('second');
});

it('is not recreated in a directory that other users can enter', async () => {
  const { path, reported } = await echoServer();
  rmSync(path);
  chmodSync(dirname(path), 0o755);
  await reported('accessible to other users');
  expect(existsSync(path)).toBe(false);
});

it.runIf(process.getuid?.() === 0).each(['directory', 'link'])(
  "is not recreated in another user's %s",
  async (kind) => {
    const { path, dataDir, reported } = await echoServer();
    const dir = dirname(path);
    rmSync(dir, { recursive: true });
    if (kind === 'link') symlinkSync(dataDir, dir);
    else mkdirSync(dir, 0o700);
    lchownSync(dir, 65_534, 65_534);
    await reported('owned by another user');
    expect(existsSync(path)).toBe(false);
  },
);
