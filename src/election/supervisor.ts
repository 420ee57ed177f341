/**
 * The state machine of `bzzz leader run`, which runs a program only while it holds the leader lease
 * (lease.ts). It polls the daemon, and counts each lease on its own monotonic clock from the time at
 * which it asked, so a delayed response can only shorten the lease.
 *
 * | phase    | input                                            | next phase | effect             |
 * | -------- | ------------------------------------------------ | ---------- | ------------------ |
 * | waiting  | a lease, once earlier programs must have ended   | running    | start              |
 * | running  | a lease of the same term                         | running    |                    |
 * | running  | the lease expires or is refused; the daemon dies | stopping   | terminate          |
 * | running  | `quit`, or the program exits                     | stopping   | terminate          |
 * | stopping | the grace period ends                            | stopping   | kill               |
 * | stopping | all processes have ended                         | waiting    | finish, if it quit |
 *
 * `report` is issued only while no program runs. A write to a full pipe blocks the whole process,
 * and must not delay a signal.
 * @module
 */
import type { Step } from '../base/machine-runner.ts';
import type { Lease } from './lease.ts';

/** The interval between requests for the lease. A short lease is requested eight times. */
const POLL_MS = 250;
const POLLS_PER_LEASE = 8;
/** Allows for the delivery of SIGKILL, and for clocks that run at different rates. */
const MARGIN_MS = 250;
const NEVER = Number.POSITIVE_INFINITY;

/** The daemon's response to a request for the lease. */
export interface LeaseStatus {
  /** The duration of a full lease. */
  readonly durationMs: number;
  readonly voter: boolean;
  /** null unless the host is the leader. */
  readonly lease: Lease | null;
  /** Why the program runs nowhere, if the daemon knows that. */
  readonly warning?: string | null;
}

type Phase =
  | { readonly name: 'waiting' }
  | { readonly name: 'running'; readonly term: number; readonly expiresAt: number }
  | { readonly name: 'stopping'; readonly killAt: number; readonly reason: string };

/** `Result` is what the supervisor ends with, such as an exit code. */
export interface SupervisorState<Result> {
  readonly phase: Phase;
  /** The time between SIGTERM and SIGKILL. It must be the same on all hosts. */
  readonly graceMs: number;
  readonly pollMs: number;
  /** When the last request was sent. */
  readonly askedAt: number;
  readonly isAsking: boolean;
  /** Until then, the program of a killed supervisor on this host may be in its grace period. */
  readonly notBefore: number;
  readonly lastReport: string;
  /** Set once the supervisor quits. */
  readonly result: Result | undefined;
}

export type SupervisorInput<Result> =
  | { readonly type: 'tick' }
  | { readonly type: 'response'; readonly status: LeaseStatus }
  /** The request failed. With `isDown`, the daemon is gone rather than slow. */
  | { readonly type: 'failure'; readonly reason: string; readonly isDown: boolean }
  /** The program has exited, but its descendants may remain. */
  | { readonly type: 'exited'; readonly result: Result }
  | { readonly type: 'not-started'; readonly result: Result }
  /** Follows `terminate`, when the program and all its descendants have ended. */
  | { readonly type: 'ended' }
  | { readonly type: 'quit'; readonly result: Result };

export type SupervisorEffect<Result> =
  /** Request the lease, then feed `response` or `failure`. */
  | { readonly type: 'ask'; readonly isRunning: boolean }
  | { readonly type: 'start'; readonly term: number }
  | { readonly type: 'terminate' }
  | { readonly type: 'kill' }
  | { readonly type: 'report'; readonly text: string }
  | { readonly type: 'finish'; readonly result: Result };

interface StepContext<Result> {
  state: SupervisorState<Result>;
  readonly effects: SupervisorEffect<Result>[];
  readonly now: number;
}

export const beginSupervisor = <Result>(graceMs: number, now: number): SupervisorState<Result> => ({
  phase: { name: 'waiting' },
  graceMs,
  pollMs: POLL_MS,
  askedAt: Number.NEGATIVE_INFINITY,
  isAsking: false,
  notBefore: now + graceMs + MARGIN_MS,
  lastReport: '',
  result: undefined,
});

/** Returns the time at which the caller must feed the next `tick`. */
export function nextTickAt<Result>(state: SupervisorState<Result>): number {
  const { phase } = state;
  if (phase.name === 'waiting') return nextRequestAt(state);
  return Math.min(nextRequestAt(state), phase.name === 'running' ? phase.expiresAt : phase.killAt);
}

const nextRequestAt = <Result>(state: SupervisorState<Result>): number =>
  state.isAsking || state.result !== undefined ? NEVER : state.askedAt + state.pollMs;

