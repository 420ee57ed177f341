/**
 * Schedules the work that follows `snapshot restore`, as a pure state machine. Each key is a job:
 * a recovery to which the owner has consented, or the repair of an outdated share. Jobs run in a
 * sliding window, and are retried with exponential backoff.
 *
 * | job     | input                        | next    | effect |
 * | ------- | ---------------------------- | ------- | ------ |
 * | none    | `added`                      | idle    |        |
 * | idle    | `tick`: it is `over`         | none    | finish |
 * | idle    | `tick`: `ready`, due, a slot | running | run    |
 * | running | `ended`                      | idle    |        |
 *
 * Only the key's state ends a job, never the result of a run. The machine therefore needs no
 * storage, and it does not matter which host completed the work.
 * @module
 */
import { backoff } from '../../base/backoff.ts';
import type { KeyId } from '../../base/brands.ts';
import type { Step } from '../../base/machine-runner.ts';

export interface Job {
  readonly isRunning: boolean;
  readonly runs: number;
  readonly dueMs: number;
  /** Why the last run did not finish the job. */
  readonly obstacle?: string;
  readonly hasFailed?: boolean;
}

export type Jobs = ReadonlyMap<KeyId, Job>;

/** `offered` means that this host has done its part, and the last participant starts the session. */
export type Condition = 'over' | 'blocked' | 'offered' | 'ready';

export type Input =
  | { readonly type: 'added'; readonly keyIds: readonly KeyId[] }
  | { readonly type: 'tick' }
  /** A host has connected or was unlocked, so failed jobs need not wait for their backoff. */
  | { readonly type: 'changed' }
  | ({ readonly type: 'ended'; readonly keyId: KeyId } & Pick<Job, 'obstacle' | 'hasFailed'>);

export interface Effect {
  readonly type: 'run' | 'finish';
  readonly keyId: KeyId;
}

export interface Facts {
  readonly nowMs: number;
  conditionOf(keyId: KeyId): Condition;
}

export const WINDOW = 4;
const RETRY = { firstMs: 1_000, maxMs: 60_000 } as const;

export function step(jobs: Jobs, input: Input, facts: Facts): Step<Jobs, Effect> {
  const state = new Map(jobs);
  const { nowMs } = facts;
  switch (input.type) {
    case 'tick':
      return { state, effects: schedule(state, facts) };
    case 'added':
      for (const keyId of input.keyIds) {
        if (!state.has(keyId)) state.set(keyId, { isRunning: false, runs: 0, dueMs: nowMs });
      }
      break;
    case 'changed':
      for (const [keyId, job] of jobs) state.set(keyId, { ...job, dueMs: nowMs });
      break;
    case 'ended': {
      const { type: _type, keyId, ...outcome } = input;
      const runs = jobs.get(keyId)?.runs ?? 0;
      const dueMs = nowMs + backoff(runs, RETRY.firstMs, RETRY.maxMs);
      // A failed job goes to the back, so that it cannot starve the others.
      if (outcome.hasFailed) state.delete(keyId);
      state.set(keyId, { isRunning: false, runs: runs + 1, dueMs, ...outcome });
    }
  }
  return { state, effects: [] };
}

function schedule(jobs: Map<KeyId, Job>, { nowMs, conditionOf }: Facts): readonly Effect[] {
  const effects: Effect[] = [];
  let running = [...jobs.values()].filter(({ isRunning }) => isRunning).length;
  for (const [keyId, job] of jobs) {
    if (running >= WINDOW) break;
    if (job.isRunning) continue;
    const condition = conditionOf(keyId);
    // After a failure, this host may be the last participant although its consent is in place.
    const isReady = condition === 'ready' || (condition === 'offered' && job.hasFailed);
    if (condition === 'over') {
      jobs.delete(keyId);
      effects.push({ type: 'finish', keyId });
    } else if (isReady && job.dueMs <= nowMs) {
      jobs.set(keyId, { ...job, isRunning: true });
      running++;
      effects.push({ type: 'run', keyId });
    }
  }
  return effects;
}
