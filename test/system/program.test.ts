/**
 * Tests spawning child processes: their standard streams, and that they never outlive their parent.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { captureProgram, Program } from '../../src/system/program.ts';

const WAIT = { timeout: 30_000 };
let root: string;
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'bzzz-program-'));
});
afterAll(() => rm(root, { recursive: true, force: true }));

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // The file is not written yet, or the process is gone.
    return '';
  }
}
const isAlive = (pid: string): boolean => /\) [^Z]/.test(textOf(`/proc/${pid}/stat`));

/** Starts program-parent.ts. Its standard streams are sockets, as under systemd. */
async function parent(plan: object) {
  const dir = await mkdtemp(join(root, 'run-'));
  const args = [join(import.meta.dirname, 'program-parent.ts'), JSON.stringify(plan)];
  // SIGQUIT must not leave a core file.
  const words = ['-c', 'ulimit -c 0; exec "$@"', 'sh', process.execPath, ...args];
  const child = spawn('sh', words, { cwd: dir, detached: true });
  const said = { stdout: '', stderr: '' };
  child.stdout.on('data', (chunk) => (said.stdout += chunk));
  child.stderr.on('data', (chunk) => (said.stderr += chunk));
  const read = (name: string): string => textOf(join(dir, name));
  const pids = (): string[] => read('pids').split('\n').slice(0, -1);
  return { child, dir, said, read, pids, closed: once(child, 'close') };
}

/** A command that records its process id and then sleeps. */
const STAY = `sh -c 'echo $$ >> pids; exec sleep 60'`;

describe('the standard streams of a program', () => {
  it.each([0, 5, 3_000_000])('can be reopened by name, with %i bytes of input', async (size) => {
    const output: Buffer[] = [];
    let errors = '';
    const input = Buffer.alloc(size, 'a\0\xff\n', 'latin1');
    const script = 'sleep 0.1; cat /dev/stdin > /dev/stdout; cat /dev/stdin; echo e > /dev/stderr';
    const program = await Program.start('sh', ['-ec', script], {
      input,
      stdout: (chunk) => output.push(chunk),
      stderr: (chunk) => (errors += chunk),
      leftovers: 'kill',
    });
    const [exit] = await Promise.all([program.exited, program.drained]);
    expect([exit.code, errors, Buffer.concat(output).equals(input)]).toEqual([0, 'e\n', true]);
  });

  it("can be reopened if the parent's streams are sockets", async () => {
    const script = 'cat /dev/stdin > /dev/stdout; echo error > /dev/stderr';
    const { child, said, closed } = await parent({ scripts: [script, script], leftovers: 'keep' });
    child.stdin.end('typed\n');
    await closed;
    expect(said).toEqual({ stdout: 'typed\ndone\n', stderr: 'error\nerror\n' });
  });

  it('are pipes, so no input reaches a disk', async () => {
    const { stdout } = await captureProgram('readlink', ['/proc/self/fd/0'], { maxBytes: 100 });
    expect(stdout.toString()).toMatch(/^pipe:/);
  });

  it('do not signal end-of-file if the parent dies before all input is written', async () => {
    const script = `trap '' TERM; echo $$ >> pids; until [ -e killed ]; do sleep 0.05; done
      cat > part && touch complete`;
    const { child, dir, pids, closed } = await parent({
      scripts: [script],
      inputBytes: 1_000_000,
      leftovers: 'keep',
    });
    await expect.poll(pids, WAIT).toHaveLength(1);
    child.kill('SIGKILL');
    await once(child, 'exit');
    writeFileSync(join(dir, 'killed'), '');
    await closed;
    await expect.poll(() => pids().filter(isAlive), WAIT).toEqual([]);
    expect(existsSync(join(dir, 'complete'))).toBe(false);
  });
});

describe.concurrent('a program and its descendants are terminated', () => {
  const FAMILY = [
    `${STAY} &`,
    `setsid ${STAY} &`,
    `env -i ${STAY} &`,
    `(setsid ${STAY} &)`,
    `(trap '' HUP INT QUIT TERM; exec ${STAY}) &`,
    `trap 'echo > terminated; exit' TERM`,
    'echo $$ >> pids; wait',
  ].join('\n');

  it.for(['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGKILL'] as const)(
    'when %s stops the parent',
    async (signal, { expect }) => {
      const { child, pids, read } = await parent({ scripts: [FAMILY], leftovers: 'keep' });
      await expect.poll(pids, WAIT).toHaveLength(6);
      child.kill(signal);
      await expect.poll(() => pids().filter(isAlive), WAIT).toEqual([]);
      expect(read('terminated')).toBe('\n');
    },
  );

  it('when the process group of the parent is killed', async ({ expect }) => {
    const scripts = [`setsid ${STAY} & (timeout 60 ${STAY} &); echo $$ >> pids; wait`];
    const plan = { scripts, env: 'empty', isolated: true, leftovers: 'kill' };
    const { child, pids } = await parent(plan);
    await expect.poll(pids, WAIT).toHaveLength(3);
    process.kill(-child.pid!, 'SIGKILL');
    await expect.poll(() => pids().filter(isAlive), WAIT).toEqual([]);
  });
});

