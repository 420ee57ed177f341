/**
 * The `leader run` command. It connects the supervisor (election/supervisor.ts) to the daemon, the
 * program, the clock and this process's signals.
 * @module
 */
import { BzzzError, type ErrorCode, toBzzzError } from '../../base/errors.ts';
import { MachineRunner } from '../../base/machine-runner.ts';
import { Timer } from '../../base/task.ts';
import { hostClock } from '../../client/host-clock.ts';
import {
  beginSupervisor,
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
  // The daemon was replaced by an older release, which lacks the route.
  'NOT_FOUND',
];

/** Runs the program whenever this host leads, and returns its exit code once it exits by itself. */
export async function runAsLeader(context: Context, program: LeaderProgram): Promise<number> {
  await checkProgram(program.file, context.io.env);
  // Unlike later requests, the first one must succeed, so that a wrong socket or token is noticed.
  await (await context.onThisHost().client({ waitForStart: true })).invoke('GET /v1/leader/lease');
  const done = new AbortController();
  // The client's warnings would be written while the program runs, and could block.
  const silent = context.withErrors({ write: () => true }).withSignal(done.signal);
  const client = await silent.onThisHost().client({ waitForStart: false });
  const result = await new Supervisor(context, client, program).run().finally(() => done.abort());
  if (typeof result === 'number') return result;
  if (result instanceof BzzzError) throw result;
  // A service manager expects to see the signal that it sent.
  if (result !== 'SIGINT') process.kill(process.pid, result);
  return exitCodeOf({ code: null, signal: result });
}

class Supervisor {
  readonly #context: Context;
  readonly #client: ControlClient;
  readonly #command: LeaderProgram;
  readonly #runner: MachineRunner<SupervisorState<Result>, Input, Effect>;
  readonly #timer = new Timer(hostClock);
  readonly #result = Promise.withResolvers<Result>();
  #program: Program | undefined;

  constructor(context: Context, client: ControlClient, command: LeaderProgram) {
    this.#context = context;
    this.#client = client;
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
        void this.#ask().then((input) => this.#runner.feed(input));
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

  async #ask(): Promise<Input> {
    try {
      return { type: 'response', status: await this.#client.invoke('GET /v1/leader/lease') };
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
        graceMs,
      });
    } catch (thrown) {
      return { type: 'not-started', result: cannotRun(file, thrown) };
    }
    void this.#program.exited.then((exit) =>
      this.#runner.feed({ type: 'exited', result: exitCodeOf(exit) }),
    );
    return undefined;
  }
}
