/**
 * A watchdog for a child process. It is a small shell process that does three things that Node
 * cannot:
 *
 * - It outlives this process, even after SIGKILL. If its standard input closes without a `release`
 *   command, it terminates the program and the program's descendants.
 * - It ends the program at a deadline, even if this process is paused.
 * - It creates real pipes. Node's "pipes" are sockets, which a program cannot reopen as
 *   `/dev/stdin` or `/dev/stderr`. This process opens the watchdog's pipes through `/proc`.
 *
 * It needs a POSIX shell, `grep` and `sleep`, and writes nothing to disk. Without `/proc`, it creates
 * no pipes, and finds descendants with `ps`.
 * @module
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { constants, openSync } from 'node:fs';
import type { Socket } from 'node:net';
import { uptime } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import { BzzzError } from '../base/errors.ts';

/**
 * The watchdog's script. `$1` is a marker string in the program's environment, or empty, and `$2`
 * is the grace period in seconds. A process belongs to the program if it inherited the marker, or if
 * its parent or session leader belongs to the program. Process groups cannot be used, because a
 * program that uses the terminal must stay in its caller's group. `$3` is empty without `/proc`. A
 * process then belongs to the program only if its parent or group leader does.
 *
 * Descriptors 4, 5 and 6 are the pipes for the program's stdin, stdout and stderr. Descriptor 7
 * keeps the stdin pipe open until Node reports that it has written all input. Otherwise, if the
 * Node process died, the program would mistake truncated input for complete input.
 *
 * Deadlines are in hundredths of a second of `/proc/uptime`. A subshell waits for them, and each new
 * pair replaces it. Its sleeps are short, because they outlive it, and ignore a suspension.
 */
const SCRIPT = `
trap '' HUP INT PIPE QUIT TERM
marker=$1 grace=$2 proc=$3 pids= timer=

related() {
  if [ -n "$proc" ]; then
    [ -z "$marker" ] || grep -lsF -e "$marker" /proc/[0-9]*/environ
    grep -lsE "[)] . ([0-9]+ [0-9]+ )?($any) " /proc/[0-9]*/stat
  else
    ps -A -o pid= -o ppid= -o pgid= | while read -r pid parent group; do
      case "$any|" in *"|$parent|"* | *"|$group|"*) echo "$pid" ;; esac
    done
  fi
}

collect() {
  for pass in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16; do
    known=$pids any=none
    for pid in $pids; do any="$any|$pid"; done
    for file in $(related); do
      file=\${file#/proc/} && pid=\${file%/*}
      case " $pids " in *" $pid "*) ;; *) pids="$pids $pid" ;; esac
    done
    [ "$known" != "$pids" ] || break
  done
  known=$pids pids=
  for pid in $known; do ! kill -0 "$pid" || pids="$pids $pid"; done
  [ -n "$pids" ]
}

force() {
  for round in 1 2 3; do
    collect || break
    kill -KILL $pids
  done
}

terminate() {
  collect || return
  kill -TERM $pids
  kill -CONT $pids
  sleep "$grace" 3<&- 4<&- 5<&- 6<&- 7>&- &
  while kill -0 $!; do
    sleep 0.1
    collect || { kill -KILL $!; return; }
  done
  force
}

doze() {
  while read -r up rest </proc/uptime; do
    left=$(($1 - \${up%.*} * 100 - 1\${up#*.} + 100))
    [ "$left" -gt 0 ] || return
    if [ "$left" -ge 100 ]; then sleep 1; else sleep "0.$((left / 10))$((left % 10))"; fi
  done
}

expire() {
  doze "$1"
  ! collect || { kill -TERM $pids; kill -CONT $pids; }
  doze "$2"
  # Stay alive, or \`disarm\` could signal another process with this ID.
  while kill -0 "$self"; do force; sleep 1; done
}

disarm() {
  [ -z "$timer" ] || { kill -KILL "$timer"; wait "$timer"; }
}

serve() {
  self=$$
  [ -z "$proc" ] || read -r self rest </proc/self/stat || return
  echo "$self"
  trap disarm EXIT
  while read -r command value; do
    case $command in
      watch) pids=$value ;;
      fed) exec 7>&- ;;
      expire) disarm; { exec 3<&- 4<&- 5<&- 6<&- 7>&-; expire $value; } & timer=$! ;;
      kill) force; return ;;
      release) return ;;
    esac
  done
  terminate
}

# The /proc of another PID namespace would name the wrong processes, also through ps.
[ -n "$proc" ] || { [ -L /proc/self ] || serve; exit; }
read -r self rest </proc/self/stat && [ "$self" = $$ ] || exit
exec 3<&0
: | { exec 4<&0; : | { exec 5<&0; : | { exec 6<&0 <&3 7>/proc/self/fd/4; serve; }; }; }
`;

