/**
 * A circuit breaker that tracks whether any daemon is reachable. The client's `hybrid` backend
 * falls back to local data while the state is `down`. Pure.
 *
 * | state | event | next state |
 * | --- | --- | --- |
 * | up | `responded` | up, with the failure count reset |
 * | up | `failed`: a call failed on all hosts | down at the third consecutive failure |
 * | up | `refused`: all hosts refused the connection | down |
 * | down | `responded`: a probe succeeded | up |
 * | down | any other | down |
 * @module
 */

export type Reachability =
  | { readonly at: 'up'; readonly failures: number }
  | { readonly at: 'down'; readonly since: number };

export type ReachabilityEvent = 'responded' | 'failed' | 'refused';

export const REACHABLE: Reachability = { at: 'up', failures: 0 };

const FAILURES = 3;

/**
 * Returns the next state, which is the same object if nothing changes.
 * @param now in ms.
 */
export function reachabilityStep(
  state: Reachability,
  event: ReachabilityEvent,
  now: number,
): Reachability {
  if (event === 'responded') return state.at === 'up' && state.failures === 0 ? state : REACHABLE;
  if (state.at === 'down') return state;
  const failures = state.failures + 1;
  if (event === 'refused' || failures >= FAILURES) return { at: 'down', since: now };
  return { at: 'up', failures };
}
