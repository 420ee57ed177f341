/**
 * The `leader run` command. It connects the supervisor (election/supervisor.ts) to the daemon, the
 * program, the clock and this process's signals.
 * @module
 */
import { sha256, toHex, utf8Bytes } from '../../base/bytes.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../../base/errors.ts';
import { MachineRunner } from '../../base/machine-runner.ts';
import { Timer } from '../../base/task.ts';
import { hostClock } from '../../client/host-clock.ts';
import { type ProgramReport, programName } from '../../election/placement.ts';
import {
  beginSupervisor,
  type LeaseStatus,
  nextTickAt,
  type SupervisorEffect,
  type SupervisorInput,
  type SupervisorState,
  stepSupervisor,
} from '../../election/supervisor.ts';
import { Program } from '../../system/program.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { FATAL_SIGNALS } from '../terminal/fatal-signals.ts';
import { visible } from '../terminal/text.ts';
import { cannotRun, checkProgram, exitCodeOf } from '../terminal/user-program.ts';

export interface LeaderProgram {
  readonly file: string;
  readonly args: readonly string[];
  readonly graceMs: number;
}

/** The program's exit code, the signal that this process received, or a failure. */
type Result = number | NodeJS.Signals | BzzzError;
type Input = SupervisorInput<Result>;
type Effect = SupervisorEffect<Result>;

/** The errors that waiting does not cure. */
const FATAL: readonly ErrorCode[] = [
  'NO_TOKEN',
  'UNAUTHORISED',
  'NOT_A_VOTER',
  'REMOVED_FROM_ROSTER',
  'NOT_SUPPORTED',
];

/** A daemon that hangs must not delay the exit, and with it the restart, for long. */
const FAILURE_REPORT_MS = 2_000;

/** Requests the lease, and tells the daemon the state of the program if it accepts that. */
type AskLease = (
  client: ControlClient,
  state: ProgramReport['state'],
  timeoutMs?: number,
) => Promise<LeaseStatus>;

/** Unlike later requests, the first one must succeed, so that a wrong socket or token is noticed. */
async function firstRequest(context: Context, { file, args }: LeaderProgram): Promise<AskLease> {
  const id = toHex(sha256(utf8Bytes(JSON.stringify([file, args]))));
  const report: AskLease = (client, state, timeoutMs) =>
    client.invoke('POST /v1/leader/lease', {
      body: { id, name: programName(file), state },
      ...(timeoutMs && { timeoutMs }),
    });
  const read: AskLease = (client, _state, timeoutMs) =>
    client.invoke('GET /v1/leader/lease', { ...(timeoutMs && { timeoutMs }) });
  const client = await context.onThisHost().client({ waitForStart: true });
  try {
    await report(client, 'waiting');
    return report;
  } catch (thrown) {
    const cause = NO_FAILOVER[toBzzzError(thrown).code];
    if (cause === undefined) throw thrown;
    await read(client, 'waiting');
    context.warn([
      `this command cannot move leadership to a host where the program works: ${cause}`,
    ]);
    return read;
  }
}

const NO_FAILOVER: Partial<Record<ErrorCode, string>> = {
  UNAUTHORISED: 'use a token with the scope operate',
  NOT_FOUND: 'upgrade the daemon, then restart this command',
};

/** Runs the program whenever this host leads, and returns its exit code once it exits by itself. */
export async function runAsLeader(context: Context, program: LeaderProgram): Promise<number> {
  await checkProgram(program.file, context.io.env);
  const askLease = await firstRequest(context, program);
  const done = new AbortController();
  // The client's warnings would be written while the program runs, and could block.
  const silent = context.withErrors({ write: () => true }).withSignal(done.signal);
  const client = await silent.onThisHost().client({ waitForStart: false });
  const supervisor = new Supervisor(context, (state) => askLease(client, state), program);
  let result: Result;
  try {
    result = await supervisor.run();
    if (supervisor.hasFailed(result)) {
      await askLease(client, 'failed', FAILURE_REPORT_MS).catch((thrown) =>
        context.warn([`cannot report the failure to the daemon: ${toBzzzError(thrown).message}`]),
      );
    }
  } finally {
    done.abort();
  }
  if (typeof result === 'number') return result;
  if (result instanceof BzzzError) throw result;
  // A service manager expects to see the signal that it sent.
  if (result !== 'SIGINT') process.kill(process.pid, result);
  return exitCodeOf({ code: null, signal: result });
}

