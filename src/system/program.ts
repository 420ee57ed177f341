/**
 * Spawns child processes. All other modules must use this one, because it gives three guarantees:
 *
 * - The child can reopen its standard streams as `/dev/stdin`, `/dev/stdout` and `/dev/stderr`.
 * - The child and its descendants are terminated when this process ends, for any reason. They get
 *   SIGTERM, followed by SIGKILL after a grace period.
 * - A child that was killed by a signal never appears to have succeeded (exit-status.ts).
 *
 * A separate watchdog process provides the first two.
 *
 * Without `/proc`, as on macOS, they are weaker. The streams are sockets, orphaned descendants may
 * survive, and the exit status is Node's, which is exact only on a system without real-time signals.
 * @module
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, fstatSync, readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, systemCode } from '../base/errors.ts';
import { checkRunnable, type Exit, reportedExit, reportingCommand } from './exit-status.ts';
import { hasProc } from './platform.ts';
import { type Deadlines, Watchdog } from './watchdog.ts';

/** Where output goes: this process's own stream, `/dev/null`, a file descriptor or a callback. */
type Output = 'inherit' | 'ignore' | number | ((chunk: Buffer) => void);

interface ProgramOptions {
  /** The complete standard input. By default, this process's standard input is inherited. */
  readonly input?: Uint8Array | string;
  /** @default 'inherit' */
  readonly stdout?: Output;
  /** @default 'inherit' */
  readonly stderr?: Output;
  /** Defaults to this process's environment. `empty` is allowed only with `isolated`. */
  readonly env?: NodeJS.ProcessEnv | 'empty';
  readonly cwd?: string;
  /** Run the program in its own session, detached from the terminal and its signals. */
  readonly isolated?: boolean;
  /** What to do with descendants that are still running when the program exits. */
  readonly leftovers: 'kill' | 'stop' | 'keep';
  /** The time between SIGTERM and SIGKILL, for `stop` and when this process ends. @default 2 s */
  readonly graceMs?: number;
  /**
   * Run the program as a direct child, which `release` requires. Do not rely on its
   * exit code then: it is 0 after a real-time signal.
   */
  readonly direct?: boolean;
  /** Fail without `/proc`, instead of running the program with weaker guarantees. */
  readonly requiresProc?: boolean;
  /** When the watchdog ends the program, unless `setDeadlines` postpones it. Set `requiresProc` too. */
  readonly deadlines?: Deadlines;
}

/** The environment variable by which the watchdog recognizes orphaned descendants. */
const MARKER = 'STARTED_BY_BZZZ';
/** How long to wait for remaining output if a descendant keeps the pipe open. */
const DRAIN_MS = 100;
const GRACE_MS = 2_000;

/**
 * `BZZZ_TOKEN` is a secret, which a child could log or hand to a service that outlives it. The variable
 * is emptied and not removed, so that a `bzzz` in the child fails instead of using another account.
 */
const withoutToken = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv =>
  env.BZZZ_TOKEN === undefined ? env : { ...env, BZZZ_TOKEN: '' };

/** A handle to a spawned program. */
export class Program {
  /** Resolves when the program has exited. */
  readonly exited: Promise<Exit>;
  /** Resolves when all processes have closed the output pipes. */
  readonly drained: Promise<unknown>;
  readonly #child: ChildProcess;
  readonly #watchdog: Watchdog;
  readonly #options: ProgramOptions;
  readonly #pipes: Pipes;
  #isKilled = false;
  #killError: unknown;

