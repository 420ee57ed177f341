/**
 * Client-side load balancing across daemons. Pure.
 *
 * The next call goes to the host with the lowest (calls in flight + 1) × latency, where latency is
 * an exponentially weighted moving average. The average decays with a half-life of ten seconds.
 * Otherwise a host that was slow once would never be tried again and could never show that it has
 * recovered.
 *
 * After three consecutive failures a host cools down for 250 ms, doubling up to 5 s. A host that is
 * cooling down is tried only if no other is left.
 * @module
 */
import { backoff } from '../base/backoff.ts';

/** The load balancer's view of one host. Times are in ms. */
export interface HostLoad {
  readonly running: number;
  readonly latencyMs: number;
  /** When `latencyMs` was measured. */
  readonly measuredAt: number;
  /** Number of consecutive failures. */
  readonly failures: number;
  readonly cooldownUntil: number;
}

export const UNKNOWN_LOAD: HostLoad = {
  running: 0,
  latencyMs: 0,
  measuredAt: 0,
  failures: 0,
  cooldownUntil: 0,
};

const FAILURES = 3;
const FIRST_COOLDOWN_MS = 250;
const MAX_COOLDOWN_MS = 5_000;
const HALF_LIFE_MS = 10_000;
/** The weight of a new sample in the moving average. */
const WEIGHT = 0.25;

const decayedLatencyMs = ({ latencyMs, measuredAt }: HostLoad, now: number): number =>
  latencyMs * 0.5 ** ((now - measuredAt) / HALF_LIFE_MS);

/** The host with the lowest cost is tried first. */
const costOf = (load: HostLoad, now: number): number =>
  (load.running + 1) * Math.max(1, decayedLatencyMs(load, now));

export const isCoolingDown = ({ cooldownUntil }: HostLoad, now: number): boolean =>
  cooldownUntil > now;

/** Returns the index of the next host to try, or undefined if none is eligible. */
export function pickHost(
  loads: readonly HostLoad[],
  now: number,
  isEligible: (index: number) => boolean,
): number | undefined {
  let best:
    | { readonly index: number; readonly cooldown: number; readonly cost: number }
    | undefined;
  for (const [index, load] of loads.entries()) {
    if (!isEligible(index)) continue;
    const rest = Math.max(0, load.cooldownUntil - now);
    const cost = costOf(load, now);
    const isBetter =
      best === undefined || rest < best.cooldown || (rest === best.cooldown && cost < best.cost);
    if (isBetter) best = { index, cooldown: rest, cost };
  }
  return best?.index;
}

/** Records the start of a call. */
export const callStarted = (load: HostLoad): HostLoad => ({ ...load, running: load.running + 1 });

/**
 * Records the end of a call. `cancelled` means that the client aborted it, which says nothing about
 * the host.
 * @param ms the call's duration.
 */
export function callFinished(
  load: HostLoad,
  outcome: 'responded' | 'failed' | 'cancelled',
  ms: number,
  now: number,
): HostLoad {
  const rest = { ...load, running: Math.max(0, load.running - 1) };
  if (outcome === 'cancelled') return rest;
  if (outcome === 'responded') {
    const known = load.measuredAt === 0 ? ms : load.latencyMs;
    const latencyMs = known * (1 - WEIGHT) + ms * WEIGHT;
    return { ...rest, latencyMs, measuredAt: now, failures: 0, cooldownUntil: 0 };
  }
  // Ignore failures during a cooldown, so that calls that fail together do not keep doubling it.
  if (isCoolingDown(load, now)) return rest;
  const failures = load.failures + 1;
  if (failures < FAILURES) return { ...rest, failures };
  const cooldownMs = backoff(failures - FAILURES, FIRST_COOLDOWN_MS, MAX_COOLDOWN_MS);
  return { ...rest, failures, cooldownUntil: now + cooldownMs };
}
