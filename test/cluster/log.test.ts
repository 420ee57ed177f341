/** P5: a daemon keeps running when its log output fails or blocks. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  closeSync,
  constants,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { bzzzPath, TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';

let home: string;
let node: TestNode;
const started: number[] = [];

beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-log-'));
  node = new TestNode('solo', home, await freePort(), {});
  await node.json(['init', '--cluster', 'lab']);
});

const isAlive = (pid: number): boolean => {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
};

afterEach(async () => {
  for (const pid of started.splice(0)) if (isAlive(pid)) process.kill(pid, 'SIGKILL');
  rmSync(home, { recursive: true, force: true });
});

const status = () => node.get<StatusResponse>('/v1/status');
const ready = () => until('ready', async () => (await status()).ready);

function daemon(stderr: number | 'pipe'): ChildProcess & { readonly pid: number } {
  const child = spawn(bzzzPath, ['daemon'], {
    env: { ...process.env, ...node.env },
    stdio: ['ignore', 'ignore', stderr],
  });
  const { pid } = child;
  if (pid === undefined) throw new Error('not started');
  started.push(pid);
  return Object.assign(child, { pid });
}

/** Sends SIGHUP, which logs a line each time, until the daemon reports lost log lines. */
async function losesLines(pid: number): Promise<void> {
  const { logLinesLost, warnings } = await until('lost lines', async () => {
    process.kill(pid, 'SIGHUP');
    const now = await status();
    return now.logLinesLost >= 3 && now;
  });
  expect(warnings.join()).toMatch(/lost \d+ log lines since startup: /);
  expect((await node.cli(['status'])).stdout).toContain('log lines since startup');
  expect(logLinesLost).toBeGreaterThanOrEqual(3);
}

async function stopsCleanly(child: ChildProcess): Promise<void> {
  const end = new Promise((done) => child.once('exit', (code, signal) => done(code ?? signal)));
  child.kill('SIGTERM');
  expect(await end).toBe(0);
}

it('a daemon survives a closed log pipe', async () => {
  const child = daemon('pipe');
  await ready();
  child.stderr?.destroy();
  await losesLines(child.pid);
  await stopsCleanly(child);
});

it('a daemon survives a full log disk', async () => {
  const full = openSync('/dev/full', 'w');
  const child = daemon(full);
  closeSync(full);
  await ready();
  await losesLines(child.pid);
  await stopsCleanly(child);
});

it('a daemon survives a stalled log reader, which gets all lines later', async () => {
  const path = join(home, 'fifo');
  execFileSync('mkfifo', [path]);
  const reader = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  const writer = openSync(path, constants.O_WRONLY);
  const fill = Buffer.alloc(4_096, '.');
  expect(() => {
    for (;;) writeSync(reader, fill);
  }).toThrow('EAGAIN');
  const child = daemon(writer);
  closeSync(writer);
  await ready();
  process.kill(child.pid, 'SIGHUP');
  expect((await status()).logLinesLost).toBe(0);
  const chunk = Buffer.alloc(65_536);
  let text = '';
  await until('the lines', () => {
    text += chunk.toString('utf8', 0, readSync(reader, chunk));
    return text.includes('reloaded the configuration');
  });
  expect(text).toMatch(/^\.+\{.*"msg":"started"/s);
  closeSync(reader);
  await stopsCleanly(child);
});

it('a daemon survives a closed terminal', async () => {
  const pidFile = join(home, 'pid');
  const line = `echo $$ > '${pidFile}'; exec '${bzzzPath}' daemon`;
  // script(1) provides a terminal, which closes when script exits.
  const terminal = spawn('script', ['-qc', line, '/dev/null'], {
    env: { ...process.env, ...node.env, SHELL: '/bin/sh' },
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  await until('its process id', () => existsSync(pidFile) && readFileSync(pidFile, 'utf8') !== '');
  const pid = Number(readFileSync(pidFile, 'utf8'));
  started.push(pid);
  await ready();
  terminal.kill('SIGKILL');
  await losesLines(pid);
  process.kill(pid, 'SIGTERM');
  await until('the end', () => !isAlive(pid));
});
