/**
 * The step context of the DKG state machine, and helpers that all its handlers use. Each input gets
 * a new context, which holds a mutable copy of the state and the effects produced so far.
 * @module
 */
import type { PeerId, SessionId } from '../../../../base/brands.ts';
import { BzzzError, type ErrorShape } from '../../../../base/errors.ts';
import type { Failure } from '../../../types.ts';
import {
  type OpenedMessage,
  openMessage,
  type Payloads,
  type SignedKind,
  signMessage,
} from './messages.ts';
import type { KeygenDeps, KeygenEffect, KeygenOutcome, KeygenState } from './types.ts';

type Mutable<T> = {
  -readonly [K in keyof T]: T[K] extends ReadonlyMap<infer A, infer B>
    ? Map<A, B>
    : T[K] extends ReadonlySet<infer A>
      ? Set<A>
      : T[K];
};

export interface StepContext {
  readonly deps: KeygenDeps;
  readonly state: Mutable<KeygenState>;
  readonly effects: KeygenEffect[];
}

/** Copies the state for one step. Map values are shared, because steps never modify them. */
export const beginStep = (state: KeygenState, deps: KeygenDeps): StepContext => ({
  deps,
  effects: [],
  state: {
    ...state,
    commits: new Map(state.commits),
    round1: new Map(state.round1),
    echoes: new Map(state.echoes),
    round2: new Map(state.round2),
    statements: new Map(state.statements),
    culprits: new Set(state.culprits),
    responded: new Set(state.responded),
    removed: new Set(state.removed),
    reportedSenders: new Set(state.reportedSenders),
  },
});

/** Returns all participants in index order. */
export const participantsOf = ({ state }: StepContext): readonly PeerId[] =>
  state.dealing.participants;

/** Returns the dealers' indices, ascending. */
export const dealersOf = ({ state }: StepContext): readonly number[] => state.dealing.dealers;

/** True if this participant gets a share. */
export const receivesShare = ({ state }: StepContext): boolean =>
  state.index > 0 && state.index <= state.dealing.receivers;

/**
 * Returns the participant with an index.
 * @throws INTERNAL for an index outside 1..n.
 */
export function peerOf(context: StepContext, index: number): PeerId {
  const peer = participantsOf(context)[index - 1];
  if (peer === undefined) throw new BzzzError('INTERNAL', `no participant has index ${index}`);
  return peer;
}

/** Returns a peer's index, or 0 if it is not a participant. */
export const indexOf = (context: StepContext, peer: PeerId): number =>
  participantsOf(context).indexOf(peer) + 1;

/** Returns the indices of the other participants. */
export const othersOf = (context: StepContext): readonly number[] =>
  participantsOf(context)
    .map((_, i) => i + 1)
    .filter((index) => index !== context.state.index);

/**
 * Returns the other participants and the host that proposed the session. The proposer needs the
 * outcome even if it does not participate.
 */
function everyoneElse(context: StepContext): readonly PeerId[] {
  const all = new Set([...participantsOf(context), context.state.signed.proposal.proposer]);
  all.delete(context.deps.self);
  return [...all];
}

/** Returns the fields common to all messages of this session. */
export const header = ({ state }: StepContext): { readonly v: 1; readonly sid: SessionId } => ({
  v: 1,
  sid: state.signed.sid,
});

/** Signs a message with this host's key. */
export const sign = <K extends SignedKind>(
  { deps }: StepContext,
  kind: K,
  payload: Payloads[K],
): Uint8Array => signMessage(deps.clusterId, deps.signer, kind, payload);

/**
 * Decodes and verifies a message of the given kind.
 * @throws BAD_MESSAGE.
 */
export const open = <K extends SignedKind>(
  context: StepContext,
  kind: K,
  envelope: Uint8Array,
): OpenedMessage<K> => openMessage(context.deps.clusterId, context.deps.open, kind, envelope);

