/**
 * Decides when to go over all records and complete their copies: after the start, when members were
 * added, and after each interval. Such a pass runs in slices with pauses between, so that a large
 * store does not block the node. Pure: republish.ts runs it.
 *
 * | state            | event                | next    | effect                                |
 * | ---------------- | -------------------- | ------- | ------------------------------------- |
 * | waiting          | start, grown         | waiting | timer `soonMs`                        |
 * | waiting          | timer                | slicing | first slice                           |
 * | slicing, pausing | grown                | same    | none; another pass follows soon       |
 * | slicing          | sliced, more is left | pausing | timer `pauseMs`                       |
 * | slicing          | sliced, the last one | waiting | timer `intervalMs`, or `soonMs` if    |
 * |                  |                      |         | `grown` came during the pass          |
 * | pausing          | timer                | slicing | next slice                            |
 *
 * Any other pair changes nothing.
 * @module
 */

export type RepublishState =
  | { readonly at: 'waiting' }
  | { readonly at: 'slicing'; readonly again: boolean }
  | { readonly at: 'pausing'; readonly from: string; readonly again: boolean };

export type RepublishEvent =
  | { readonly type: 'start' }
  | { readonly type: 'grown' }
  | { readonly type: 'timer' }
  /** A slice is finished. `next` is the position of the following one, if there is one. */
  | { readonly type: 'sliced'; readonly next: string | undefined };

type RepublishEffect =
  /** Replaces a running timer. */
  | { readonly type: 'timer'; readonly ms: number }
  /** `from` is the position of the slice; `''` at the beginning of a pass. */
  | { readonly type: 'slice'; readonly from: string };

/** Times in ms. */
export interface RepublishTiming {
  /** Time between passes, +-10 %. */
  readonly intervalMs: number;
  /** Shortest time from `start` or `grown` to the pass. The longest is twice as much. */
  readonly soonMs: number;
  /** Pause between slices. */
  readonly pauseMs: number;
}

export interface RepublishStep {
  readonly state: RepublishState;
  readonly effects: readonly RepublishEffect[];
}

export const REPUBLISH_START: RepublishState = { at: 'waiting' };

/**
 * Computes the next state and its effects.
 * @param jitter a new random number from 0 to 1, so that nodes that started together do not work at
 *   the same time.
 */
export function republishStep(
  timing: RepublishTiming,
  state: RepublishState,
  event: RepublishEvent,
  jitter: number,
): RepublishStep {
  const soon = { type: 'timer', ms: timing.soonMs * (1 + jitter) } as const;
  switch (state.at) {
    case 'waiting':
      if (event.type === 'start' || event.type === 'grown') return { state, effects: [soon] };
      if (event.type === 'timer') return batch('', false);
      break;
    case 'slicing':
      if (event.type === 'grown') return { state: { ...state, again: true }, effects: [] };
      if (event.type === 'sliced') return afterSlice(timing, state.again, event.next, jitter);
      break;
    case 'pausing':
      if (event.type === 'grown') return { state: { ...state, again: true }, effects: [] };
      if (event.type === 'timer') return batch(state.from, state.again);
      break;
  }
  return { state, effects: [] };
}

const batch = (from: string, again: boolean): RepublishStep => ({
  state: { at: 'slicing', again },
  effects: [{ type: 'slice', from }],
});

function afterSlice(
  timing: RepublishTiming,
  again: boolean,
  next: string | undefined,
  jitter: number,
): RepublishStep {
  if (next !== undefined) {
    const state = { at: 'pausing', from: next, again } as const;
    return { state, effects: [{ type: 'timer', ms: timing.pauseMs }] };
  }
  const wait = again ? timing.soonMs * (1 + jitter) : timing.intervalMs * (0.9 + jitter / 5);
  return { state: { at: 'waiting' }, effects: [{ type: 'timer', ms: wait }] };
}
