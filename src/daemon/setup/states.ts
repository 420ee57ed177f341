/**
 * What `bzzz daemon --wait` does until its host belongs to a cluster, as a state machine. An order
 * is an `init` or a `join` that came through a control socket. They are carried out one by one, so
 * that two of them never write one half of a node each. Pure; waiting-host.ts runs it.
 *
 * | state | input | next state | effect |
 * | --- | --- | --- | --- |
 * | waiting | order | setting up | carry it out |
 * | waiting | found | set up | run the node |
 * | waiting | stop | ended | end |
 * | setting up | order | setting up | it queues |
 * | setting up | done, and others queue | setting up | carry out the next |
 * | setting up | done, with a node | set up | run the node |
 * | setting up | done, without a node: it failed | waiting | |
 * | setting up | stop | stopping | refuse those that queue |
 * | stopping | order | stopping | refuse it |
 * | stopping | done | ended | end |
 * | set up | order | set up | carry it out: it finds the node, and changes no identity |
 * | ended | order | ended | refuse it |
 *
 * All other inputs change nothing. Whether there is a node is what the data directory says, never
 * the result of an order, which may fail after the identity was written.
 * @module
 */

/** Numbers the orders of one process. */
export type OrderId = number;

export type State =
  | { readonly is: 'waiting' | 'stopping' | 'set up' | 'ended' }
  | { readonly is: 'setting up'; readonly queue: readonly OrderId[] };

export type Input =
  | { readonly is: 'order'; readonly id: OrderId }
  /** An order ended, well or not. */
  | { readonly is: 'done'; readonly hasNode: boolean }
  /** A command that needs no daemon, such as `restore`, has written a node. */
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

/** One row of the table above. */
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
