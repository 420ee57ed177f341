/**
 * The step context of the signing state machine, and helpers that all its handlers use. Handlers
 * mutate a copy of the state and collect effects. If a handler throws, the copy is discarded and
 * the state is unchanged.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { type Draftable, sealMessage } from './messages.ts';
import type {
  Attempt,
  SigningDeps,
  SigningEffect,
  SigningEvent,
  SigningState,
  SigningStep,
} from './types.ts';
import type { Slot } from './vault.ts';

type Mutable<T> =
  T extends ReadonlyMap<infer K, infer V> ? Map<K, V> : T extends ReadonlySet<infer V> ? Set<V> : T;

/**
 * A shallow copy of the state. Handlers may change its maps and sets, but not the values in them.
 */
type Draft = { -readonly [K in keyof SigningState]: Mutable<SigningState[K]> };

export interface Context {
  readonly state: Draft;
  readonly deps: SigningDeps;
  readonly effects: SigningEffect[];
}

export function beginStep(state: SigningState, deps: SigningDeps): Context {
  const draft: Draft = {
    ...state,
    attempts: new Map(state.attempts),
    early: new Map(state.early),
    refused: new Map(state.refused),
    culprits: new Map(state.culprits),
    silent: new Set(state.silent),
    aside: new Set(state.aside),
    pledged: new Set(state.pledged),
    progress: new Map(state.progress),
    timers: new Set(state.timers),
    unhashed: new Map(state.unhashed),
    hashesFor: new Map(state.hashesFor),
  };
  return { state: draft, deps, effects: [] };
}

export const endStep = ({ state, effects }: Context): SigningStep => ({ state, effects });

/** Signs a message and sends it to every peer in `to` except this one. Returns the envelope. */
export function send(context: Context, to: Iterable<PeerId>, body: Draftable): Uint8Array {
  const envelope = sealMessage(context.state.session.sid, body, context.deps);
  sendSealed(context, to, envelope);
  return envelope;
}

/** Sends an envelope that is already signed. */
export function sendSealed(
  { deps, effects }: Context,
  to: Iterable<PeerId>,
  envelope: Uint8Array,
): void {
  const others = [...new Set(to)].filter((peer) => peer !== deps.self);
  if (others.length > 0) effects.push({ type: 'send', to: others, envelope });
}

/** Starts a timer, or restarts it if it is running. */
export function setTimer({ state, effects }: Context, name: string, ms: number): void {
  state.timers.add(name);
  effects.push({ type: 'timer', name, ms });
}

/** Stops a timer if it is running. */
export function clearTimer({ state, effects }: Context, name: string): void {
  if (state.timers.delete(name)) effects.push({ type: 'clearTimer', name });
}

/** Emits a session event. `data` must be free of secrets and small enough for a log line. */
export function event(
  { effects }: Context,
  kind: SigningEvent,
  data: Readonly<Record<string, unknown>> = {},
): void {
  effects.push({ type: 'event', kind, data });
}

/** True if this party has its key share and may sign now. */
export const canSign = ({ state, deps }: Context): boolean =>
  state.session.start.share !== undefined &&
  state.phase === 'running' &&
  state.supersededBy === undefined &&
  !state.culprits.has(deps.self);

/** Returns the signers of an attempt in index order. */
export const signersOf = ({ members }: Pick<Attempt, 'members'>): readonly PeerId[] =>
  members.map(({ author }) => author);

/** Returns the holders that have neither refused nor been proven faulty, in index order. */
export const usableHolders = ({ state }: Context): readonly PeerId[] =>
  [...state.session.holders.keys()].filter(
    (peer) => !state.culprits.has(peer) && !state.refused.has(peer),
  );

/** Formats a slot for messages and set keys. */
export const slotName = ({ boot, counter }: Slot): string => `${boot}/${counter}`;
