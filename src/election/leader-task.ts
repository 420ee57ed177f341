/**
 * Supervises a leader task, such as job scheduling. The task starts when this node is elected
 * (`promote`) and is aborted when the node stops leading (`demote`). Two runs never overlap.
 * `stepTask` is the pure state machine, and `LeaderTaskRunner` drives it.
 *
 * | state    | input                        | next state    | effects                       |
 * | -------- | ---------------------------- | ------------- | ----------------------------- |
 * | idle     | promote                      | running       | run                           |
 * | running  | progress                     | running       |                               |
 * | running  | demote                       | stopping      | abort                         |
 * | running  | promote, with a later term   | stopping      | abort, and queue that term    |
 * | running  | ended                        | pausing       | report the unexpected end     |
 * | running  | tick, progress overdue       | running       | report once                   |
 * | stopping | promote                      | stopping      | queue that term               |
 * | stopping | demote, of the queued term   | stopping      | drop the queued term          |
 * | stopping | ended                        | idle, running | run the queued term, if any   |
 * | stopping | tick, end overdue            | stopping      | report once                   |
 * | pausing  | tick, after the pause        | running       | run                           |
 * | pausing  | demote                       | idle          |                               |
 * | pausing  | promote, with a later term   | running       | run                           |
 *
 * The runner is also a watchdog. Before each step, a task reports progress and declares how long it
 * will sleep or wait. It counts as stalled if its next report is more than `stallMs` overdue. Time
 * during which the whole process was suspended does not count.
 *
 * A promotion is ignored if a promotion or demotion of the same or a higher term came before it.
 * @module
 */

import { type Millis, millis, type Term } from '../base/brands.ts';
import { coarseClock } from '../base/coarse-clock.ts';
import { type BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock, Env } from '../base/ports.ts';
import { Timer } from '../base/task.ts';

/** The watchdog's time limits, in ms. */
export interface WatchdogLimits {
  /** Maximum time from the start of a run to its first progress report. */
  readonly startMs: number;
  /** Maximum time between two progress reports, in addition to the declared wait. */
  readonly stallMs: number;
  /** Maximum time from the abort to the end of a run. */
  readonly stopMs: number;
  /** Delay before restarting a run that ended unexpectedly. */
  readonly pauseMs: number;
}

export const WATCHDOG_LIMITS: WatchdogLimits = {
  startMs: 5_000,
  stallMs: 10_000,
  stopMs: 2_000,
  pauseMs: 1_000,
};

interface TermFloor {
  /** The highest term of all promotions and demotions. */
  readonly floor: Term;
}

export type TaskState = TermFloor &
  (
    | { readonly phase: 'idle' }
    | {
        readonly phase: 'running';
        readonly term: Term;
        /** Time of the last progress report plus its declared wait. Initially the start time. */
        readonly progressAt: Millis;
        readonly started: boolean;
        readonly stalled: boolean;
      }
    | {
        readonly phase: 'stopping';
        readonly term: Term;
        readonly since: Millis;
        readonly next: Term | null;
        readonly late: boolean;
      }
    | { readonly phase: 'pausing'; readonly term: Term; readonly until: Millis }
  );

export type TaskInput =
  | { readonly type: 'promote'; readonly term: Term }
  | { readonly type: 'demote'; readonly term: Term }
  | { readonly type: 'progress'; readonly waitMs?: number }
  | { readonly type: 'ended' }
  | { readonly type: 'tick' };

/** A fault that is logged and shown to operators. */
export type TaskFault = 'late start' | 'stalled' | 'late stop' | 'ended by itself';

const FAULT_TEXT: Readonly<Record<TaskFault, string>> = {
  'late start': 'is slow to start',
  stalled: 'has stalled',
  'late stop': 'is slow to stop',
  'ended by itself': 'exited unexpectedly',
};

type TaskEffect =
  | { readonly type: 'run'; readonly term: Term }
  | { readonly type: 'abort' }
  | { readonly type: 'report'; readonly fault: TaskFault; readonly term: Term };

export interface TaskStep {
  readonly state: TaskState;
  readonly effects: readonly TaskEffect[];
}

export const TASK_IDLE: TaskState = { phase: 'idle', floor: 0 as Term };

/**
 * Applies one input according to the table above.
 * @param now monotonic time.
 */
export function stepTask(
  limits: WatchdogLimits,
  state: TaskState,
  input: TaskInput,
  now: Millis,
): TaskStep {
  switch (input.type) {
    case 'promote':
      return input.term <= state.floor ? stay(state) : promote(state, input.term, now);
    case 'demote':
      return demote({ ...state, floor: higher(state.floor, input.term) }, input.term, now);
    case 'progress': {
      if (state.phase !== 'running') return stay(state);
      const progressAt = millis(now + (input.waitMs ?? 0));
      return stay({ ...state, progressAt, started: true, stalled: false });
    }
    case 'ended':
      return ended(limits, state, now);
    case 'tick':
      return tick(limits, state, now);
  }
}

