/**
 * Client-side load balancing across daemons, for the calls of one lane. Pure.
 *
 * The next call goes to the host with the lowest (calls in flight + 1) × latency, where latency is
 * an exponentially weighted moving average. The average decays with a half-life of ten seconds.
 * Otherwise a host that was slow once would never be tried again and could never show that it has
 * recovered. A burst that must queue is divided evenly.
 *
 * Two kinds of host are tried only if no other is left:
 *
 * - After three consecutive failures a host cools down for 250 ms, doubling up to 5 s.
 * - Outlier detection, as in gRPC: a host whose latency is far above the best for three calls in a row is
 *   *ejected*. Afterwards it gets a single trial call, and a longer ejection if it is still slow. Most
 *   hosts are never ejected at the same time.
 * @module
 */
import { backoff } from '../base/backoff.ts';

/** The load balancer's view of one host. Times are in ms. */
export interface HostLoad {
  /** Includes the calls that are queued for the host. */
  readonly running: number;
  readonly latencyMs: number;
  /** The average of `running` over the same samples. */
  readonly concurrency: number;
  /** When `latencyMs` was measured. */
  readonly measuredAt: number;
  /** Number of consecutive failures. */
  readonly failures: number;
  readonly cooldownUntil: number;
  /** Number of consecutive calls that were far slower than on another host. */
  readonly slowCalls: number;
  /** Number of consecutive ejections. */
  readonly ejections: number;
  readonly ejectedUntil: number;
}

export const UNKNOWN_LOAD: HostLoad = {
  running: 0,
  latencyMs: 0,
  concurrency: 0,
  measuredAt: 0,
  failures: 0,
  cooldownUntil: 0,
  slowCalls: 0,
  ejections: 0,
  ejectedUntil: 0,
};

/**
 * How a call ended. `refused` means that the host responded but left the work to another, and
 * `cancelled` that the client aborted the call.
 */
export type Outcome = 'responded' | 'refused' | 'failed' | 'cancelled';

const FAILURES = 3;
const FIRST_COOLDOWN_MS = 250;
const MAX_COOLDOWN_MS = 5_000;
const HALF_LIFE_MS = 10_000;
/** The weight of a new sample in the moving average. */
const WEIGHT = 0.25;
/** A longer call was probably waiting for an approval. */
const MAX_SAMPLE_MS = 10_000;
/** A call that has no result after this time is a sample, even if there is no host to compare with. */
const OVERDUE_MS = 1_000;
/** An outlier's latency exceeds the best one by this factor, plus this time, in this many calls. */
const OUTLIER = { factor: 2, marginMs: 25, calls: 3 } as const;
/** The first ejection is short, because one pause of a healthy host can cause it. */
const EJECTION_MS = [3_000, 30_000, 120_000] as const;
/** A host's ejections are forgotten if it is still fast this long after the last one. */
const PROBATION_MS = 10_000;
/** With this many calls, a host is about to have a queue. */
const BACKLOG = 16;

const decay = ({ measuredAt }: HostLoad, now: number): number =>
  0.5 ** ((now - measuredAt) / HALF_LIFE_MS);

const costOf = (load: HostLoad, now: number): number =>
  (load.running + 1) * Math.max(1, load.latencyMs * decay(load, now));

const backlogOf = ({ running }: HostLoad): number => Math.floor(running / BACKLOG);

export const isCoolingDown = ({ cooldownUntil }: HostLoad, now: number): boolean =>
  cooldownUntil > now;

const needsTrial = ({ measuredAt, ejectedUntil }: HostLoad): boolean => measuredAt < ejectedUntil;

const isEjected = (load: HostLoad, now: number): boolean =>
  load.ejectedUntil > now || (needsTrial(load) && load.running > 0);

export const isAvoided = (load: HostLoad, now: number): boolean =>
  isCoolingDown(load, now) || isEjected(load, now);

/**
 * Whether a call that was queued for one host should rather go to another.
 * @param isStuck whether its queue stands still. Otherwise the call could start now.
 */
export function shouldMove(from: HostLoad, to: HostLoad, isStuck: boolean, now: number): boolean {
  const isLonger = isStuck ? from.running > to.running + 1 : backlogOf(from) > 1;
  return !isAvoided(to, now) && (isAvoided(from, now) || (isLonger && backlogOf(to) === 0));
}

