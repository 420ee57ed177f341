/** `leader run` with real processes, against a daemon whose lease the test controls. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { Harness } from '../api/harness.ts';
import { bzzzPath } from '../support/cluster.ts';
import { inProcess } from './harness.ts';

const WAIT = { timeout: 60_000 };

let h: Harness;
let dir: string;
const reports: string[] = [];
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
beforeEach(() => {
  dir = mkdtempSync(join(h.dir, 'run-'));
  lead(7);
  reports.length = 0;
  h.node.set('reportProgram', ({ name, state }) => void reports.push(`${name} ${state}`));
});

/** The lease is long, so that a loaded machine does not end it. */
const lead = (term: number | null): void =>
  h.node.set('lease', () => (term === null ? null : { term, ageMs: 1e9, remainingMs: 60_000 }));

const env = () => ({ BZZZ_CONTROL_SOCKET: h.path, PATH: process.env.PATH, HOME: dir });
const run = (...args: string[]) => inProcess(['leader', 'run', ...args], { home: dir, env: env() });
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

/** Records two process IDs: its own, and that of a child in another session that ignores SIGTERM. */
const PROGRAM = `setsid sh -c 'trap "" TERM; echo $$ >> pids; exec sleep 100' &
echo $BZZZ_TERM >> terms; echo $$ >> pids`;

/** Starts the command with a pipe as standard error, which nothing reads. */
function wrap(script: string) {
  const args = ['leader', 'run', '--grace', '100ms', '--', 'sh', '-c', script];
  const words = ['-c', 'mkfifo errors; exec "$@" 2<>errors', 'sh', bzzzPath, ...args];
  const child = spawn('sh', words, { cwd: dir, env: env(), stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

const started = (runs: number) => expect.poll(() => lines('pids').length, WAIT).toBe(2 * runs);
const stopped = () => expect.poll(() => lines('pids').filter(isAlive), WAIT).toEqual([]);

it('follows the leadership, and stops everything on Ctrl-C', async () => {
  const child = wrap(`${PROGRAM}; wait`);
  await started(1);
  lead(null);
  await stopped();
  lead(9);
  await started(2);
  child.kill('SIGINT');
  expect(await once(child, 'exit')).toEqual([130, null]);
  await stopped();
  expect(lines('terms')).toEqual(['7', '9']);
  expect(reports).not.toContain('sh failed');
});

it('stops the program although its standard error is blocked', async () => {
  wrap(`${PROGRAM}; dd if=/dev/zero of=errors bs=1 oflag=nonblock 2> dd; echo > full; wait`);
  await started(1);
  await expect.poll(() => lines('full').length, WAIT).toBe(1);
  lead(null);
  await stopped();
});

it('takes the program with it when it is killed', async () => {
  const child = wrap(`${PROGRAM}; wait`);
  await started(1);
  child.kill('SIGKILL');
  await stopped();
});

it.each([
  ['exit 42', 42],
  ['kill -KILL $$', 137],
])('passes on the arguments and the status of "%s"', async (end, code) => {
  const script = `cd; sleep 100 & echo $! > pids; echo "$@" > args; ${end}`;
  const ran = await run('--grace', '1ms', '--', 'sh', '-c', script, 'sh', '--json', '--', '-q');
  expect(ran).toMatchObject({ code, stderr: 'starting: this host is the leader in term 7\n' });
  expect(lines('args')).toEqual(['--json -- -q']);
  expect(reports).toContain('sh failed');
  await stopped();
});

it('reports a running program, and no failure after exit code 0', async () => {
  h.node.set('reportProgram', ({ state }) => {
    reports.push(state);
    if (state === 'running') writeFileSync(join(dir, 'seen'), '');
  });
  const script = 'cd; until [ -e seen ]; do sleep 0.05; done';
  expect((await run('--grace', '1ms', '--', 'sh', '-c', script)).code).toBe(0);
  expect([...new Set(reports)]).toEqual(['waiting', 'running']);
});

it.each([
  ['UNAUTHORISED', 'scope operate'],
  ['NOT_FOUND', 'upgrade the daemon'],
] as const)('runs without failover if its report is refused with %s', async (code, remedy) => {
  h.node.set('reportProgram', () => {
    throw new BzzzError(code, code);
  });
  expect(await run('--grace', '1ms', '--', 'sh', '-c', 'exit 3')).toMatchObject({
    code: 3,
    stderr: expect.stringContaining(remedy),
  });
});

it.each([
  [['--', 'no-such-program', '--json'], 'program no-such-program not found'],
  [['--', '/'], 'program / is not executable'],
  [['true'], 'missing -- before the program true'],
  [['ls', '--', '-l'], 'missing -- before the program ls'],
  [['ls', '-l'], 'put it after --'],
  [['--grace', 'soon', '--', 'true'], 'invalid duration "soon" for --grace'],
  [['--'], "missing required argument 'program'"],
  [[], 'the syntax is bzzz leader run [options] -- <program...>'],
  [['sleep', '1'], 'as in `bzzz leader run -- sleep 1`'],
])('refuses %j, even on a follower', async (args, message) => {
  lead(null);
  expect(await run(...args)).toMatchObject({
    code: 2,
    stdout: '',
    stderr: expect.stringContaining(message),
  });
});

it('waits out a failure of the daemon, but not a removal from the cluster', async () => {
  const codes = [undefined, 'DRAINING', 'REMOVED_FROM_ROSTER'] as const;
  let requests = 0;
  h.node.set('lease', () => {
    const code = codes[requests++];
    if (code === undefined) return null;
    throw new BzzzError(code, code);
  });
  const { code, stderr } = await run('--', 'true');
  expect(code).toBe(7);
  expect(stderr).toMatch(/^waiting: DRAINING\nerror: REMOVED_FROM_ROSTER\n/);
});

it('fails at once on a host whose role can never lead', async () => {
  const { roster } = h.node;
  const members = roster().members.map((member) => ({ ...member, role: 'observer' as const }));
  h.node.set('roster', () => ({ ...roster(), members }));
  onTestFinished(() => h.node.set('roster', roster));
  const { code, stderr } = await run('--', 'true');
  expect([code, stderr]).toEqual([7, expect.stringContaining('its role is observer')]);
});
