/**
 * A pure state machine that decides when to dial each target (a peer or a bootstrap address), using
 * exponential back-off with jitter. It never gives up, because an offline member may return at any
 * time. The input `want` lists all targets, and `hint` says that peer discovery has seen one.
 *
 * | Target state | Input | Effect |
 * | --- | --- | --- |
 * | new | want | dial after a short jitter, the smaller peer id first |
 * | due | tick, with a free dial slot | dial |
 * | dialling | failed | evict from the DHT; back off from 0.5 s up to 15 s, or 60 s |
 * | dialling | connected | none |
 * | waiting | hint | dial at once, but at most every 0.5 s |
 * | connected | lost | dial after a short pause |
 * | connected | lost, after a refused roster | back off as after a failed dial |
 * | any | want, without this target | drop the target |
 *
 * A host that accepts the connection but does not finish the handshake in time is overloaded. Each
 * such failure doubles the dial timeout, up to 10 s, and an accepted connection gets five times that
 * timeout. Otherwise overloaded hosts would waste their time on handshakes that never complete.
 * @module
 */
import { backoff } from '../../base/backoff.ts';
import type { Step } from '../../base/machine-runner.ts';

/** `peer:<id>`, or `addr:<multiaddr>` if the peer id is unknown. */
export type TargetKey = string;

interface Target {
  readonly state: 'waiting' | 'dialling' | 'connected';
  /** Consecutive failed dials. */
  readonly attempts: number;
  /** Consecutive dials that were accepted but timed out in the handshake. */
  readonly slow: number;
  /** Consecutive dials that ended with a refused roster. */
  readonly refusals: number;
  /** When to dial next, in monotonic ms. Meaningful only while waiting. */
  readonly dueAt: number;
  readonly lastDialAt: number;
}

export interface PeeringState {
  readonly targets: ReadonlyMap<TargetKey, Target>;
}

export type PeeringInput = { readonly now: number } & (
  | { readonly type: 'want'; readonly keys: readonly TargetKey[] }
  /** Discovery found the target. `fresh` means at a new address, which resets the back-off. */
  | { readonly type: 'hint'; readonly key: TargetKey; readonly fresh: boolean }
  | { readonly type: 'connected'; readonly key: TargetKey }
  /** `refused` is the direction of a connection that ended with a refused roster. */
  | { readonly type: 'lost'; readonly key: TargetKey; readonly refused?: 'inbound' | 'outbound' }
  /** The dial failed. `slow` means that it was accepted but timed out in the handshake. */
  | { readonly type: 'failed'; readonly key: TargetKey; readonly slow: boolean }
  | { readonly type: 'tick' }
);

export type PeeringEffect =
  | {
      readonly type: 'dial';
      readonly key: TargetKey;
      readonly attempt: number;
      /** Timeout for each address. */
      readonly timeoutMs: number;
    }
  /** Remove the target from the DHT's routing table, so that no lookup waits for it. */
  | { readonly type: 'evict'; readonly key: TargetKey }
  /** Send a `tick` at this time. Replaces any earlier `wake`. */
  | { readonly type: 'wake'; readonly at: number };

export interface PeeringDeps {
  /** Returns a random number in [0, 1). */
  readonly jitter: () => number;
  /** Whether this side dials first when both sides discover each other at once. */
  readonly first: (key: TargetKey) => boolean;
  /** How much longer the other side's dial may take because of overload. @default 0 */
  readonly graceMs?: number;
  /**
   * Whether this host is connected to the majority of a large cluster. Many hosts then dial each
   * offline member, so each of them can do so less often. @default false
   */
  readonly isWellConnected?: boolean;
}

export type PeeringStep = Step<PeeringState, PeeringEffect>;

export const BACKOFF_MS = { first: 500, longest: 15_000, wellConnected: 60_000 } as const;
/** Timeout for connecting to one address. */
export const DIAL_TIMEOUT_MS = { first: 1_000, longest: 10_000 } as const;
/** The timeout of a whole dial, including the handshake, once the address has accepted it. */
export const handshakeMs = (timeoutMs: number): number =>
  Math.min(DIAL_TIMEOUT_MS.longest, 5 * timeoutMs);
/** Minimum interval between dials of one target, however often discovery reports it. */
export const HINT_GAP_MS = 500;
const JITTER_MS = 50;
/**
 * The side with the larger peer id waits this long before it dials. If two hosts discover each
 * other at once, they then open only one connection.
 */
const YIELD_MS = 400;
/**
 * The pause between a lost connection and the next dial. If the peer was the leader, the election
 * runs during this time, and a failing dial would delay it by several milliseconds of CPU time.
 */
export const REDIAL_MS = 150;
/** The most concurrent dials. */
const MAX_DIALS = 8;

export const emptyPeering: PeeringState = { targets: new Map() };

