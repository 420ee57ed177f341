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
 * | set up | request | set up | execute it; the existing identity key is kept |
 * | ended | request | ended | refuse it |
 *
 * All other inputs are ignored. A node exists once the data directory has an identity key and the
 * cluster's genesis record. The caller checks the directory instead of the request's result,
 * because a request can fail after it has written these files.
 * @module
 */

/** Identifies a setup request within this process. */
export type RequestId = number;

export type State =
  | { readonly type: 'waiting' | 'stopping' | 'set up' | 'ended' }
  | { readonly type: 'setting up'; readonly queue: readonly RequestId[] };

export type Input =
  | { readonly type: 'request'; readonly id: RequestId }
  /** A request finished, successfully or not. */
  | { readonly type: 'done'; readonly hasNode: boolean }
  /** A command that runs without the daemon, such as `bzzz restore`, has written a node. */
  | { readonly type: 'found' }
  | { readonly type: 'stop' };

export type Effect =
  | { readonly type: 'execute'; readonly id: RequestId }
  | { readonly type: 'refuse'; readonly id: RequestId }
  | { readonly type: 'run the node' }
  | { readonly type: 'end' };

export interface Step {
  readonly state: State;
  readonly effects: readonly Effect[];
}

export const INITIAL_STATE: State = { type: 'waiting' };

/** Applies one input, as in the table above. */
export function step(state: State, input: Input): Step {
  if (input.type === 'request') return onRequest(state, input.id);
  if (state.type === 'waiting') {
    if (input.type === 'found') return to('set up', { type: 'run the node' });
    if (input.type === 'stop') return to('ended', { type: 'end' });
  }
  if (state.type === 'setting up') {
    if (input.type === 'stop') {
      return to('stopping', ...state.queue.map((id) => ({ type: 'refuse', id }) as const));
    }
    if (input.type === 'done') return onDone(state.queue, input.hasNode);
  }
  if (state.type === 'stopping' && input.type === 'done') return to('ended', { type: 'end' });
  return { state, effects: [] };
}

const to = (type: Exclude<State['type'], 'setting up'>, ...effects: Effect[]): Step => ({
  state: { type },
  effects,
});

function onRequest(state: State, id: RequestId): Step {
  switch (state.type) {
    case 'waiting':
      return { state: { type: 'setting up', queue: [] }, effects: [{ type: 'execute', id }] };
    case 'setting up':
      return { state: { type: 'setting up', queue: [...state.queue, id] }, effects: [] };
    case 'set up':
      return { state, effects: [{ type: 'execute', id }] };
    default:
      return { state, effects: [{ type: 'refuse', id }] };
  }
}

function onDone([next, ...queue]: readonly RequestId[], hasNode: boolean): Step {
  if (next !== undefined) {
    return { state: { type: 'setting up', queue }, effects: [{ type: 'execute', id: next }] };
  }
  return hasNode ? to('set up', { type: 'run the node' }) : to('waiting');
}
