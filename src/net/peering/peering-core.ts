/**
 * Decides when to dial which peer, as a pure function. `peering.ts` runs its effects. Attempts must
 * never end, because a member that is away may return at any time.
 *
 * | target is    | input             | effect                                                     |
 * | ------------ | ----------------- | ---------------------------------------------------------- |
 * | new          | want              | dial after a short jitter, the smaller id first            |
 * | due          | tick, a free slot | dial                                                       |
 * | dialling     | failed            | evict; dial after 0.5 s, doubling to 15 s, jitter          |
 * | dialling     | connected         | none                                                       |
 * | waiting      | hint              | dial at once, but at most every half second                |
 * | connected    | lost              | dial after a short jitter                                  |
 * | any          | want without it   | forget the target                                          |
 *
 * If a host accepts the connection but is too slow to finish the handshake, it is busy. Each such
 * dial in a row gets twice the time of the one before, up to 10 s. With a fixed time, busy hosts
 * would spend all of theirs on handshakes that are never finished.
 * @module
 */
import type { Step } from '../../base/machine-runner.ts';

/** `peer:<id>`; or `addr:<multiaddr>`, if the peer's id is not known. */
export type TargetKey = string;

interface Target {
  readonly state: 'waiting' | 'dialling' | 'connected';
  /** Failures in a row. */
  readonly attempts: number;
  /** How many of these were accepted, but did not finish the handshake in time. */
  readonly slow: number;
  /** Monotonic clock in ms; valid while waiting. */
  readonly dueAt: number;
  readonly lastDialAt: number;
}

export interface PeeringState {
  readonly targets: ReadonlyMap<TargetKey, Target>;
}

export type PeeringInput = { readonly now: number } & (
  | { readonly type: 'want'; readonly keys: readonly TargetKey[] }
  /** Discovery found the target; `fresh`: at a new address. */
  | { readonly type: 'hint'; readonly key: TargetKey; readonly fresh: boolean }
  | { readonly type: 'connected'; readonly key: TargetKey }
  | { readonly type: 'lost'; readonly key: TargetKey }
  /** The dial failed; `slow`: the host accepted it, but did not finish the handshake in time. */
  | { readonly type: 'failed'; readonly key: TargetKey; readonly slow: boolean }
  | { readonly type: 'tick' }
);

export type PeeringEffect =
  | {
      readonly type: 'dial';
      readonly key: TargetKey;
      readonly attempt: number;
      /** Time for each address. */
      readonly patienceMs: number;
    }
  /** Remove the target from the DHT's routing table, so that no lookup waits for it. */
  | { readonly type: 'evict'; readonly key: TargetKey }
  /** Send a `tick` at this time; replaces an earlier `wake`. */
  | { readonly type: 'wake'; readonly at: number };

export interface PeeringDeps {
  /** A random number, 0 <= x < 1. */
  readonly chance: () => number;
  /** Whether this side should dial first if both discover each other at once. */
  readonly first: (key: TargetKey) => boolean;
}

export type PeeringStep = Step<PeeringState, PeeringEffect>;

export const BACKOFF_MS = { first: 500, longest: 15_000 } as const;
/** Time for one address to connect and finish the handshake. */
export const PATIENCE_MS = { first: 1_000, longest: 10_000 } as const;
/** Shortest time between two dials of one target, whatever discovery reports about it. */
export const HINT_GAP_MS = 500;
const JITTER_MS = 50;
/** Delay of the larger id, so that hosts that discover each other at once make one connection. */
const YIELD_MS = 400;
/** Simultaneous dials. */
const DIALS = 8;

export const emptyPeering: PeeringState = { targets: new Map() };

/** One step. Run the effects in order. */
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
  const next = moved(target, input, deps);
  if (next === target) return;
  targets.set(input.key, next);
  if (input.type === 'failed') effects.push({ type: 'evict', key: input.key });
}

/** @returns the target after the input; the same object if nothing changes. */
function moved(
  target: Target,
  input: Exclude<PeeringInput, { readonly type: 'tick' | 'want' }>,
  deps: PeeringDeps,
): Target {
  const soon = input.now + shortWait(input.key, deps);
  switch (input.type) {
    case 'connected':
      return { ...target, state: 'connected', attempts: 0, slow: 0 };
    case 'lost':
      return target.state === 'connected' ? { ...target, state: 'waiting', dueAt: soon } : target;
    case 'hint': {
      if (target.state !== 'waiting') return target;
      const dueAt = Math.min(target.dueAt, Math.max(soon, target.lastDialAt + HINT_GAP_MS));
      return { ...target, dueAt, attempts: input.fresh ? 0 : target.attempts };
    }
    case 'failed': {
      if (target.state !== 'dialling') return target;
      const attempts = target.attempts + 1;
      const slow = input.slow ? target.slow + 1 : 0;
      const dueAt = input.now + backoff(attempts, deps);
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
    const dueAt = input.now + shortWait(key, deps);
    targets.set(key, { state: 'waiting', attempts: 0, slow: 0, dueAt, lastDialAt: -HINT_GAP_MS });
  }
}

/** Dials targets that are due, the longest waiting first, while slots are free. */
function dialDue(targets: Map<TargetKey, Target>, now: number, effects: PeeringEffect[]): void {
  let free = DIALS - [...targets.values()].filter((t) => t.state === 'dialling').length;
  const due = [...targets].filter(([, t]) => t.state === 'waiting' && t.dueAt <= now);
  due.sort(([, a], [, b]) => a.dueAt - b.dueAt);
  for (const [key, target] of due) {
    if (free-- <= 0) return;
    targets.set(key, { ...target, state: 'dialling', lastDialAt: now });
    const patienceMs = Math.min(PATIENCE_MS.longest, PATIENCE_MS.first * 2 ** target.slow);
    effects.push({ type: 'dial', key, attempt: target.attempts, patienceMs });
  }
}

const shortWait = (key: TargetKey, deps: PeeringDeps): number =>
  (deps.first(key) ? 0 : YIELD_MS) + deps.chance() * JITTER_MS;

/** Half of the time is random, so that hosts that start together do not dial in waves. */
function backoff(attempts: number, deps: PeeringDeps): number {
  const full = Math.min(BACKOFF_MS.longest, BACKOFF_MS.first * 2 ** Math.min(attempts, 10));
  return full / 2 + (deps.chance() * full) / 2;
}