  private constructor(
    child: ChildProcess,
    watchdog: Watchdog,
    pipes: Pipes,
    options: ProgramOptions,
  ) {
    this.#child = child;
    this.#watchdog = watchdog;
    this.#pipes = pipes;
    this.#options = options;
    this.drained = pipes.drained();
    child.once('exit', () => this.#afterExit());
    this.exited = options.direct
      ? new Promise((resolve) => child.once('exit', (code, signal) => resolve({ code, signal })))
      : reportedExit(child);
  }

  /** @throws the error of `spawn` if the program cannot be run; the errors of `Watchdog.start`. */
  static async start(
    file: string,
    args: readonly string[],
    options: ProgramOptions,
  ): Promise<Program> {
    const { env = process.env, cwd, isolated = false, graceMs = GRACE_MS } = options;
    const usesProc = options.requiresProc === true || hasProc();
    const direct = options.direct === true || !usesProc;
    const marker = randomUUID();
    const variables = env === 'empty' ? {} : { ...withoutToken(env), [MARKER]: marker };
    await checkRunnable(file, variables, cwd);
    const [command, words] = direct ? [file, args] : reportingCommand(file, args, variables);
    const watchdog = await Watchdog.start(
      env === 'empty' ? '' : `${MARKER}=${marker}`,
      graceMs,
      usesProc,
    );
    // Set them first, because this process may be paused right after the spawn.
    if (options.deadlines) watchdog.setDeadlines(options.deadlines);
    const pipes = new Pipes(watchdog, usesProc);
    try {
      const child = spawn(command, words, {
        env: variables,
        cwd,
        detached: isolated,
        stdio: [
          pipes.input(options.input),
          pipes.output(1, options.stdout),
          pipes.output(2, options.stderr),
          direct ? 'ignore' : 'pipe',
        ],
      });
      watchdog.watch(child.pid);
      await once(child, 'spawn');
      if (!usesProc) pipes.adopt(child, options);
      return new Program(child, watchdog, pipes, { ...options, direct });
    } catch (thrown) {
      pipes.close();
      watchdog.end('release');
      throw thrown;
    } finally {
      pipes.closeProgramEnds();
    }
  }

  /**
   * Runs a program until it exits.
   * @throws the errors of `start`.
   */
  static async run(
    file: string,
    args: readonly string[],
    options: ProgramOptions,
    onStart?: (program: Program) => void,
  ): Promise<Exit> {
    const program = await Program.start(file, args, options);
    onStart?.(program);
    const exit = await program.exited;
    await Promise.race([program.drained, sleep(DRAIN_MS, undefined, { ref: false })]);
    // Descendants may keep writing, but must not keep this process alive.
    program.#pipes.unref();
    return exit;
  }

  /** The process ID of a `direct` program, or else of the shell that runs it. */
  get pid(): number | undefined {
    return this.#child.pid;
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** Sends a signal to the program, but not to its descendants. Returns false if that failed. */
  signal(signal: NodeJS.Signals): boolean {
    if (this.#options.direct) return this.#child.kill(signal);
    try {
      // The program is the only child of the shell that reports its exit status.
      const children = readFileSync(`/proc/${this.pid}/task/${this.pid}/children`, 'utf8');
      return process.kill(Number.parseInt(children, 10), signal);
    } catch {
      // The program is just starting or has ended, or the kernel does not list children.
      return false;
    }
  }

  /**
   * The error if `kill` failed for an isolated program, for example because it changed its user.
   */
  get killError(): unknown {
    return this.#killError;
  }

  /**
   * Sends SIGTERM to the program and its descendants, and SIGKILL after the grace period. Resolves
   * when they have ended.
   */
  async stop(): Promise<void> {
    await Promise.all([this.#watchdog.terminate(), this.exited]);
  }

  setDeadlines(deadlines: Deadlines): void {
    this.#watchdog.setDeadlines(deadlines);
  }

  /** Kills the program and its descendants. */
  kill(): void {
    if (this.#isKilled) return;
    this.#isKilled = true;
    this.#watchdog.end('kill');
    const { pid } = this.#child;
    if (this.#options.isolated !== true || pid === undefined) return;
    try {
      process.kill(-pid, 'SIGKILL');
    } catch (thrown) {
      // ESRCH means that no process is left in the group.
      if (systemCode(thrown) !== 'ESRCH') this.#killError = thrown;
    }
  }

  /** Stops reading the output, which an unkillable process may keep open. */
  closePipes(): void {
    this.#pipes.close();
  }

  /** Lets a `direct` program outlive this process. */
  release(): void {
    this.#watchdog.end('release');
    this.#child.unref();
  }

  #afterExit(): void {
    this.#pipes.closeInput();
    if (this.#options.leftovers === 'kill') this.kill();
    else if (this.#options.leftovers === 'stop') void this.stop();
    else this.#watchdog.end('release');
  }
}

/** Connects the standard streams of one program. */
class Pipes {
  readonly #watchdog: Watchdog;
  readonly #programEnds: number[] = [];
  readonly #readers: Socket[] = [];
  readonly #usesProc: boolean;
  #writer: Socket | undefined;

  constructor(watchdog: Watchdog, usesProc: boolean) {
    this.#usesProc = usesProc;
    this.#watchdog = watchdog;
  }

  input(input: ProgramOptions['input']): 'inherit' | 'pipe' | number {
    if (!this.#usesProc) return input === undefined ? 'inherit' : 'pipe';
    if (input === undefined && !isSocket(0)) return 'inherit';
    const writer = new Socket({ fd: this.#watchdog.openPipe(0, 'write'), readable: false });
    this.#writer = writer;
    // A program may exit without reading its input.
    writer.on('error', () => undefined);
    const finish = (last: Uint8Array | string): void => {
      writer.write(last, (error) => {
        if (error || writer.destroyed) return;
        writer.destroy();
        this.#watchdog.endInput();
      });
    };
    if (input !== undefined) finish(input);
    else if (process.stdin.readableEnded) finish('');
    else {
      const onEnd = (): void => finish('');
      process.stdin.once('end', onEnd).pipe(writer, { end: false });
      writer.once('close', () => process.stdin.off('end', onEnd).unpipe(writer).pause());
    }
    return this.#programEnd(0, 'read');
  }

  output(stream: 1 | 2, output: Output = 'inherit'): 'inherit' | 'ignore' | 'pipe' | number {
    if (typeof output === 'number' || output === 'ignore') return output;
    if (!this.#usesProc) return output === 'inherit' ? output : 'pipe';
    if (output === 'inherit' && !isSocket(stream)) return output;
    const programEnd = this.#programEnd(stream, 'write');
    const reader = new Socket({ fd: this.#watchdog.openPipe(stream, 'read'), writable: false });
    this.#readers.push(reader);
    const relay = (chunk: Buffer) => (stream === 1 ? process.stdout : process.stderr).write(chunk);
    reader.on('data', output === 'inherit' ? relay : output);
    return programEnd;
  }

  /** Connects the streams that Node has created, for lack of the watchdog's pipes. */
  adopt(child: ChildProcess, options: ProgramOptions): void {
    // A program may exit without reading its input.
    child.stdin?.on('error', () => undefined).end(options.input);
    for (const name of ['stdout', 'stderr'] as const) {
      const output = options[name];
      if (typeof output === 'function')
        this.#readers.push((child[name] as Socket).on('data', output));
    }
    // An orphan that the watchdog cannot find would keep the streams open forever.
    if (options.leftovers !== 'keep')
      child.once('exit', () => setTimeout(() => this.close(), GRACE_MS).unref());
  }

  drained(): Promise<unknown> {
    return Promise.all(
      this.#readers.map((reader) => new Promise((resolve) => reader.once('close', resolve))),
    );
  }

  closeProgramEnds(): void {
    for (const fd of this.#programEnds.splice(0)) closeSync(fd);
  }

  closeInput(): void {
    this.#writer?.destroy();
  }

  unref(): void {
    for (const reader of this.#readers) reader.unref();
  }

  close(): void {
    for (const socket of [this.#writer, ...this.#readers]) socket?.destroy();
  }

  #programEnd(stream: number, end: 'read' | 'write'): number {
    const fd = this.#watchdog.openPipe(stream, end);
    this.#programEnds.push(fd);
    return fd;
  }
}

/**
 * A child cannot reopen a socket, such as standard output under systemd, so such a stream is
 * relayed through a pipe.
 */
const isSocket = (fd: number): boolean => fstatSync(fd).isSocket();

/** Describes a failed exit status. Returns undefined for success. */
export function failureOf({ code, signal }: Exit): string | undefined {
  if (code === 0) return undefined;
  return code === null ? `terminated by ${signal}` : `exit code ${code}`;
}

interface CaptureOptions extends Pick<ProgramOptions, 'input' | 'env'> {
  readonly maxBytes: number;
  readonly timeoutMs?: number;
}

/**
 * Runs a program, by default with empty input, and returns its output. Kills it after `timeoutMs`.
 * @throws TOO_LARGE if the output exceeds `maxBytes`; the errors of `Program.start`.
 */
export async function captureProgram(
  file: string,
  args: readonly string[],
  { maxBytes, timeoutMs, ...options }: CaptureOptions,
): Promise<{ readonly exit: Exit; readonly stdout: Buffer; readonly stderr: Buffer }> {
  const stdout: Buffer[] = [];
  const stderr: Buffer[] = [];
  let size = 0;
  const into = (chunks: Buffer[]) => (chunk: Buffer) => {
    size += chunk.length;
    if (size <= maxBytes) chunks.push(chunk);
    else program.kill();
  };
  const program = await Program.start(file, args, {
    input: '',
    ...options,
    stdout: into(stdout),
    stderr: into(stderr),
    leftovers: 'kill',
  });
  const timer = timeoutMs === undefined ? undefined : setTimeout(() => program.kill(), timeoutMs);
  const [exit] = await Promise.all([program.exited, program.drained]);
  clearTimeout(timer);
  if (size > maxBytes) {
    throw new BzzzError('TOO_LARGE', `output of ${file} exceeds the limit of ${maxBytes} bytes`);
  }
  return { exit, stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr) };
}

/** Runs a quick system tool synchronously, and returns its output, or undefined if it fails. */
export function toolOutput(file: string, args: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync(file, args, {
    encoding: 'utf8',
    timeout: GRACE_MS,
    env: withoutToken(process.env),
  });
  return status === 0 ? stdout : undefined;
}

/**
 * Launches a desktop application, such as the user's browser. It gets no watchdog, because it
 * belongs to the user and must outlive this process.
 * @param failed called if the application cannot be started.
 */
export function launchApplication(
  file: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  failed: (error: unknown) => void,
): void {
  spawn(file, args, { env, stdio: 'ignore', detached: true }).once('error', failed).unref();
}
