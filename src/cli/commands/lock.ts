/**
 * The `lock` command, which runs a program under a lock. `holdLock` renews the lease, and each
 * renewal moves the deadlines of the program's watchdog. The watchdog is a separate process, so it
 * ends the program in time even if this process is killed or paused.
 * @module
 */
import { randomUUID } from 'node:crypto';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { hostClock } from '../../client/host-clock.ts';
import { holdLock, type LockRequest } from '../../client/locks.ts';
import { isOutage } from '../../client/retry-policy.ts';
import type { Lock } from '../../client/types.ts';
import { Program } from '../../system/program.ts';
import { type Deadlines, uptimeMs } from '../../system/watchdog.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { ttlOption } from '../terminal/duration.ts';
import type { Command } from '../terminal/examples.ts';
import { FATAL_SIGNALS } from '../terminal/fatal-signals.ts';
import { addressArgument, displayName } from '../terminal/file-arguments.ts';
import { cannotRun, checkProgram, exitCodeOf, programWords } from '../terminal/user-program.ts';

/** When a program whose lease was not renewed gets SIGTERM and SIGKILL, as fractions of the TTL. */
const STOP_AT = 0.75;
const KILL_AT = 0.9;
/** The time that new deadlines may take to reach the watchdog. */
const DELIVERY_MS = 50;
/** The timeout of calls that set none. `--timeout` limits only the wait for the lock. */
const CALL_MS = 30_000;

class LockedRun {
  readonly #context: Context;
  readonly #client: ControlClient;
  readonly #address: string;
  readonly #ttlMs: number;
  #deadlines: Deadlines = { stopAt: 0, killAt: 0 };
  #program: Program | undefined;

  constructor(context: Context, client: ControlClient, address: string, ttlMs: number) {
    this.#context = context;
    this.#client = client;
    this.#address = address;
    this.#ttlMs = ttlMs;
  }