class Supervisor {
  readonly #context: Context;
  readonly #askLease: (state: ProgramReport['state']) => Promise<LeaseStatus>;
  readonly #command: LeaderProgram;
  readonly #runner: MachineRunner<SupervisorState<Result>, Input, Effect>;
  readonly #timer = new Timer(hostClock);
  readonly #result = Promise.withResolvers<Result>();
  #program: Program | undefined;
  #startError: BzzzError | undefined;

  constructor(
    context: Context,
    askLease: (state: ProgramReport['state']) => Promise<LeaseStatus>,
    command: LeaderProgram,
  ) {
    this.#context = context;
    this.#askLease = askLease;
    this.#command = command;
    this.#runner = new MachineRunner(beginSupervisor<Result>(command.graceMs, hostClock.now()), {
      step: (state, input) => this.#step(state, input),
      perform: (effect) => this.#perform(effect),
      onCrash: (error) => {
        this.#program?.kill();
        this.#result.reject(error);
      },
    });
  }

  async run(): Promise<Result> {
    const quit = (result: NodeJS.Signals): void => void this.#runner.feed({ type: 'quit', result });
    // Ctrl-Z would suspend only this process, and leave the program running without a lease.
    const ignore = (): void => undefined;
    for (const signal of FATAL_SIGNALS) process.on(signal, quit);
    process.on('SIGTSTP', ignore);
    try {
      this.#runner.feed({ type: 'tick' });
      return await this.#result.promise;
    } finally {
      this.#timer.clear();
      for (const signal of FATAL_SIGNALS) process.off(signal, quit);
      process.off('SIGTSTP', ignore);
    }
  }

  /** Whether a result of `run` is the fault of the program, rather than a signal or the daemon's. */
  hasFailed(result: Result): boolean {
    return typeof result === 'number' ? result !== 0 : result === this.#startError;
  }

  #step(state: SupervisorState<Result>, input: Input) {
    const now = hostClock.now();
    const step = stepSupervisor(state, input, now);
    const waitMs = Math.max(0, Math.ceil(nextTickAt(step.state) - now));
    this.#timer.set(waitMs, () => this.#runner.feed({ type: 'tick' }));
    return step;
  }

  #perform(effect: Effect): Promise<Input | undefined> | undefined {
    const { io, quiet, json } = this.#context;
    switch (effect.type) {
      case 'ask':
        void this.#ask(effect.isRunning).then((input) => this.#runner.feed(input));
        break;
      case 'start':
        return this.#start(effect.term);
      case 'terminate':
        void this.#program?.stop().then(() => this.#runner.feed({ type: 'ended' }));
        break;
      case 'kill':
        this.#program?.kill();
        break;
      case 'report':
        if (!quiet && !json) io.err.write(`${visible(effect.text)}\n`);
        break;
      case 'finish':
        void this.#runner.close();
        this.#result.resolve(effect.result);
    }
    return undefined;
  }

  async #ask(isRunning: boolean): Promise<Input> {
    try {
      return { type: 'response', status: await this.#askLease(isRunning ? 'running' : 'waiting') };
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (FATAL.includes(error.code)) return { type: 'quit', result: error };
      const isDown = error.code === 'DAEMON_UNREACHABLE' || error.code === 'DRAINING';
      return { type: 'failure', reason: error.message, isDown };
    }
  }

  async #start(term: number): Promise<Input | undefined> {
    const { file, args, graceMs } = this.#command;
    try {
      this.#program = await Program.start(file, args, {
        env: { ...this.#context.io.env, BZZZ_TERM: `${term}` },
        input: '',
        // Pass the descriptors themselves. Relaying the output could block this process.
        stdout: 1,
        stderr: 2,
        isolated: true,
        leftovers: 'stop',
        // No descendant may keep running once another host is the leader.
        requiresProc: true,
        graceMs,
      });
    } catch (thrown) {
      this.#startError = cannotRun(file, thrown);
      return { type: 'not-started', result: this.#startError };
    }
    void this.#program.exited.then((exit) =>
      this.#runner.feed({ type: 'exited', result: exitCodeOf(exit) }),
    );
    return undefined;
  }
}
