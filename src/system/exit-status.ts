/**
 * Obtains the true exit status of a child process. Node reports exit code 0 for a child that was
 * killed by a signal for which it has no name, such as a real-time signal. A program therefore runs
 * as the child of a shell, which writes the status to descriptor 3. Without that report, the
 * program has failed.
 * @module
 */
import type { EventEmitter } from 'node:events';
import { access, constants, stat } from 'node:fs/promises';
import { constants as os } from 'node:os';
import { resolve } from 'node:path';
import { systemCode } from '../base/errors.ts';

export interface Exit {
  /** Null if a signal terminated the program. */
  readonly code: number | null;
  /** A name such as `SIGKILL`, or `signal 34` if it has none. */
  readonly signal: string | null;
}

/**
 * The shell never interprets the arguments, and `exec` bypasses its built-in commands. The trap
 * keeps it waiting if a signal goes to the whole process group, as Ctrl-C does. Its own messages,
 * such as "Killed", become part of the report.
 */
const SCRIPT =
  'trap : HUP INT QUIT TERM; exec 4>&2 2>&3; (exec "$@" 2>&4 3>&- 4>&-); echo "status $?" >&3';

/** Returns the command that runs a program under the reporting shell. */
export function reportingCommand(
  file: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): [string, string[]] {
  // Shells export variables of their own.
  const added = ['PWD', 'SHLVL'].filter((name) => env[name] === undefined);
  const unset = added.map((name) => `unset ${name}; `).join('');
  return ['/bin/sh', ['-c', unset + SCRIPT, 'bzzz', file, ...args]];
}

/** The process that runs a {@link reportingCommand}, with a pipe as descriptor 3. */
interface Shell extends EventEmitter {
  readonly stdio: readonly (EventEmitter | null | undefined)[];
}

/** Resolves when the shell has exited. */
export function reportedExit(shell: Shell): Promise<Exit> {
  let report = '';
  shell.stdio[3]?.on('data', (chunk) => {
    report += chunk;
  });
  return new Promise((done) => {
    shell.once('close', (code: Exit['code'], signal: Exit['signal']) => {
      const [, message, status] = /^(.*)status (\d+)\n$/s.exec(report) ?? [];
      if (status !== undefined) done(exitOf(Number(status), message !== ''));
      else done(code ? { code, signal } : { code: null, signal: signal ?? 'an unknown signal' });
    });
  });
}

/**
 * A shell's status is 128 plus the signal's number, which is also a valid exit code. Its message
 * tells them apart, but it prints none for SIGINT and SIGPIPE.
 */
function exitOf(status: number, hasMessage: boolean): Exit {
  const number = status - 128;
  const isSilent = number === os.signals.SIGINT || number === os.signals.SIGPIPE;
  if (number <= 0 || !(hasMessage || isSilent)) return { code: status, signal: null };
  const [name] = Object.entries(os.signals).find(([, one]) => one === number) ?? [];
  return { code: null, signal: name ?? `signal ${number}` };
}

/**
 * Searches for a program as `execvp` does. The shell would report a missing one only as status 127.
 * @throws an error with the code ENOENT or EACCES, like that of `spawn`.
 */
export async function checkRunnable(
  file: string,
  { PATH = '/usr/bin:/bin' }: NodeJS.ProcessEnv,
  cwd = '',
): Promise<void> {
  let code = 'ENOENT';
  for (const folder of file.includes('/') ? [''] : PATH.split(':')) {
    try {
      const path = resolve(cwd, folder, file);
      await access(path, constants.X_OK);
      if ((await stat(path)).isFile()) return;
      code = 'EACCES';
    } catch (thrown) {
      if (systemCode(thrown) === 'EACCES') code = 'EACCES';
    }
  }
  throw Object.assign(new Error(`spawn ${file} ${code}`), { code, syscall: 'spawn', path: file });
}
