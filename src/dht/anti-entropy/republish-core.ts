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
export interface RepublishPace {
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
 * @param chance a new random number from 0 to 1, so that nodes that started together do not work at
 *   the same time.
 */
export function republishStep(
  pace: RepublishPace,
  state: RepublishState,
  event: RepublishEvent,
  chance: number,
): RepublishStep {
  const soon = { type: 'timer', ms: pace.soonMs * (1 + chance) } as const;
  switch (state.at) {
    case 'waiting':
      if (event.type === 'start' || event.type === 'grown') return { state, effects: [soon] };
      if (event.type === 'timer') return slice('', false);
      break;
    case 'slicing':
      if (event.type === 'grown') return { state: { ...state, again: true }, effects: [] };
      if (event.type === 'sliced') return afterSlice(pace, state.again, event.next, chance);
      break;
    case 'pausing':
      if (event.type === 'grown') return { state: { ...state, again: true }, effects: [] };
      if (event.type === 'timer') return slice(state.from, state.again);
      break;
  }
  return { state, effects: [] };
}

const slice = (from: string, again: boolean): RepublishStep => ({
  state: { at: 'slicing', again },
  effects: [{ type: 'slice', from }],
});

function afterSlice(
  pace: RepublishPace,
  again: boolean,
  next: string | undefined,
  chance: number,
): RepublishStep {
  if (next !== undefined) {
    const state = { at: 'pausing', from: next, again } as const;
    return { state, effects: [{ type: 'timer', ms: pace.pauseMs }] };
  }
  const wait = again ? pace.soonMs * (1 + chance) : pace.intervalMs * (0.9 + chance / 5);
  return { state: { at: 'waiting' }, effects: [{ type: 'timer', ms: wait }] };
}
