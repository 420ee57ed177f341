/**
 * One step in the making: handlers change a copy of the state and collect effects. If a handler
 * throws, the copy is dropped and the state stays as it was.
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

/** A copy of the state. Its own maps and sets may be changed; their values may not. */
type Draft = { -readonly [K in keyof SigningState]: Mutable<SigningState[K]> };

/** The argument of every handler. */
export interface Context {
  readonly state: Draft;
  readonly deps: SigningDeps;
  readonly effects: SigningEffect[];
}

/** Begins a step. */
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

/** Ends a step. */
export const endStep = ({ state, effects }: Context): SigningStep => ({ state, effects });

/**
 * Seals a message and sends it to every peer in `to` but this party. @returns the sealed message.
 */
export function send(context: Context, to: Iterable<PeerId>, body: Draftable): Uint8Array {
  const envelope = sealMessage(context.state.session.sid, body, context.deps);
  sendSealed(context, to, envelope);
  return envelope;
}

/** Sends a message that is sealed already. */
export function sendSealed(
  { deps, effects }: Context,
  to: Iterable<PeerId>,
  envelope: Uint8Array,
): void {
  const others = [...new Set(to)].filter((peer) => peer !== deps.self);
  if (others.length > 0) effects.push({ type: 'send', to: others, envelope });
}

/** Starts a timer; restarts a running one of that name. */
export function setTimer({ state, effects }: Context, name: string, ms: number): void {
  state.timers.add(name);
  effects.push({ type: 'timer', name, ms });
}

/** Stops a timer; does nothing when none of that name runs. */
export function clearTimer({ state, effects }: Context, name: string): void {
  if (state.timers.delete(name)) effects.push({ type: 'clearTimer', name });
}

/** Reports an event. `data` contains no secret and fits a log line. */
export function event(
  { effects }: Context,
  kind: SigningEvent,
  data: Readonly<Record<string, unknown>> = {},
): void {
  effects.push({ type: 'event', kind, data });
}

/** Whether this party holds a share with which it may sign now. */
export const canSign = ({ state, deps }: Context): boolean =>
  state.session.start.share !== undefined &&
  state.phase === 'running' &&
  state.supersededBy === undefined &&
  !state.culprits.has(deps.self);

/** The signers of an attempt, in index order. */
export const signersOf = ({ members }: Pick<Attempt, 'members'>): readonly PeerId[] =>
  members.map(({ author }) => author);

/** Holders that may still sign, in index order: neither proven faulty nor refusing. */
export const usableHolders = ({ state }: Context): readonly PeerId[] =>
  [...state.session.holders.keys()].filter(
    (peer) => !state.culprits.has(peer) && !state.refused.has(peer),
  );

/** A slot as text, for events and sets. */
export const slotName = ({ boot, counter }: Slot): string => `${boot}/${counter}`;