/** Returns the index of the next host to try, or undefined if none is eligible. */
export function pickHost(
  loads: readonly HostLoad[],
  now: number,
  isEligible: (index: number) => boolean,
): number | undefined {
  const rest = ({ cooldownUntil }: HostLoad): number => Math.max(0, cooldownUntil - now);
  const compare = (a: HostLoad, b: HostLoad): number =>
    rest(a) - rest(b) ||
    Number(isEjected(a, now)) - Number(isEjected(b, now)) ||
    backlogOf(a) - backlogOf(b) ||
    costOf(a, now) - costOf(b, now);
  let best: readonly [index: number, load: HostLoad] | undefined;
  for (const entry of loads.entries()) {
    if (isEligible(entry[0]) && (!best || compare(entry[1], best[1]) < 0)) best = entry;
  }
  return best?.[0];
}

/** Records the start of a call. */
export const callStarted = (load: HostLoad): HostLoad => ({ ...load, running: load.running + 1 });

/**
 * Records the end of a call.
 * @param ms the call's duration. Without a result, it is only a lower bound on the latency.
 * @param others the hosts that this one is compared with.
 */
export function callFinished(
  load: HostLoad,
  outcome: Outcome,
  ms: number,
  now: number,
  others: readonly HostLoad[] = [],
): HostLoad {
  // An old or a failing host's latency says nothing about what is possible now.
  const peers = others.filter(
    (one) => one.measuredAt > 0 && now - one.measuredAt < HALF_LIFE_MS && one.failures === 0,
  );
  // A quick refusal must not make a host look fast.
  const usualMs = Math.min(OVERDUE_MS, ...peers.map(({ latencyMs }) => latencyMs));
  const isSample =
    outcome === 'responded' || ms > Math.max(usualMs, load.latencyMs * decay(load, now));
  const ejected = others.filter(({ ejectedUntil }) => ejectedUntil > now).length;
  const mayEject = ejected === 0 || 2 * (ejected + 1) <= others.length;
  const rest = {
    ...(isSample ? measured(load, Math.min(ms, MAX_SAMPLE_MS), now, peers, mayEject) : load),
    running: Math.max(0, load.running - 1),
  };
  if (outcome === 'cancelled') return rest;
  if (outcome !== 'failed') return { ...rest, failures: 0, cooldownUntil: 0 };
  // Ignore failures during a cooldown, so that calls that fail together do not keep doubling it.
  if (isCoolingDown(load, now)) return rest;
  const failures = load.failures + 1;
  if (failures < FAILURES) return { ...rest, failures };
  const cooldownMs = backoff(failures - FAILURES, FIRST_COOLDOWN_MS, MAX_COOLDOWN_MS);
  return { ...rest, failures, cooldownUntil: now + cooldownMs };
}

function measured(
  load: HostLoad,
  ms: number,
  now: number,
  peers: readonly HostLoad[],
  mayEject: boolean,
): HostLoad {
  const isHeld = load.ejectedUntil > now;
  const isTrial = needsTrial(load) && !isHeld;
  const weight = isTrial || load.measuredAt === 0 ? 1 : Math.max(WEIGHT, 1 - decay(load, now));
  const average = (old: number, sample: number): number => old * (1 - weight) + sample * weight;
  const latencyMs = average(load.latencyMs, ms);
  const concurrency = average(load.concurrency, Math.min(load.running, 2 * BACKLOG));
  // A host that has more calls than another may be slower in proportion.
  const limitOf = (one: HostLoad): number =>
    OUTLIER.factor * one.latencyMs * Math.max(1, concurrency / one.concurrency) + OUTLIER.marginMs;
  const slowCalls = peers.some((one) => ms > limitOf(one)) ? load.slowCalls + 1 : 0;
  const next = { ...load, latencyMs, concurrency, measuredAt: now, slowCalls };
  if (isHeld) return next;
  if (slowCalls === 0 && now > load.ejectedUntil + PROBATION_MS) return { ...next, ejections: 0 };
  if (slowCalls < (isTrial ? 1 : OUTLIER.calls) || !mayEject) return next;
  const ejectedUntil = now + (EJECTION_MS[load.ejections] ?? EJECTION_MS[2]);
  return { ...next, ejections: load.ejections + 1, ejectedUntil };
}
