/** `lock` with real processes, against a daemon whose responses the test controls. */
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, start } from './harness.ts';

const WAIT = { timeout: 60_000 };

let h: Harness;
let dir: string;
let actions: string[];
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
beforeEach(() => {
  dir = mkdtempSync(join(h.dir, 'lock-'));
  actions = [];
  h.node.set('beforeLock', (action) => actions.push(action));
});

const options = () => ({ home: dir, env: { BZZZ_CONTROL_SOCKET: h.path, PATH: process.env.PATH } });
const run = (...args: string[]) => inProcess(['lock', 'locks/job', ...args], options());
const lines = (name: string): string[] =>
  existsSync(join(dir, name)) ? readFileSync(join(dir, name), 'utf8').split('\n').slice(0, -1) : [];

function isAlive(pid: string): boolean {
  try {
    return /\) [^Z]/.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    // The process is gone.
    return false;
  }
}

/** Records its process ID, and that of a child in another session that ignores SIGTERM. */
const PROGRAM = `cd; trap 'echo > terminated; exit 0' TERM
setsid sh -c 'trap "" TERM; echo $$ >> pids; exec sleep 100' &
echo $$ >> pids; wait`;

async function started(ttl: string) {
  const child = start(['lock', 'locks/job', '--ttl', ttl, '--', 'sh', '-c', PROGRAM], options());
  onTestFinished(() => void child.kill('SIGKILL'));
  const exit = once(child, 'exit');
  await expect.poll(() => lines('pids').length, WAIT).toBe(2);
  return { child, exit };
}
const running = () => lines('pids').filter(isAlive);
const stopped = () => expect.poll(running, WAIT).toEqual([]);

it('passes on the token and the exit code, and releases after the descendants have ended', async () => {
  h.node.set('beforeLock', (action) => actions.push(`${action} ${running().length}`));
  const script = 'cd; sleep 100 & echo $! > pids; echo $BZZZ_LOCK_TOKEN "$@" > args; exit 42';
  const ran = await run('--ttl', '1m', '--', 'sh', '-c', script, 'sh', '--json');
  expect(ran).toMatchObject({ code: 42, stderr: '' });
  expect(lines('args')).toEqual(['7 --json']);
  expect(actions).toEqual(['acquire 0', 'release 0']);
});

it('outlasts its TTL, but stops the program while it is paused', async () => {
  const { child, exit } = await started('3s');
  await expect.poll(() => actions.length, WAIT).toBeGreaterThan(4);
  expect(running()).toHaveLength(2);
  child.kill('SIGSTOP');
  await stopped();
  expect(lines('terminated')).toHaveLength(1);
  child.kill('SIGCONT');
  expect(await exit).toEqual([4, null]);
});

it.each([
  ['finds the lock lost', () => Promise.reject(new BzzzError('GONE', 'lost'))],
  ['gets no response', () => new Promise(() => {})],
])('stops the program and exits with 4 if a renewal %s', async (_, respond) => {
  const { exit } = await started('2s');
  h.node.set('beforeLock', (action) => action === 'renew' && respond());
  expect(await exit).toEqual([4, null]);
  expect(running()).toEqual([]);
});

it.each(['SIGKILL', 'SIGTERM'] as const)('takes the program with it on %s', async (signal) => {
  const { child, exit } = await started('4s');
  child.kill(signal);
  expect(await exit).toEqual([null, signal]);
  await stopped();
  expect(actions.includes('release')).toBe(signal === 'SIGTERM');
});

it('waits for another owner, unless --timeout ends', async () => {
  let isHeld = true;
  h.node.set('beforeLock', (action) => {
    actions.push(action);
    if (isHeld) throw new BzzzError('CONFLICT', 'held');
  });
  expect((await run('--timeout', '50ms', '--', 'true')).code).toBe(8);
  actions = [];
  const waiting = run('--ttl', '1m', '--', 'true');
  await expect.poll(() => actions.length, WAIT).toBeGreaterThan(2);
  isHeld = false;
  expect((await waiting).code).toBe(0);
});

it.each([
  [['true'], 'missing -- before the program'],
  [['--', './missing'], 'not found'],
  [['--ttl', '500ms', '--', 'true'], 'out of range'],
])('takes no lock for the arguments %j', async (args, message) => {
  expect(await run(...args)).toMatchObject({ code: 2, stderr: expect.stringContaining(message) });
  expect(actions).toEqual([]);
});