const stay = (state: TaskState): TaskStep => ({ state, effects: [] });
const higher = (a: Term, b: Term): Term => (a > b ? a : b);

const run = (floor: Term, term: Term, now: Millis): TaskStep => ({
  state: { phase: 'running', floor, term, progressAt: now, started: false, stalled: false },
  effects: [{ type: 'run', term }],
});

type Running = Extract<TaskState, { phase: 'running' }>;

/**
 * A run may be unable to stop during a wait that it has declared, so `stopMs` counts from the end
 * of that wait.
 */
const abort = (floor: Term, running: Running, next: Term | null, now: Millis): TaskStep => ({
  state: {
    phase: 'stopping',
    floor,
    term: running.term,
    since: millis(Math.max(now, running.progressAt)),
    next,
    late: false,
  },
  effects: [{ type: 'abort' }],
});

function promote(state: TaskState, term: Term, now: Millis): TaskStep {
  if (state.phase === 'running') return abort(term, state, term, now);
  if (state.phase === 'stopping') return stay({ ...state, floor: term, next: term });
  return run(term, term, now);
}

function demote(state: TaskState, term: Term, now: Millis): TaskStep {
  if (state.phase === 'running' && state.term <= term) return abort(state.floor, state, null, now);
  if (state.phase === 'stopping' && state.next !== null && state.next <= term) {
    return stay({ ...state, next: null });
  }
  if (state.phase === 'pausing' && state.term <= term)
    return stay({ phase: 'idle', floor: state.floor });
  return stay(state);
}

function ended({ pauseMs }: WatchdogLimits, state: TaskState, now: Millis): TaskStep {
  if (state.phase === 'stopping') {
    if (state.next !== null) return run(state.floor, state.next, now);
    return stay({ phase: 'idle', floor: state.floor });
  }
  if (state.phase !== 'running') return stay(state);
  const { floor, term } = state;
  return {
    state: { phase: 'pausing', floor, term, until: millis(now + pauseMs) },
    effects: [{ type: 'report', fault: 'ended by itself', term }],
  };
}

function tick(limits: WatchdogLimits, state: TaskState, now: Millis): TaskStep {
  if (state.phase === 'pausing' && now >= state.until) return run(state.floor, state.term, now);
  if (state.phase === 'running' && !state.stalled) {
    const limit = state.started ? limits.stallMs : limits.startMs;
    if (now - state.progressAt < limit) return stay(state);
    const fault = state.started ? 'stalled' : 'late start';
    return {
      state: { ...state, stalled: true },
      effects: [{ type: 'report', fault, term: state.term }],
    };
  }
  if (state.phase === 'stopping' && !state.late && now - state.since >= limits.stopMs) {
    const report = { type: 'report', fault: 'late stop', term: state.term } as const;
    return { state: { ...state, late: true }, effects: [report] };
  }
  return stay(state);
}

/** Returns the task's current fault, if any. */
export function taskFault(state: TaskState): TaskFault | undefined {
  if (state.phase === 'pausing') return 'ended by itself';
  if (state.phase === 'stopping' && state.late) return 'late stop';
  if (state.phase === 'running' && state.stalled) return state.started ? 'stalled' : 'late start';
  return undefined;
}

// -- the runner

/**
 * Tells the watchdog that the task is alive.
 * @param waitMs how long the next step may deliberately wait: a sleep or a request timeout.
 */
export type Progress = (waitMs?: number) => void;

/**
 * Sleeps inside a leader task, and declares the wait so that it does not count as a stall. A sleep
 * of a second or more ends on a tick of the coarse clock.
 */
export function sleepInTask(
  clock: Clock,
  ms: number,
  signal: AbortSignal,
  progress: Progress,
): Promise<void> {
  progress(ms);
  return pause(coarseClock(clock), ms, signal);
}

/** A task that runs as long as this node is the leader. */
export interface LeaderTask {
  readonly name: string;
  /**
   * Runs until `signal` aborts, and must then return promptly.
   * @param progress must be called regularly, or the task is reported as stalled.
   */
  run(term: Term, signal: AbortSignal, progress: Progress): Promise<void>;
}

export interface LeaderTaskHealth {
  readonly name: string;
  readonly status: 'healthy' | 'degraded';
  /** The term of the current run, or null if the task is idle. */
  readonly term: Term | null;
  /** Number of faults since the process started. */
  readonly errors: number;
  readonly reason?: string;
}

