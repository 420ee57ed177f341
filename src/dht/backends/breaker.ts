/**
 * The circuit breaker of the record store's `hybrid` backend, as a pure state machine. While the
 * breaker is closed, calls use the network. While it is open, they use only the disk.
 * `NetworkMonitor` runs it.
 *
 * | state           | event                      | next       | effects                       |
 * | --------------- | -------------------------- | ---------- | ----------------------------- |
 * | closed          | start                      | closed, 0  | timer (interval)              |
 * | closed          | ok                         | closed, 0  | -                             |
 * | closed          | failed, below threshold    | closed, +1 | -                             |
 * | closed          | failed, at threshold       | open       | opened, timer (back-off)      |
 * | closed          | timer                      | closed     | probe                         |
 * | closed          | probe succeeded            | closed, 0  | timer (interval)              |
 * | closed          | probe failed, below        | closed, +1 | timer (back-off)              |
 * | closed          | probe failed, at threshold | open       | opened, timer (back-off)      |
 * | open            | timer                      | half-open  | probe                         |
 * | half-open       | probe succeeded            | closed, 0  | closed, timer (interval)      |
 * | half-open       | probe failed               | open       | timer (doubled, with a cap)   |
 * | open, half-open | start                      | open       | timer (back-off)              |
 *
 * The number after `closed` is the count of consecutive errors. All other events are ignored; in
 * particular, an open breaker ignores the stale results of calls that began before it opened. A new
 * timer replaces the previous one. Stopping discards the result of a running probe, so the next
 * `start` returns a half-open breaker to open.
 * @module
 */

export type BreakerState =
  | { readonly at: 'closed'; readonly errors: number }
  | { readonly at: 'open' | 'halfOpen'; readonly waitMs: number };

export type BreakerEvent =
  | { readonly type: 'start' | 'timer' | 'ok' | 'failed' }
  | { readonly type: 'probed'; readonly ok: boolean };

type BreakerEffect =
  | { readonly type: 'timer'; readonly ms: number }
  | { readonly type: 'probe' }
  /** From now on calls use the disk only. */
  | { readonly type: 'opened' }
  /** From now on calls use the network again. */
  | { readonly type: 'closed' };

/** Times in ms. */
export interface BreakerOptions {
  /** Number of consecutive failures that open the breaker. At least 1. */
  readonly thresholdErrors: number;
  /** Delay between opening and the first probe. */
  readonly backoffMs: number;
  /** Maximum probe interval while the breaker is open. */
  readonly maxBackoffMs: number;
  /** Probe interval while the breaker is closed. */
  readonly intervalMs: number;
}

export interface BreakerStep {
  readonly state: BreakerState;
  readonly effects: readonly BreakerEffect[];
}

export const BREAKER_START: BreakerState = { at: 'closed', errors: 0 };

/** Computes the next state and its effects. Never throws. */
export function breakerStep(
  options: BreakerOptions,
  state: BreakerState,
  event: BreakerEvent,
): BreakerStep {
  if (state.at === 'closed') return stepClosed(options, state, event);
  if (event.type === 'start') return open(options.backoffMs, []);
  if (state.at === 'open' && event.type === 'timer') {
    return { state: { ...state, at: 'halfOpen' }, effects: [{ type: 'probe' }] };
  }
  if (state.at === 'halfOpen' && event.type === 'probed') {
    return event.ok ? close(options) : reopen(options, state.waitMs);
  }
  return { state, effects: [] };
}

function stepClosed(
  options: BreakerOptions,
  state: Extract<BreakerState, { readonly at: 'closed' }>,
  event: BreakerEvent,
): BreakerStep {
  const healthy = { type: 'timer', ms: options.intervalMs } as const;
  switch (event.type) {
    case 'start':
      return { state: BREAKER_START, effects: [healthy] };
    case 'ok':
      return { state: BREAKER_START, effects: [] };
    case 'timer':
      return { state, effects: [{ type: 'probe' }] };
    case 'failed':
      return fail(options, state.errors + 1, []);
    case 'probed':
      if (event.ok) return { state: BREAKER_START, effects: [healthy] };
      // An idle node makes no calls that would reveal a failing network, so probe again soon.
      return fail(options, state.errors + 1, [{ type: 'timer', ms: options.backoffMs }]);
  }
}

function fail(
  options: BreakerOptions,
  errors: number,
  effects: readonly BreakerEffect[],
): BreakerStep {
  if (errors < options.thresholdErrors) return { state: { at: 'closed', errors }, effects };
  return open(options.backoffMs, [{ type: 'opened' }]);
}

const open = (waitMs: number, effects: readonly BreakerEffect[]): BreakerStep => ({
  state: { at: 'open', waitMs },
  effects: [...effects, { type: 'timer', ms: waitMs }],
});

function reopen(options: BreakerOptions, waitedMs: number): BreakerStep {
  const cap = Math.max(options.backoffMs, options.maxBackoffMs);
  return open(Math.min(cap, waitedMs * 2), []);
}

const close = (options: BreakerOptions): BreakerStep => ({
  state: BREAKER_START,
  effects: [{ type: 'closed' }, { type: 'timer', ms: options.intervalMs }],
});
