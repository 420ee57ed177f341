/**
 * The pure state machine that `bzzz daemon --wait` runs until its host belongs to a cluster. A
 * setup request is an `init` or `join` call on the control API. Requests run one at a time, so that
 * two of them cannot interleave their writes to the data directory.
 *
 * | State | Input | Next state | Effect |
 * | --- | --- | --- | --- |
 * | waiting | request | setting up | execute it |
 * | waiting | found | set up | run the node |
 * | waiting | stop | ended | end |
 * | setting up | request | setting up | queue it |
 * | setting up | done, with requests queued | setting up | execute the next |
 * | setting up | done, and a node exists | set up | run the node |
 * | setting up | done, and no node exists | waiting | |
 * | setting up | stop | stopping | refuse the queued requests |
 * | stopping | request | stopping | refuse it |
 * | stopping | done | ended | end |
 * | set up | request | set up | execute it; it finds the node and keeps its identity |
 * | ended | request | ended | refuse it |
 *
 * All other inputs are ignored. Whether a node exists is read from the data directory, not from the
 * request's result, because a request can fail after it has written the identity.
 * @module
 */

/** Identifies a setup request within this process. */
export type OrderId = number;

export type State =
  | { readonly is: 'waiting' | 'stopping' | 'set up' | 'ended' }
  | { readonly is: 'setting up'; readonly queue: readonly OrderId[] };

export type Input =
  | { readonly is: 'order'; readonly id: OrderId }
  /** A request finished, successfully or not. */
  | { readonly is: 'done'; readonly hasNode: boolean }
  /** An offline command, such as `restore`, has written a node to the data directory. */
  | { readonly is: 'found' }
  | { readonly is: 'stop' };

export type Effect =
  | { readonly do: 'carry out'; readonly id: OrderId }
  | { readonly do: 'refuse'; readonly id: OrderId }
  | { readonly do: 'run the node' }
  | { readonly do: 'end' };

export interface Step {
  readonly state: State;
  readonly effects: readonly Effect[];
}

export const BEGIN: State = { is: 'waiting' };

/** Applies one input, as in the table above. */
export function step(state: State, input: Input): Step {
  if (input.is === 'order') return ordered(state, input.id);
  if (state.is === 'waiting') {
    if (input.is === 'found') return to('set up', { do: 'run the node' });
    if (input.is === 'stop') return to('ended', { do: 'end' });
  }
  if (state.is === 'setting up') {
    if (input.is === 'stop') {
      return to('stopping', ...state.queue.map((id) => ({ do: 'refuse', id }) as const));
    }
    if (input.is === 'done') return ended(state.queue, input.hasNode);
  }
  if (state.is === 'stopping' && input.is === 'done') return to('ended', { do: 'end' });
  return { state, effects: [] };
}

const to = (is: Exclude<State['is'], 'setting up'>, ...effects: Effect[]): Step => ({
  state: { is },
  effects,
});

function ordered(state: State, id: OrderId): Step {
  switch (state.is) {
    case 'waiting':
      return { state: { is: 'setting up', queue: [] }, effects: [{ do: 'carry out', id }] };
    case 'setting up':
      return { state: { is: 'setting up', queue: [...state.queue, id] }, effects: [] };
    case 'set up':
      return { state, effects: [{ do: 'carry out', id }] };
    default:
      return { state, effects: [{ do: 'refuse', id }] };
  }
}

function ended([next, ...queue]: readonly OrderId[], hasNode: boolean): Step {
  if (next !== undefined) {
    return { state: { is: 'setting up', queue }, effects: [{ do: 'carry out', id: next }] };
  }
  return hasNode ? to('set up', { do: 'run the node' }) : to('waiting');
}
