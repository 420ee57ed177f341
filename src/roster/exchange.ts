/**
 * The roster exchange: anti-entropy for the roster, the cluster's membership log, whose entries are
 * numbered by epoch. Two hosts compare their heads (newest entries), and the host that is behind
 * fetches the missing entries. Both hosts run this pure state machine, which run-exchange.ts
 * connects to a stream. Each side catches up before it decides whether the other is a member. Even
 * non-members may start an exchange, since a host that was offline for long does not know the newer
 * members.
 *
 * | state     | input                          | next state | effects                            |
 * | --------- | ------------------------------ | ---------- | ---------------------------------- |
 * | greeting  | hello with a known head        | finishing  | send done                          |
 * | greeting  | hello with an unknown head     | fetching   | send want                          |
 * | fetching  | the requested entries          | extending  | extend the chain                   |
 * | extending | extended, still behind         | fetching   | send want                          |
 * | extending | extended, caught up            | finishing  | send done                          |
 * | extending | the entries were rejected      | ended      | send refuse, fail                  |
 * | any       | want, between hello and done   | unchanged  | send entries                       |
 * | any       | done                           | unchanged  | end, once both sides are done      |
 * | any       | refuse                         | ended      | fail, after checking any evidence  |
 * | any       | anything else                  | ended      | send refuse, fail with BAD_MESSAGE |
 *
 * If the two rosters have forked, a `refuse` carries the conflicting entry as evidence. Each side
 * has at most one `want` outstanding, each response is one frame, and the number of frames is
 * bounded. Neither side can therefore exhaust the other's memory or time.
 * @module
 */

import type { Epoch, PeerId } from '../base/brands.ts';
import { BzzzError, type ErrorShape, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Step } from '../base/machine-runner.ts';
import { type Chain, entriesFrom, hasEntry, removalOf } from './chain.ts';
import {
  decodeMessage,
  type ExchangeMessage,
  encodeMessage,
  type Hello,
  helloOf,
} from './exchange-wire.ts';
import type { MemberStatus } from './types.ts';
import { errorForWire } from './wire-error.ts';

export interface ExchangeState {
  readonly phase: 'greeting' | 'fetching' | 'extending' | 'finishing' | 'proving' | 'ended';
  /** The head that the peer announced, or undefined before its hello. */
  readonly peerHead: { readonly epoch: Epoch; readonly head: Uint8Array } | undefined;
  /** The first epoch of the outstanding or next `want`. */
  readonly next: number;
  /** The number of `entries` frames requested from the peer, and sent to it. */
  readonly requested: number;
  readonly served: number;
  /**
   * The content of the peer's `done`. `standing` is this node's membership status in the peer's
   * roster, and `removal` is the entry that removed this node, if any.
   */
  readonly decision: { readonly standing: MemberStatus; readonly removal?: Uint8Array } | undefined;
  /**
   * The peer's reason for ending the exchange. It is kept while this node verifies the peer's
   * evidence of a fork.
   */
  readonly refusal: ErrorShape | undefined;
}

export type ExchangeInput =
  | { readonly type: 'start' }
  | { readonly type: 'frame'; readonly bytes: Uint8Array }
  /** The entries of the `extend` effect are on disk. */
  | { readonly type: 'extended' }
  | { readonly type: 'refused'; readonly error: BzzzError };

export type ExchangeEffect =
  | { readonly type: 'send'; readonly frame: Uint8Array }
  /** `from` is the expected epoch of the first entry. */
  | { readonly type: 'extend'; readonly entries: readonly Uint8Array[]; readonly from?: number }
  | { readonly type: 'end' }
  | { readonly type: 'fail'; readonly error: BzzzError };

export interface ExchangeContext {
  readonly chain: Chain;
  /** The remote peer, as authenticated by Noise. */
  readonly remote: PeerId;
}

export type ExchangeStep = Step<ExchangeState, ExchangeEffect>;

export const INITIAL_EXCHANGE_STATE: ExchangeState = {
  phase: 'greeting',
  peerHead: undefined,
  next: 1,
  requested: 0,
  served: 0,
  decision: undefined,
  refusal: undefined,
};

/** Applies one input according to the table above. No input from the peer can make it throw. */
export function stepExchange(
  state: ExchangeState,
  input: ExchangeInput,
  context: ExchangeContext,
): ExchangeStep {
  if (state.phase === 'ended') return { state, effects: [] };
  try {
    if (input.type === 'start') return { state, effects: [send(helloOf(context.chain))] };
    if (input.type === 'frame') return onMessage(state, decodeMessage(input.bytes), context);
    if (input.type === 'extended') return onExtended(state, context);
    return onRefused(state, input.error, context);
  } catch (thrown) {
    return refuseAndFail(state, toBzzzError(thrown), context);
  }
}

function onMessage(
  state: ExchangeState,
  message: ExchangeMessage,
  context: ExchangeContext,
): ExchangeStep {
  switch (message.type) {
    case 'hello':
      return onHello(state, message, context);
    case 'want':
      return onWant(state, message.from, context);
    case 'entries':
      return onEntries(state, message.entries);
    case 'done': {
      if (state.peerHead === undefined || state.decision !== undefined)
        throw unexpected('"done" message');
      const { standing: status, removal } = message;
      const decision = removal === undefined ? { standing: status } : { standing: status, removal };
      return endIfBothDone({ ...state, decision }, []);
    }
    case 'refuse':
      return onRefuse(state, BzzzError.fromShape(message.error).toShape(), message.evidence);
  }
}