/** Sends to the other participants. */
export function sendParties(context: StepContext, packet: Uint8Array): void {
  const to = othersOf(context).map((index) => peerOf(context, index));
  context.effects.push({ type: 'send', to, envelope: packet });
}

/** Sends to the other participants and the proposer. */
export const sendAll = (context: StepContext, packet: Uint8Array): void =>
  void context.effects.push({ type: 'send', to: everyoneElse(context), envelope: packet });

export const sendTo = (context: StepContext, to: PeerId, packet: Uint8Array): void =>
  void context.effects.push({ type: 'send', to: [to], envelope: packet });

/** Emits a session event. `data` is logged and published, so it must never contain a secret. */
export const emit = (
  context: StepContext,
  kind: string,
  data: Readonly<Record<string, unknown>> = {},
): void => void context.effects.push({ type: 'event', kind, data });

/**
 * Timeout of each of the phases round1, echo, round2 and attested: a quarter of the proposal's TTL.
 * A commitment round counts as part of round1.
 */
export const phaseMs = ({ state }: StepContext): number =>
  Math.max(1, Math.floor(state.signed.proposal.ttlMs / 4));

/** Enters a phase, emits an event and starts the phase's timer. */
export function enterPhase(
  context: StepContext,
  phase: 'commit' | 'round1' | 'echo' | 'round2' | 'attested' | 'watching',
  ms: number = phaseMs(context),
): void {
  context.state.phase = phase;
  emit(context, 'phase', { phase });
  context.effects.push({ type: 'timer', name: 'phase', ms });
}

/** Maps indices to peer ids, in index order. */
export const peersOf = (context: StepContext, indices: Iterable<number>): readonly PeerId[] =>
  [...indices].sort((a, b) => a - b).map((index) => peerOf(context, index));

/** Builds a failure outcome that includes the culprits known so far. */
export function failureOf(
  context: StepContext,
  state: Failure['state'],
  error: ErrorShape,
  silent: Iterable<number> = [],
): Failure {
  const { culprits } = context.state;
  return {
    state,
    error,
    culprits: peersOf(context, culprits),
    silent: peersOf(
      context,
      [...silent].filter((index) => !culprits.has(index)),
    ),
  };
}

/**
 * Reports the session's outcome. The first outcome is final, with three exceptions:
 * - The key's certificate (the signatures of all participants) changes the outcome to `completed`.
 * - Culprits can be added.
 * - `pending` (this host still waits for the certificate) can be cleared.
 */
export function reportEnd(context: StepContext, outcome: KeygenOutcome, pending: boolean): void {
  const { state } = context;
  const before = state.ended;
  let now = outcome;
  if (before !== undefined) {
    if (before.state === 'completed') return;
    if (outcome.state !== 'completed') {
      now = { ...before, culprits: peersOf(context, state.culprits) };
      const known = now.culprits.length === before.culprits.length;
      if (known && pending === state.pending) return;
    }
  }
  state.ended = now;
  state.pending = pending;
  context.effects.push({ type: 'done', outcome: now, pending });
}

/** Wipes the received subshares, because this participant's key share is computed from them. */
export function dropSubshares({ state }: StepContext): void {
  wipeSubshares(state);
  state.round2.clear();
}

function wipeSubshares({ round2 }: KeygenState): void {
  for (const { subshare, envelope } of round2.values()) {
    subshare.wipe();
    envelope.wipe();
  }
}

/** Wipes every secret in a state. The shell calls this if it stops a machine that has not ended. */
export function wipeKeygen(state: KeygenState): void {
  if (state.secret !== undefined) state.dealing.wipe(state.secret);
  state.share?.signingShare.wipe();
  wipeSubshares(state);
}

/** Stops the session's timers and wipes its secrets. */
export function closeSession(context: StepContext): void {
  const { state } = context;
  state.phase = 'over';
  wipeKeygen(state);
  state.secret = undefined;
  state.share = undefined;
  state.round2.clear();
  for (const name of ['phase', 'inquire']) context.effects.push({ type: 'clearTimer', name });
}
