/**
 * The working copy of one step of the key generation machine: a mutable copy of the state, and the
 * effects so far. machine.ts creates a draft for each input; the files of the phases change it with
 * the functions below.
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

/** One step while it runs. */
export interface Draft {
  readonly deps: KeygenDeps;
  readonly state: Mutable<KeygenState>;
  readonly effects: KeygenEffect[];
}

/** Copies the state for a step. Map entries are shared, because no step changes them. */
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

/** All peers with a seat, in seat order. */
export const seatsOf = ({ state }: Draft): readonly PeerId[] => state.dealing.seats;

/** Seats that deal, ascending. */
export const dealersOf = ({ state }: Draft): readonly number[] => state.dealing.dealers;

/** Whether this party gets a share. */
export const receives = ({ state }: Draft): boolean =>
  state.index > 0 && state.index <= state.dealing.receivers;

/** The peer on a seat. @throws INTERNAL for a seat outside 1..n. */
export function peerOf(draft: Draft, index: number): PeerId {
  const peer = seatsOf(draft)[index - 1];
  if (peer === undefined) throw new BzzzError('INTERNAL', `no party has index ${index}`);
  return peer;
}

/** The seat of a peer; 0 if it has none. */
export const indexOf = (draft: Draft, peer: PeerId): number => seatsOf(draft).indexOf(peer) + 1;

/** All other seats. */
export const othersOf = (draft: Draft): readonly number[] =>
  seatsOf(draft)
    .map((_, i) => i + 1)
    .filter((index) => index !== draft.state.index);

/**
 * All other seats, and the proposer: it may have no seat, but has to learn how the session ends.
 */
function everyoneElse(draft: Draft): readonly PeerId[] {
  const all = new Set([...seatsOf(draft), draft.state.sealed.proposal.proposer]);
  all.delete(draft.deps.self);
  return [...all];
}

/** The fields that every message of this session begins with. */
export const head = ({ state }: Draft): { readonly v: 1; readonly sid: SessionId } => ({
  v: 1,
  sid: state.sealed.sid,
});

/** Signs a message as this party. */
export const seal = <K extends SignedKind>(
  { deps }: Draft,
  kind: K,
  payload: Payloads[K],
): Uint8Array => sealMessage(deps.clusterId, deps.signer, kind, payload);

/** Opens an envelope as one kind. @throws BAD_MESSAGE. */
export const open = <K extends SignedKind>(
  draft: Draft,
  kind: K,
  envelope: Uint8Array,
): OpenedMessage<K> => openMessage(draft.deps.clusterId, draft.deps.open, kind, envelope);

/** Sends to the other parties. */
export function sendParties(draft: Draft, packet: Uint8Array): void {
  const to = othersOf(draft).map((index) => peerOf(draft, index));
  draft.effects.push({ type: 'send', to, envelope: packet });
}

/** Sends to the other parties and the proposer. */
export const sendAll = (draft: Draft, packet: Uint8Array): void =>
  void draft.effects.push({ type: 'send', to: everyoneElse(draft), envelope: packet });

/** Sends to one peer. */
export const sendTo = (draft: Draft, to: PeerId, packet: Uint8Array): void =>
  void draft.effects.push({ type: 'send', to: [to], envelope: packet });

/** Reports a session event. `data` must never contain a secret: it is logged and published. */
export const event = (
  draft: Draft,
  kind: string,
  data: Readonly<Record<string, unknown>> = {},
): void => void draft.effects.push({ type: 'event', kind, data });

/** Time limit in ms of round1, echo, round2 and attested: a quarter of the proposal's ttl each. */
export const phaseMs = ({ state }: Draft): number =>
  Math.max(1, Math.floor(state.sealed.proposal.ttlMs / 4));

/** Enters a phase, reports it and starts its deadline. */
export function enterPhase(
  draft: Draft,
  phase: 'round1' | 'echo' | 'round2' | 'attested' | 'watching',
  ms: number = phaseMs(draft),
): void {
  draft.state.phase = phase;
  event(draft, 'phase', { phase });
  draft.effects.push({ type: 'timer', name: 'phase', ms });
}

/** Peer ids of a set of indices, in index order. */
export const peersOf = (draft: Draft, indices: Iterable<number>): readonly PeerId[] =>
  [...indices].sort((a, b) => a - b).map((index) => peerOf(draft, index));

/** Describes the end of a session that did not complete, with the culprits known so far. */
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
 * Reports the end of the session. The reported end is final, with three exceptions: a certificate
 * turns it into `completed`, culprits can be added, and a pending share can be released.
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

/** Wipes the subshares that this party received: together they are nearly its whole share. */
export function dropSubshares({ state }: Draft): void {
  for (const { payload } of state.round2.values()) payload.subshare.fill(0);
  state.round2.clear();
}

/** Ends all waiting, and wipes the secrets of the session. */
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
