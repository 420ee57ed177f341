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
  sealMessage,
} from './messages.ts';
import type { KeygenDeps, KeygenEffect, KeygenOutcome, KeygenState } from './types.ts';

type Mutable<T> = {
  -readonly [K in keyof T]: T[K] extends ReadonlyMap<infer A, infer B>
    ? Map<A, B>
    : T[K] extends ReadonlySet<infer A>
      ? Set<A>
      : T[K];
};

export interface Draft {
  readonly deps: KeygenDeps;
  readonly state: Mutable<KeygenState>;
  readonly effects: KeygenEffect[];
}

/** Copies the state for one step. Map values are shared, because steps never modify them. */
export const openDraft = (state: KeygenState, deps: KeygenDeps): Draft => ({
  deps,
  effects: [],
  state: {
    ...state,
    round1: new Map(state.round1),
    echoes: new Map(state.echoes),
    round2: new Map(state.round2),
    statements: new Map(state.statements),
    culprits: new Set(state.culprits),
    reportedSenders: new Set(state.reportedSenders),
  },
});

/** Returns all participants in index order. */
export const seatsOf = ({ state }: Draft): readonly PeerId[] => state.dealing.seats;

/** Returns the dealers' indices, ascending. */
export const dealersOf = ({ state }: Draft): readonly number[] => state.dealing.dealers;

/** True if this participant gets a share. */
export const receives = ({ state }: Draft): boolean =>
  state.index > 0 && state.index <= state.dealing.receivers;

/**
 * Returns the participant with an index.
 * @throws INTERNAL for an index outside 1..n.
 */
export function peerOf(draft: Draft, index: number): PeerId {
  const peer = seatsOf(draft)[index - 1];
  if (peer === undefined) throw new BzzzError('INTERNAL', `no party has index ${index}`);
  return peer;
}

/** Returns a peer's index, or 0 if it is not a participant. */
export const indexOf = (draft: Draft, peer: PeerId): number => seatsOf(draft).indexOf(peer) + 1;

/** Returns the indices of the other participants. */
export const othersOf = (draft: Draft): readonly number[] =>
  seatsOf(draft)
    .map((_, i) => i + 1)
    .filter((index) => index !== draft.state.index);

/**
 * Returns the other participants and the proposer, which needs the outcome even if it does not
 * participate.
 */
function everyoneElse(draft: Draft): readonly PeerId[] {
  const all = new Set([...seatsOf(draft), draft.state.sealed.proposal.proposer]);
  all.delete(draft.deps.self);
  return [...all];
}

/** Returns the fields common to all messages of this session. */
export const head = ({ state }: Draft): { readonly v: 1; readonly sid: SessionId } => ({
  v: 1,
  sid: state.sealed.sid,
});

/** Signs a message with this host's key. */
export const seal = <K extends SignedKind>(
  { deps }: Draft,
  kind: K,
  payload: Payloads[K],
): Uint8Array => sealMessage(deps.clusterId, deps.signer, kind, payload);

/**
 * Decodes and verifies a message of the given kind.
 * @throws BAD_MESSAGE.
 */
export const open = <K extends SignedKind>(
  draft: Draft,
  kind: K,
  envelope: Uint8Array,
): OpenedMessage<K> => openMessage(draft.deps.clusterId, draft.deps.open, kind, envelope);

/** Sends to the other participants. */
export function sendParties(draft: Draft, packet: Uint8Array): void {
  const to = othersOf(draft).map((index) => peerOf(draft, index));
  draft.effects.push({ type: 'send', to, envelope: packet });
}

/** Sends to the other participants and the proposer. */
export const sendAll = (draft: Draft, packet: Uint8Array): void =>
  void draft.effects.push({ type: 'send', to: everyoneElse(draft), envelope: packet });

export const sendTo = (draft: Draft, to: PeerId, packet: Uint8Array): void =>
  void draft.effects.push({ type: 'send', to: [to], envelope: packet });

/** Emits a session event. `data` is logged and published, so it must never contain a secret. */
export const event = (
  draft: Draft,
  kind: string,
  data: Readonly<Record<string, unknown>> = {},
): void => void draft.effects.push({ type: 'event', kind, data });

/**
 * Timeout of each of the phases round1, echo, round2 and attested: a quarter of the proposal's TTL.
 */
export const phaseMs = ({ state }: Draft): number =>
  Math.max(1, Math.floor(state.sealed.proposal.ttlMs / 4));

/** Enters a phase, emits an event and starts the phase's timer. */
export function enterPhase(
  draft: Draft,
  phase: 'round1' | 'echo' | 'round2' | 'attested' | 'watching',
  ms: number = phaseMs(draft),
): void {
  draft.state.phase = phase;
  event(draft, 'phase', { phase });
  draft.effects.push({ type: 'timer', name: 'phase', ms });
}

/** Maps indices to peer ids, in index order. */
export const peersOf = (draft: Draft, indices: Iterable<number>): readonly PeerId[] =>
  [...indices].sort((a, b) => a - b).map((index) => peerOf(draft, index));

/** Builds a failure outcome that includes the culprits known so far. */
export function failureOf(
  draft: Draft,
  state: Failure['state'],
  error: ErrorShape,
  silent: Iterable<number> = [],
): Failure {
  const { culprits } = draft.state;
  return {
    state,
    error,
    culprits: peersOf(draft, culprits),
    silent: peersOf(
      draft,
      [...silent].filter((index) => !culprits.has(index)),
    ),
  };
}

/**
 * Reports the session's outcome. An outcome is final, with three exceptions: a certificate changes
 * it to `completed`, culprits can be added, and `pending` can be cleared.
 */
export function reportEnd(draft: Draft, outcome: KeygenOutcome, pending: boolean): void {
  const { state } = draft;
  const before = state.ended;
  let now = outcome;
  if (before !== undefined) {
    if (before.state === 'completed') return;
    if (outcome.state !== 'completed') {
      now = { ...before, culprits: peersOf(draft, state.culprits) };
      const known = now.culprits.length === before.culprits.length;
      if (known && pending === state.pending) return;
    }
  }
  state.ended = now;
  state.pending = pending;
  draft.effects.push({ type: 'done', outcome: now, pending });
}

/** Wipes the received subshares, which add up to nearly the whole key share. */
export function dropSubshares({ state }: Draft): void {
  for (const { payload } of state.round2.values()) payload.subshare.fill(0);
  state.round2.clear();
}

/** Stops the session's timers and wipes its secrets. */
export function closeSession(draft: Draft): void {
  const { state } = draft;
  state.phase = 'over';
  if (state.secret !== undefined) state.dealing.wipe(state.secret);
  state.secret = undefined;
  state.share?.signingShare.fill(0);
  state.share = undefined;
  dropSubshares(draft);
  for (const name of ['phase', 'inquire']) draft.effects.push({ type: 'clearTimer', name });
}
