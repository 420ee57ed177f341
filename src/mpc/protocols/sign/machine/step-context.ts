/**
 * The step context of the signing state machine, and helpers that all its handlers use. Handlers
 * mutate a copy of the state and collect effects. If a handler throws, the copy is discarded and
 * the state is unchanged.
 * @module
 */

import type { PeerId } from '../../../../base/brands.ts';
import { assert, isBadMessage } from '../../../../base/errors.ts';
import type { FrostSuite, SigningKey } from '../../../../threshold/types.ts';
import type { SigningRequest } from '../../../policy/request.ts';
import { type MessageBody, signMessage } from './messages.ts';
import type { Slot } from './session-nonces.ts';
import type {
  Coordination,
  Member,
  Session,
  SigningDeps,
  SigningEffect,
  SigningEvent,
  SigningState,
  SigningStep,
} from './types.ts';

type Mutable<T> =
  T extends ReadonlyMap<infer K, infer V>
    ? Map<K, V>
    : T extends ReadonlySet<infer V>
      ? Set<V>
      : T extends readonly (infer V)[]
        ? V[]
        : T;

/**
 * A shallow copy of the state. Handlers may change its collections, but not the values in them.
 */
type MutableState = { -readonly [K in keyof SigningState]: Mutable<SigningState[K]> };

export interface StepContext {
  readonly state: MutableState;
  readonly deps: SigningDeps;
  readonly effects: SigningEffect[];
}

export function beginStep(state: SigningState, deps: SigningDeps): StepContext {
  const copy: MutableState = {
    ...state,
    attempts: new Map(state.attempts),
    earlyShares: new Map(state.earlyShares),
    items: [...state.items],
    culprits: new Map(state.culprits),
    silent: new Set(state.silent),
    misses: new Map(state.misses),
    skipped: new Set(state.skipped),
    lostNonces: new Set(state.lostNonces),
    leasesGranted: new Set(state.leasesGranted),
    progress: new Map(state.progress),
    readyRequests: new Map(state.readyRequests),
    deferredRequests: new Map(state.deferredRequests),
    timers: new Set(state.timers),
    awaitingHash: new Map(state.awaitingHash),
    hashesByPeer: new Map(state.hashesByPeer),
  };
  return { state: copy, deps, effects: [] };
}

export const endStep = ({ state, effects }: StepContext): SigningStep => ({ state, effects });

/** Runs one of a step's independent parts. If it throws BAD_MESSAGE, the others still take effect. */
export function ignoreIfInvalid(context: StepContext, from: PeerId, part: () => void): void {
  try {
    part();
  } catch (error) {
    if (!isBadMessage(error)) throw error;
    context.effects.push({ type: 'ignored', from, reason: error.message });
  }
}

/** Signs a message and sends it to every peer in `to` except this one. Returns the envelope. */
export function send(context: StepContext, to: Iterable<PeerId>, body: MessageBody): Uint8Array {
  const envelope = signMessage(context.state.session.sid, body, context.deps);
  sendSigned(context, to, envelope);
  return envelope;
}

/** Sends an envelope that is already signed. */
export function sendSigned(
  { deps, effects }: StepContext,
  to: Iterable<PeerId>,
  envelope: Uint8Array,
): void {
  const others = [...new Set(to)].filter((peer) => peer !== deps.self);
  if (others.length > 0) effects.push({ type: 'send', to: others, envelope });
}

/** Starts a timer, or restarts it if it is running. */
export function setTimer({ state, effects }: StepContext, name: string, ms: number): void {
  state.timers.add(name);
  effects.push({ type: 'timer', name, ms });
}

/** Stops a timer if it is running. */
export function clearTimer({ state, effects }: StepContext, name: string): void {
  if (state.timers.delete(name)) effects.push({ type: 'clearTimer', name });
}

/** Emits a session event. `data` must be free of secrets and small enough for a log line. */
export function emit(
  { effects }: StepContext,
  kind: SigningEvent,
  data: Readonly<Record<string, unknown>> = {},
): void {
  effects.push({ type: 'event', kind, data });
}

/** Returns the suite in a handler that runs only in FROST sessions. */
export function frostSuite({ suite }: SigningDeps): FrostSuite {
  assert(suite.use === 'frost', 'a FROST step must have a FROST suite');
  return suite;
}

/** Returns the public data of the key at a request's path, under which FROST runs. */
export const frostKey = ({ key, derived }: SigningRequest, deps: SigningDeps): SigningKey =>
  frostSuite(deps).derivePublic(key, derived);

/** True if this party has its key share and may sign active items. */
export const canSign = ({ state, deps }: StepContext): boolean =>
  state.session.start.share !== undefined &&
  state.phase === 'running' &&
  !state.culprits.has(deps.self);

/** Returns the signers of an attempt in index order. */
export const signersOf = ({
  members,
}: {
  readonly members: readonly Member[];
}): readonly PeerId[] => members.map(({ author }) => author);

/** True if a holder has sent its commitment, or has enough OT setups for an ECDSA attempt. */
export const hasResponded = (
  { start }: Session,
  { commitments, ready }: Coordination,
  holder: PeerId,
): boolean =>
  commitments.has(holder) || (ready.get(holder)?.length ?? 0) >= start.key.threshold - 1;

/** Formats the counters that identify a coordinator's attempt, for error messages and set keys. */
export const slotName = ({ boot, counter }: Slot): string => `${boot}/${counter}`;