/** Applies one input. The caller must run the effects in order. */
export function stepPeering(
  state: PeeringState,
  input: PeeringInput,
  deps: PeeringDeps,
): PeeringStep {
  const targets = new Map(state.targets);
  const effects: PeeringEffect[] = [];
  apply(targets, input, deps, effects);
  dialDue(targets, input.now, effects);
  const due = [...targets.values()].filter((t) => t.state === 'waiting').map((t) => t.dueAt);
  const later = due.filter((at) => at > input.now);
  if (later.length > 0) effects.push({ type: 'wake', at: Math.min(...later) });
  return { state: { targets }, effects };
}

function apply(
  targets: Map<TargetKey, Target>,
  input: PeeringInput,
  deps: PeeringDeps,
  effects: PeeringEffect[],
): void {
  if (input.type === 'tick') return;
  if (input.type === 'want') {
    want(targets, input, deps);
    return;
  }
  const target = targets.get(input.key);
  if (target === undefined) return;
  const next = transition(target, input, deps);
  if (next === target) return;
  targets.set(input.key, next);
  if (input.type === 'failed') effects.push({ type: 'evict', key: input.key });
}

/** Returns the target's next state, or the same object if nothing changes. */
function transition(
  target: Target,
  input: Exclude<PeeringInput, { readonly type: 'tick' | 'want' }>,
  deps: PeeringDeps,
): Target {
  const soon = input.now + initialDelay(input.key, deps);
  switch (input.type) {
    case 'connected':
      return { ...target, state: 'connected', attempts: 0, slow: 0 };
    case 'lost': {
      if (target.state !== 'connected') return target;
      if (input.refused === undefined)
        return { ...target, state: 'waiting', refusals: 0, dueAt: soon + REDIAL_MS };
      // Count from the last dial, so that a copy that keeps connecting cannot postpone the next one.
      const refusals = target.refusals + (input.refused === 'outbound' ? 1 : 0);
      const dueAt = target.lastDialAt + retryDelay(refusals, deps);
      return { ...target, state: 'waiting', refusals, dueAt };
    }
    case 'hint': {
      if (target.state !== 'waiting') return target;
      const dueAt = Math.min(target.dueAt, Math.max(soon, target.lastDialAt + HINT_GAP_MS));
      return { ...target, dueAt, attempts: input.fresh ? 0 : target.attempts };
    }
    case 'failed': {
      if (target.state !== 'dialling') return target;
      const attempts = target.attempts + 1;
      const slow = input.slow ? target.slow + 1 : 0;
      const dueAt = input.now + retryDelay(attempts, deps);
      return { ...target, state: 'waiting', attempts, slow, dueAt };
    }
  }
}

function want(
  targets: Map<TargetKey, Target>,
  input: { readonly keys: readonly TargetKey[]; readonly now: number },
  deps: PeeringDeps,
): void {
  const wanted = new Set(input.keys);
  for (const key of targets.keys()) if (!wanted.has(key)) targets.delete(key);
  for (const key of wanted) {
    if (targets.has(key)) continue;
    const dueAt = input.now + initialDelay(key, deps);
    targets.set(key, {
      state: 'waiting',
      attempts: 0,
      slow: 0,
      refusals: 0,
      dueAt,
      lastDialAt: -HINT_GAP_MS,
    });
  }
}

/** Fills the free dial slots with the targets that have been due the longest. */
function dialDue(targets: Map<TargetKey, Target>, now: number, effects: PeeringEffect[]): void {
  let free = MAX_DIALS - [...targets.values()].filter((t) => t.state === 'dialling').length;
  const due = [...targets].filter(([, t]) => t.state === 'waiting' && t.dueAt <= now);
  due.sort(([, a], [, b]) => a.dueAt - b.dueAt);
  for (const [key, target] of due) {
    if (free-- <= 0) return;
    targets.set(key, { ...target, state: 'dialling', lastDialAt: now });
    const timeoutMs = backoff(target.slow, DIAL_TIMEOUT_MS.first, DIAL_TIMEOUT_MS.longest);
    effects.push({ type: 'dial', key, attempt: target.attempts + target.refusals, timeoutMs });
  }
}

const initialDelay = (key: TargetKey, deps: PeeringDeps): number =>
  (deps.first(key) ? 0 : YIELD_MS + (deps.graceMs ?? 0)) + deps.jitter() * JITTER_MS;

/** Back-off with equal jitter, so that hosts that start together do not dial in waves. */
function retryDelay(attempts: number, deps: PeeringDeps): number {
  const longest = deps.isWellConnected === true ? BACKOFF_MS.wellConnected : BACKOFF_MS.longest;
  const full = backoff(attempts, BACKOFF_MS.first, longest);
  return full / 2 + (deps.jitter() * full) / 2;
}