export function stepSupervisor<Result>(
  state: SupervisorState<Result>,
  input: SupervisorInput<Result>,
  now: number,
): Step<SupervisorState<Result>, SupervisorEffect<Result>> {
  const step: StepContext<Result> = { state, effects: [], now };
  // After a pause of this process, other inputs can arrive before the overdue tick.
  if (state.phase.name === 'running' && now >= state.phase.expiresAt) {
    stop(step, 'the lease expired');
  }
  handleInput(step, input);
  const { phase, result } = step.state;
  if (phase.name === 'stopping' && now >= phase.killAt) {
    step.state = { ...step.state, phase: { ...phase, killAt: NEVER } };
    step.effects.push({ type: 'kill' });
  }
  if (phase.name === 'waiting' && result !== undefined) {
    step.effects.push({ type: 'finish', result });
  } else if (now >= nextRequestAt(step.state)) {
    step.state = { ...step.state, askedAt: now, isAsking: true };
    step.effects.push({ type: 'ask', isRunning: phase.name === 'running' });
  }
  return { state: step.state, effects: step.effects };
}

function handleInput<Result>(step: StepContext<Result>, input: SupervisorInput<Result>): void {
  const { phase, result } = step.state;
  switch (input.type) {
    case 'tick':
      break;
    case 'response':
      onResponse(step, input.status);
      break;
    case 'failure':
      step.state = { ...step.state, isAsking: false };
      if (input.isDown) stop(step, input.reason);
      report(step, `waiting: ${input.reason}`);
      break;
    case 'exited':
      // The exit status of a program that was told to stop is of no interest.
      if (phase.name === 'running') quit(step, input.result);
      break;
    case 'not-started':
      step.state = { ...step.state, phase: { name: 'waiting' }, result: input.result };
      break;
    case 'ended':
      step.state = { ...step.state, phase: { name: 'waiting' } };
      if (phase.name === 'stopping') report(step, `stopped the program: ${phase.reason}`);
      break;
    case 'quit':
      if (result === undefined) quit(step, input.result);
  }
}

function onResponse<Result>(step: StepContext<Result>, status: LeaseStatus): void {
  const { durationMs, voter, lease, warning } = status;
  const { phase, askedAt, graceMs, notBefore, result } = step.state;
  const pollMs = Math.min(POLL_MS, durationMs / POLLS_PER_LEASE);
  step.state = { ...step.state, isAsking: false, pollMs };
  if (lease === null) {
    stop(step, 'this host is no longer the leader');
    const reason = `waiting: this host is not ${voter ? 'the leader' : 'a voter'}`;
    report(step, warning ? `${reason}, and ${warning}` : reason);
    return;
  }
  const { term, ageMs, remainingMs } = lease;
  const expiresAt = askedAt + remainingMs;
  if (phase.name === 'running') {
    const renewed = { ...phase, expiresAt: Math.max(phase.expiresAt, expiresAt) };
    if (term === phase.term) step.state = { ...step.state, phase: renewed };
    else stop(step, `term ${phase.term} has ended`);
    return;
  }
  if (phase.name !== 'waiting' || result !== undefined) return;
  // The report may block for longer than the lease lasts, so the start needs another response.
  if (report(step, `starting: this host is the leader in term ${term}`)) return;
  const isAlone = ageMs >= durationMs + graceMs + MARGIN_MS && step.now >= notBefore;
  if (!isAlone || expiresAt <= step.now) return;
  step.state = { ...step.state, phase: { name: 'running', term, expiresAt } };
  step.effects.push({ type: 'start', term });
}

function quit<Result>(step: StepContext<Result>, result: Result): void {
  step.state = { ...step.state, result };
  stop(step, '');
}

/** Does nothing unless the program runs. */
function stop<Result>(step: StepContext<Result>, reason: string): void {
  const { phase, graceMs } = step.state;
  if (phase.name !== 'running') return;
  // The successor counts the grace period from the end of the lease, however late this step is.
  const killAt = Math.min(step.now, phase.expiresAt) + graceMs;
  step.state = { ...step.state, phase: { name: 'stopping', killAt, reason } };
  step.effects.push({ type: 'terminate' });
}

/** Reports a change while the supervisor waits, and returns whether it did. */
function report<Result>(step: StepContext<Result>, text: string): boolean {
  const { phase, lastReport, result } = step.state;
  if (phase.name !== 'waiting' || result !== undefined || text === lastReport) return false;
  step.state = { ...step.state, lastReport: text };
  step.effects.push({ type: 'report', text });
  return true;
}