it("with `leftovers: keep`, descendants keep running without blocking the parent's exit", async () => {
  const { pids, closed } = await parent({ scripts: [`${STAY} &`], leftovers: 'keep' });
  await closed;
  await expect.poll(pids, WAIT).toHaveLength(1);
  await new Promise((resolve) => setTimeout(resolve, 300));
  expect(pids().filter(isAlive)).toHaveLength(1);
  process.kill(Number(pids()[0]));
});

it('a program gets its exact arguments, and reports its exact status', async () => {
  const words = ['', 'a b', '$HOME', '*', '\n'];
  const { stdout } = await captureProgram('printf', ['[%s]', ...words], { maxBytes: 100 });
  expect(stdout.toString()).toBe(words.map((word) => `[${word}]`).join(''));
  const run = (script: string) =>
    Program.run('sh', ['-c', script], { input: '', leftovers: 'kill' });
  expect(await run('exit 137')).toEqual({ code: 137, signal: null });
  expect(await run('kill -INT $$')).toEqual({ code: null, signal: 'SIGINT' });
  expect(await run('kill -KILL $$')).toEqual({ code: null, signal: 'SIGKILL' });
  expect(await run('exit 255')).toEqual({ code: 255, signal: null });
});

it('a program that is killed by a real-time signal has failed', async () => {
  const run = (script: string) =>
    Program.run('sh', ['-c', script], { input: '', leftovers: 'kill', isolated: true });
  expect(await run('kill -34 $$')).toEqual({ code: null, signal: 'signal 34' });
  expect(await run('kill -64 $$')).toEqual({ code: null, signal: 'signal 64' });
  // This also kills the shell that reports the status.
  expect(await run('kill -34 0')).toEqual({ code: null, signal: 'an unknown signal' });
});

it('a program that handles a signal to its process group is awaited', async () => {
  const script = "trap '' INT TERM; kill -INT 0; kill -TERM 0; exit 3";
  const options = { input: '', leftovers: 'kill', isolated: true } as const;
  expect(await Program.run('sh', ['-c', script], options)).toEqual({ code: 3, signal: null });
});

it('a program does not inherit the token, and cannot take its absence for no token', async () => {
  const env = { PATH: process.env.PATH, BZZZ_TOKEN: 'secret', BZZZ_TOKEN_FILE: '/ci.login' };
  const { stdout } = await captureProgram('env', [], { env, maxBytes: 10_000 });
  expect(String(stdout).split('\n')).toEqual(
    expect.arrayContaining(['BZZZ_TOKEN=', 'BZZZ_TOKEN_FILE=/ci.login']),
  );
});

it('captured output is limited in size and time', async () => {
  await expect(captureProgram('yes', [], { maxBytes: 1_000 })).rejects.toThrow(
    /exceeds the limit of 1000 bytes/,
  );
  const { exit } = await captureProgram('sleep', ['60'], { maxBytes: 1, timeoutMs: 50 });
  expect(exit.signal).toBe('SIGKILL');
});

it('no descriptor is leaked, even if the program is missing or reads nothing', async () => {
  const count = (): number => readdirSync('/proc/self/fd').length;
  const options = { input: Buffer.alloc(1_000_000), leftovers: 'kill' } as const;
  const before = count();
  for (let i = 0; i < 5; i++) {
    await expect(Program.run('no-such-program', [], options)).rejects.toThrow('ENOENT');
    expect((await Program.run('true', [], options)).code).toBe(0);
  }
  await expect.poll(count, WAIT).toBeLessThanOrEqual(before);
});

it('no other module starts processes', () => {
  const src = join(import.meta.dirname, '../../src');
  const users = globSync('**/*.ts', { cwd: src }).filter((file) =>
    readFileSync(join(src, file), 'utf8').includes('child_process'),
  );
  expect(users.sort()).toEqual(['system/program.ts', 'system/watchdog.ts']);
});
