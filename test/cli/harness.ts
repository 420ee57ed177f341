/**
 * Runs the CLI for tests. Use a child process if the process matters (signals, pipes, startup).
 * Otherwise run it in this process, which is much faster.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { join, resolve } from 'node:path';
import { run } from '../../src/cli/run.ts';

const root = resolve(import.meta.dirname, '../..');

export interface Ran {
  readonly code: number | null;
  readonly stdout: string;
  readonly bytes: Buffer;
  readonly stderr: string;
}

/** Returns the environment without the variables that affect the CLI. */
const clean = (): NodeJS.ProcessEnv =>
  Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => !/^(BZZZ|RUSTLE|XDG|NODE)_|^NO_COLOR$/.test(name),
    ),
  );

/** Keeps a command with an empty data directory from falling back to this machine's own daemon. */
const ALONE = { BZZZ_GROUP_SOCKET: 'off' };

export function start(
  args: readonly string[],
  options: { home: string; env?: NodeJS.ProcessEnv },
): ChildProcess {
  return spawn(join(root, 'bin/bzzz'), args, {
    env: { ...clean(), ...ALONE, HOME: options.home, ...options.env },
    cwd: options.home,
    stdio: ['pipe', 'pipe', 'pipe'],
  });
}

export interface Options {
  readonly home: string;
  readonly env?: NodeJS.ProcessEnv;
  readonly input?: string | Uint8Array;
  /** Whether stdin and stderr are a terminal. */
  readonly terminal?: boolean;
  /** Whether stdout is a terminal. */
  readonly screen?: boolean;
}

/** Runs the CLI in this process. */
export async function inProcess(args: readonly string[], options: Options): Promise<Ran> {
  const out: Buffer[] = [];
  let stderr = '';
  const isTTY = options.terminal === true;
  const typed = (async function* () {
    if (options.input !== undefined) yield Buffer.from(options.input);
  })();
  const { code } = await run(args, {
    out: { write: (text) => out.push(Buffer.from(text)), isTTY: options.screen === true },
    err: { write: (text) => (stderr += text), isTTY },
    stdin: Object.assign(typed, { isTTY }),
    env: { ...ALONE, HOME: options.home, ...options.env },
  });
  const bytes = Buffer.concat(out);
  return { code, bytes, stdout: bytes.toString(), stderr };
}

export function bzzz(args: readonly string[], options: Options): Promise<Ran> {
  return new Promise((done, fail) => {
    const child = start(args, options);
    const out: Buffer[] = [];
    let stderr = '';
    child.stdout?.on('data', (chunk) => out.push(chunk));
    child.stderr?.on('data', (chunk) => (stderr += chunk));
    child.once('error', fail);
    child.once('close', (code) => {
      const bytes = Buffer.concat(out);
      done({ code, bytes, stdout: bytes.toString(), stderr });
    });
    child.stdin?.on('error', () => {});
    child.stdin?.end(options.input);
  });
}
