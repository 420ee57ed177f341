import { setTimeout as sleep } from 'node:timers/promises';
import { now, type Outcome, type Output, ok, RequestError } from '../history.ts';

/** Returns true once a goal is reached. Until then, returns false or throws a `RequestError`. */
export type Goal = () => boolean | Promise<boolean>;

/** Polls with backoff until the goal is reached, or an attempt that began after the deadline fails. */
export async function poll(
  goal: Goal,
  deadline: () => number,
  maxDelayMs = 3_000,
): Promise<Outcome<Output<'recovery'>>> {
  for (let delay = 200; ; delay = Math.min(delay * 1.5, maxDelayMs)) {
    const isLast = now() > deadline();
    let error = 'not reached';
    try {
      if (await goal()) return ok({ overdueMs: Math.max(0, now() - deadline()) });
    } catch (thrown) {
      if (!(thrown instanceof RequestError)) throw thrown;
      error = thrown.message;
    }
    if (isLast) return { result: 'failed', code: 'DEADLINE', error };
    await sleep(delay);
  }
}

export function pollFor(
  ms: number,
  goal: Goal,
  maxDelayMs?: number,
): Promise<Outcome<Output<'recovery'>>> {
  const deadline = now() + ms;
  return poll(goal, () => deadline, maxDelayMs);
}

/** Waits for a step of the setup. @throws if it takes more than 90 seconds. */
export async function waitFor(what: string, goal: Goal): Promise<void> {
  const outcome = await pollFor(90_000, goal);
  if (outcome.result !== 'ok') throw new Error(`timed out waiting for ${what}: ${outcome.error}`);
}