/** Runs one leader task under the state machine above. */
export class LeaderTaskRunner {
  readonly #limits: WatchdogLimits;
  readonly #deps: Pick<Env, 'clock' | 'log'>;
  readonly #task: LeaderTask;
  #state: TaskState = TASK_IDLE;
  #controller = new AbortController();
  readonly #timer: Timer;
  /** The interval with which the timer was last set. */
  #tickMs = 0;
  /** The last clock reading, and the corresponding value of `#now()`. */
  #readAt = 0;
  #time = 0;
  #errors = 0;
  #failure: BzzzError | undefined;
  #waiters: (() => void)[] = [];

  constructor(
    task: LeaderTask,
    deps: Pick<Env, 'clock' | 'log'>,
    limits: WatchdogLimits = WATCHDOG_LIMITS,
  ) {
    this.#task = task;
    this.#deps = deps;
    this.#limits = limits;
    this.#timer = new Timer(coarseClock(deps.clock));
  }

  /** Starts a run for `term` as soon as any earlier run has ended. */
  promote(term: Term): void {
    this.#feed({ type: 'promote', term });
  }

  /** Ends the leadership of `term`. Resolves once no run of that or an earlier term remains. */
  async demote(term: Term): Promise<void> {
    this.#feed({ type: 'demote', term });
    while (this.#state.phase !== 'idle' && this.#state.term <= term) {
      await new Promise<void>((resolve) => void this.#waiters.push(resolve));
    }
  }

  health(): LeaderTaskHealth {
    const fault = taskFault(this.#state);
    return {
      name: this.#task.name,
      status: fault === undefined ? 'healthy' : 'degraded',
      term: this.#state.phase === 'idle' ? null : this.#state.term,
      errors: this.#errors,
      ...(fault === undefined ? {} : { reason: this.#reason(fault) }),
    };
  }

  #reason(fault: TaskFault): string {
    const failure = fault === 'ended by itself' ? this.#failure : undefined;
    return `leader task "${this.#task.name}" ${FAULT_TEXT[fault]}${failure === undefined ? '' : `: ${failure.message}`}`;
  }

  get #shortestMs(): number {
    const { startMs, stallMs, stopMs, pauseMs } = this.#limits;
    return Math.min(startMs, stallMs, stopMs, pauseMs);
  }

  /**
   * Returns monotonic time, excluding periods when the process was suspended. A gap much longer
   * than the timer's interval means that the process was not running, so the task could not report
   * progress.
   */
  #now(): Millis {
    const now = this.#deps.clock.now();
    this.#time += Math.min(now - this.#readAt, Math.max(this.#shortestMs, 2 * this.#tickMs));
    this.#readAt = now;
    return millis(this.#time);
  }

  #feed(input: TaskInput): void {
    const { state, effects } = stepTask(this.#limits, this.#state, input, this.#now());
    this.#state = state;
    for (const effect of effects) {
      if (effect.type === 'run') this.#run(effect.term);
      else if (effect.type === 'abort') this.#controller.abort();
      else this.#report(effect.fault, effect.term);
    }
    this.#watch();
    for (const resolve of this.#waiters.splice(0)) resolve();
  }

  #run(term: Term): void {
    const controller = new AbortController();
    this.#controller = controller;
    // Start in a microtask, after the state is updated. The run may be aborted before then.
    const finished = Promise.resolve().then(async () => {
      if (controller.signal.aborted) return;
      await this.#task.run(term, controller.signal, (waitMs = 0) => {
        if (this.#controller === controller) this.#feed({ type: 'progress', waitMs });
      });
    });
    finished.then(
      () => this.#feed({ type: 'ended' }),
      (thrown: unknown) => {
        const error = toBzzzError(thrown);
        this.#failure = error;
        this.#deps.log.warn(
          { duty: this.#task.name, term, err: error },
          'leader task failed; retrying',
        );
        this.#feed({ type: 'ended' });
      },
    );
  }

  #report(fault: TaskFault, term: Term): void {
    this.#errors++;
    this.#deps.log.warn(
      {
        duty: this.#task.name,
        term,
        fault,
        hint: 'if this persists, restart the daemon and report it as a bug',
      },
      `leader task ${FAULT_TEXT[fault]}`,
    );
  }

  /** Keeps the watchdog's timer running unless the task is idle. */
  #watch(): void {
    const state = this.#state;
    if (state.phase === 'idle') {
      this.#timer.clear();
      return;
    }
    // Once a task has started, only the stall timeout applies, which is the longest.
    const hasStarted = state.phase === 'running' && state.started;
    const tickMs = Math.max(1, (hasStarted ? this.#limits.stallMs : this.#shortestMs) / 4);
    if (this.#timer.isPending && tickMs === this.#tickMs) return;
    this.#tickMs = tickMs;
    this.#timer.set(tickMs, () => this.#feed({ type: 'tick' }));
  }
}