function onHello(state: ExchangeState, hello: Hello, context: ExchangeContext): ExchangeStep {
  const { chain } = context;
  if (state.peerHead !== undefined) throw unexpected('second "hello" message');
  if (hello.clusterId !== chain.view.clusterId) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${context.remote} belongs to a different cluster (${hello.clusterId})`,
      {
        hint: 'if that host should be in this cluster, run `bzzz join INVITATION` on it',
      },
    );
  }
  const { epoch, head } = hello;
  // The samples are hashes of some of the peer's earlier entries. They only decide where fetching
  // starts. False samples are harmless, since entries are verified.
  const shared = hello.samples
    .filter((sample) => hasEntry(chain, sample.epoch, sample.hash))
    .map((sample) => sample.epoch);
  const next = Math.min(Math.max(0, ...shared), chain.view.epoch) + 1;
  return fetchOrFinish({ ...state, peerHead: { epoch, head }, next }, context);
}

function onWant(state: ExchangeState, from: number, context: ExchangeContext): ExchangeStep {
  const served = state.served + 1;
  const early = state.peerHead === undefined;
  if (early || state.decision !== undefined || served > LIMITS.rosterRounds)
    throw unexpected('"want" message');
  const entries = entriesFrom(context.chain, from);
  const frame = encodeMessage({ type: 'entries', entries });
  return { state: { ...state, served }, effects: [send(frame)] };
}

function onEntries(state: ExchangeState, entries: readonly Uint8Array[]): ExchangeStep {
  if (state.phase !== 'fetching') throw unexpected('"entries" message');
  if (entries.length === 0) {
    throw new BzzzError(
      'BAD_MESSAGE',
      'the other host announced roster entries but did not send them',
    );
  }
  const from = state.next;
  const next = from + entries.length;
  const effects = [{ type: 'extend', entries, from }] as const;
  return { state: { ...state, phase: 'extending', next }, effects };
}

function onExtended(state: ExchangeState, context: ExchangeContext): ExchangeStep {
  if (state.phase === 'proving' && state.refusal !== undefined) {
    return failed(state, refusedBy(state.refusal)); // the evidence does not contradict our roster
  }
  if (state.phase !== 'extending') throw unexpected('extension');
  return fetchOrFinish(state, context);
}

function onRefused(state: ExchangeState, error: BzzzError, context: ExchangeContext): ExchangeStep {
  if (state.phase !== 'proving' || state.refusal === undefined) {
    return refuseAndFail(state, error, context);
  }
  return failed(state, error.code === 'ROSTER_FORK' ? error : refusedBy(state.refusal));
}

/**
 * Handles the peer's refusal. A claimed fork counts only if it comes with an entry that proves it.
 */
function onRefuse(
  state: ExchangeState,
  refusal: ErrorShape,
  evidence: Uint8Array | undefined,
): ExchangeStep {
  if (evidence === undefined || state.phase === 'extending') {
    return failed(state, refusedBy(refusal));
  }
  return {
    state: { ...state, phase: 'proving', refusal },
    effects: [{ type: 'extend', entries: [evidence] }],
  };
}

function fetchOrFinish(state: ExchangeState, context: ExchangeContext): ExchangeStep {
  const { chain, remote } = context;
  const { peerHead, next } = state;
  if (peerHead === undefined) throw unexpected('message before "hello"');
  if (hasEntry(chain, peerHead.epoch, peerHead.head)) {
    const status = chain.view.statusOf(remote);
    const removal = removalOf(chain, remote)?.bytes;
    const done = { type: 'done', standing: status } as const;
    const frame = encodeMessage(removal === undefined ? done : { ...done, removal });
    return endIfBothDone({ ...state, phase: 'finishing' }, [send(frame)]);
  }
  if (next > peerHead.epoch) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `the roster sent by ${remote} does not match the roster that it announced`,
    );
  }
  const requested = state.requested + 1;
  if (requested > LIMITS.rosterRounds) throw unexpected('number of entries');
  const want = encodeMessage({ type: 'want', from: next });
  return { state: { ...state, phase: 'fetching', requested }, effects: [send(want)] };
}

/** Ends the exchange after both sides have sent `done`. */
function endIfBothDone(state: ExchangeState, effects: readonly ExchangeEffect[]): ExchangeStep {
  if (state.phase !== 'finishing' || state.decision === undefined) return { state, effects };
  return { state: { ...state, phase: 'ended' }, effects: [...effects, { type: 'end' }] };
}

/**
 * Fails and tells the peer why. For a fork, includes the local entry that conflicts with the
 * peer's.
 */
function refuseAndFail(
  state: ExchangeState,
  error: BzzzError,
  context: ExchangeContext,
): ExchangeStep {
  const epoch = error.code === 'ROSTER_FORK' ? Number(error.details.epoch) : 0;
  const evidence = context.chain.links[epoch - 1]?.entry.bytes;
  const refuse = encodeMessage({
    type: 'refuse',
    error: errorForWire(error.toShape()),
    ...(evidence === undefined ? {} : { evidence }),
  });
  const { state: ended, effects } = failed(state, error);
  return { state: ended, effects: [send(refuse), ...effects] };
}

const failed = (state: ExchangeState, error: BzzzError): ExchangeStep => ({
  state: { ...state, phase: 'ended' },
  effects: [{ type: 'fail', error }],
});

const send = (frame: Uint8Array): ExchangeEffect => ({ type: 'send', frame });

const unexpected = (what: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `roster exchange failed: unexpected ${what}`);

const refusedBy = (refusal: ErrorShape): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'the other host aborted the roster exchange', {
    why: `${refusal.code}: ${refusal.message}`,
    details: { refusal: refusal.code },
  });