  /** The first attempt does not wait, so that a wrong socket is reported at once. */
  async acquire(signal: AbortSignal): Promise<Lock> {
    const options = { address: this.#address, owner: randomUUID(), ttlMs: this.#ttlMs, signal };
    const deps = { send: (request: LockRequest) => this.#send(request), clock: hostClock };
    const waitMs = this.#context.timeoutMs;
    try {
      return await holdLock({ ...options, waitMs: 0, patienceMs: 0 }, deps);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      const isDown = error.code === 'DAEMON_UNREACHABLE' && error.details.sent !== true;
      if (isDown || (error.code !== 'CONFLICT' && !isOutage(error))) throw thrown;
    }
    this.#context.inform(`waiting for the lock ${displayName(this.#address)}...`);
    return holdLock({ ...options, waitMs, patienceMs: waitMs }, deps);
  }

  /**
   * Runs the program until it exits or `signal` aborts, and then stops its descendants.
   * @returns its exit code.
   * @throws GONE if the lock was lost.
   */
  async run(lock: Lock, file: string, args: readonly string[], signal: AbortSignal) {
    const ended = AbortSignal.any([lock.signal, signal]);
    if (this.#isLate) throw this.#lostError(lock);
    const program = await Program.start(file, args, {
      env: { ...this.#context.io.env, BZZZ_LOCK_TOKEN: `${lock.token}` },
      // Pass the descriptors themselves. Relaying the output could block this process.
      stdout: 1,
      stderr: 2,
      leftovers: 'stop',
      requiresProc: true,
      graceMs: Math.round(this.#ttlMs * (KILL_AT - STOP_AT)),
      deadlines: this.#deadlines,
    }).catch((thrown: unknown) => {
      throw cannotRun(file, thrown);
    });
    this.#program = program;
    // A renewal may have ended during the start.
    program.setDeadlines(this.#deadlines);
    if (ended.aborted) void program.stop();
    ended.addEventListener('abort', () => void program.stop());
    const exit = await program.exited;
    const isLost = this.#isLate || lock.signal.aborted;
    await program.stop();
    if (isLost) throw this.#lostError(lock);
    return exitCodeOf(exit);
  }

  /** Whether the watchdog may have begun to stop the program. */
  get #isLate(): boolean {
    return uptimeMs() + DELIVERY_MS >= this.#deadlines.stopAt;
  }

  async #send({ action, body, hostMs, signal }: LockRequest): Promise<unknown> {
    const client = signal === undefined ? this.#client : this.#client.until(signal);
    const sentAt = uptimeMs();
    const input = { body, timeoutMs: Math.ceil(hostMs) };
    const result = await client.invoke(`POST /v1/locks/${action}`, input as never);
    // A late renewal must not cancel the SIGKILL of a program that has already got SIGTERM.
    if (!('waitedMs' in result) || (action === 'renew' && this.#isLate)) return result;
    const since = Math.min(sentAt + result.waitedMs, uptimeMs());
    const at = (fraction: number): number => since + this.#ttlMs * fraction;
    this.#deadlines = { stopAt: at(STOP_AT), killAt: at(KILL_AT) };
    this.#program?.setDeadlines(this.#deadlines);
    return result;
  }

  #lostError({ signal }: Lock): BzzzError {
    return new BzzzError('GONE', `lost the lock ${this.#address}, and stopped the program`, {
      why: signal.aborted ? toBzzzError(signal.reason).reason : 'it was not renewed in time',
      hint: 'check what the program has completed, and `bzzz status`; a longer --ttl outlasts longer outages',
    });
  }
}

async function lock(
  context: Context,
  name: string,
  ttl: string,
  [file = '', ...args]: readonly string[],
): Promise<number> {
  const ttlMs = ttlOption(ttl);
  await checkProgram(file, context.io.env);
  // The release must work after Ctrl-C.
  const connect = { waitForStart: true, uninterruptible: true, timeoutMs: CALL_MS };
  const client = await context.client(connect);
  const address = await addressArgument(client.until(context.signal), name);
  const run = new LockedRun(context, client, address, ttlMs);
  const quit = new AbortController();
  const onSignal = (signal: NodeJS.Signals): void => quit.abort(signal);
  for (const signal of FATAL_SIGNALS) process.on(signal, onSignal);
  try {
    await using held = await run.acquire(AbortSignal.any([quit.signal, context.signal]));
    let code = quit.signal.aborted ? 0 : await run.run(held, file, args, quit.signal);
    if (quit.signal.aborted) code = exitCodeOf({ code: null, signal: quit.signal.reason });
    return code;
  } finally {
    for (const signal of FATAL_SIGNALS) process.off(signal, onSignal);
    // A service manager expects to see the signal that it sent.
    if (quit.signal.aborted && quit.signal.reason !== 'SIGINT')
      process.kill(process.pid, quit.signal.reason);
  }
}

export function addLock(program: Command, act: Act): void {
  program
    .command('lock')
    .description('Run a program under a cluster-wide lock')
    .usage('[options] <path> -- <program...>')
    .examples(
      'bzzz lock locks/migrate -- ./migrate',
      'bzzz lock locks/report --ttl 1m --timeout 5s -- ./report --daily',
    )
    .argument('<path>', 'Path of the lock, which must not hold a file')
    .argument('<program...>', 'The program and its arguments, after --')
    .option('--ttl <duration>', 'Time after which the lock of a dead owner expires', '10s')
    .addHelpText(
      'after',
      `
The command waits for the lock, and renews it while the program runs. With --timeout, it exits
with 8 if the lock is still held after that time. The program gets the fencing token in
BZZZ_LOCK_TOKEN. When it exits, the command stops its descendants, releases the lock, and exits
with the program's code, or 128 plus its signal.

If the lock cannot be renewed, the program gets SIGTERM after 75% of the TTL, and SIGKILL after
90%. The command then exits with 4. A watchdog process sends these signals, even if the command is
killed or suspended. On Ctrl-C, SIGTERM, SIGHUP or SIGQUIT, the program gets SIGTERM at once, and
SIGKILL after 15% of the TTL.`,
    )
    .action(
      act<{ ttl: string }>((context, { ttl }, [name = '', ...words]) =>
        lock(context, name, ttl, programWords(program, `lock ${shellQuote(name)}`, words)),
      ),
    );
}
