/**
 * A circuit breaker that tracks whether any daemon is reachable. The client's `hybrid` backend
 * falls back to local data while the state is `down`. Pure.
 *
 * | state | event | next state |
 * | ----- | ------------------------------------------- | ----------------------------------------
 * |
 * | up | `responded` | up, with the failure count reset |
 * | up | `failed`: a call failed on all hosts | down at the third consecutive failure |
 * | up | `refused`: all hosts refused the connection | down |
 * | down | `responded`: a probe succeeded | up |
 * | down | any other | down |
 * @module
 */

export type Presence =
  | { readonly at: 'there'; readonly failures: number }
  | { readonly at: 'gone'; readonly since: number };

export type PresenceEvent = 'answered' | 'failed' | 'refused';

export const PRESENT: Presence = { at: 'there', failures: 0 };

const FAILURES = 3;

/**
 * Returns the next state, which is the same object if nothing changes.
 * @param now in ms.
 */
export function presenceStep(state: Presence, event: PresenceEvent, now: number): Presence {
  if (event === 'answered') return state.at === 'there' && state.failures === 0 ? state : PRESENT;
  if (state.at === 'gone') return state;
  const failures = state.failures + 1;
  if (event === 'refused' || failures >= FAILURES) return { at: 'gone', since: now };
  return { at: 'there', failures };
}