/** The watchdog's descriptor for the stdin pipe. Those for stdout and stderr follow it. */
const FIRST_PIPE = 4;

type Shell = ChildProcessByStdio<Writable, Readable, null>;

/** The time since this machine booted, including suspensions. The watchdog has the same clock. */
export const uptimeMs = (): number => uptime() * 1_000;

/** The times of SIGTERM and SIGKILL, by {@link uptimeMs}. */
export interface Deadlines {
  readonly stopAt: number;
  readonly killAt: number;
}

/** Supervises one program, without keeping this process alive. */
export class Watchdog {
  readonly #shell: Shell;
  readonly #exited: Promise<unknown>;
  readonly #commands: Writable;
  readonly #pid: number;

  private constructor(shell: Shell, pid: number) {
    this.#shell = shell;
    this.#exited = new Promise((resolve) => shell.once('exit', resolve));
    this.#commands = shell.stdin;
    this.#pid = pid;
    // If the watchdog is killed, the program still runs to completion.
    shell.stdin.on('error', () => undefined);
    shell.stdout.destroy();
    (shell.stdin as Socket).unref();
    shell.unref();
  }

  /**
   * @param marker a string that occurs only in the program's environment, or `''`.
   * @param graceMs the time between SIGTERM and SIGKILL.
   * @throws NOT_SUPPORTED without a shell, or if `usesProc` is set without `/proc`; the error of `spawn`.
   */
  static start(marker: string, graceMs: number, usesProc: boolean): Promise<Watchdog> {
    return new Promise((resolve, reject) => {
      // Pass the script in the environment to keep the output of `ps` short.
      const args = [
        '-c',
        'eval "$SCRIPT"',
        'bzzz-watchdog',
        marker,
        `${graceMs / 1_000}`,
        usesProc ? 'proc' : '',
      ];
      const shell = spawn('/bin/sh', args, {
        cwd: '/',
        env: { SCRIPT, PATH: ['/usr/bin:/bin', process.env.PATH].filter(Boolean).join(':') },
        stdio: ['pipe', 'pipe', 'ignore'],
        // Signals to this process's group must not reach the watchdog.
        detached: true,
      });
      shell.once('error', reject);
      // If descriptors are exhausted, `spawn` creates no streams and emits an error.
      shell.stdout?.once('data', (line) => resolve(new Watchdog(shell, Number(`${line}`))));
      shell.once('close', () =>
        reject(
          new BzzzError('NOT_SUPPORTED', 'cannot start the watchdog for a child process', {
            why: 'the watchdog requires /bin/sh and a /proc mount for the current PID namespace',
            hint: 'mount /proc, and check the limit on the number of processes',
          }),
        ),
      );
    });
  }

  /** Opens one end of the pipe for a standard stream. The caller must close the descriptor. */
  openPipe(stream: number, end: 'read' | 'write'): number {
    const flags = end === 'read' ? constants.O_RDONLY : constants.O_WRONLY;
    return openSync(`/proc/${this.#pid}/fd/${FIRST_PIPE + stream}`, flags);
  }

  /** Reports the program's process id, or undefined if it failed to start. */
  watch(pid: number | undefined): void {
    this.#send(`watch ${pid ?? ''}`);
  }

  /** Replaces the deadlines of the program and its descendants. It requires `/proc`. */
  setDeadlines({ stopAt, killAt }: Deadlines): void {
    this.#send(`expire ${Math.floor(stopAt / 10)} ${Math.floor(killAt / 10)}`);
  }

  /** Reports that all input has been written, so that the program may see end-of-file. */
  endInput(): void {
    this.#send('fed');
  }

  /** Stops the watchdog. With `kill`, it first kills the program and its descendants. */
  end(how: 'kill' | 'release'): void {
    this.#send(how);
    this.#commands.end();
  }

  /** Terminates the program and its descendants, and resolves when the watchdog has exited. */
  async terminate(): Promise<void> {
    this.#shell.ref();
    this.#commands.end();
    await this.#exited;
  }

  #send(command: string): void {
    if (this.#commands.writable) this.#commands.write(`${command}\n`);
  }
}
