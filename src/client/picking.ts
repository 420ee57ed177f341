/**
 * Which of several hosts gets the next call. Pure.
 *
 * The next call goes to the host with the lowest (calls in flight + 1) × latency. A host that was
 * slow once would never be asked again and never show that it has recovered, so what is known of
 * its latency fades: half of it every ten seconds.
 *
 * After three failures in a row a host rests, from 250 ms up to 5 s. One that rests is asked when
 * no other is left.
 * @module
 */

/** What is known of a host. Times in ms. */
export interface HostLoad {
  readonly running: number;
  readonly latencyMs: number;
  /** When `latencyMs` was measured. */
  readonly measuredAt: number;
  /** In a row. */
  readonly failures: number;
  readonly restsUntil: number;
}

export const UNKNOWN_LOAD: HostLoad = {
  running: 0,
  latencyMs: 0,
  measuredAt: 0,
  failures: 0,
  restsUntil: 0,
};

const FAILURES = 3;
const FIRST_REST_MS = 250;
const LONGEST_REST_MS = 5_000;
const HALF_LIFE_MS = 10_000;
/** Part of a new measurement in the mean. */
const WEIGHT = 0.25;

const fadedMs = ({ latencyMs, measuredAt }: HostLoad, now: number): number =>
  latencyMs * 0.5 ** ((now - measuredAt) / HALF_LIFE_MS);

/** The lower, the sooner it is asked. */
const costOf = (load: HostLoad, now: number): number =>
  (load.running + 1) * Math.max(1, fadedMs(load, now));

export const isResting = ({ restsUntil }: HostLoad, now: number): boolean => restsUntil > now;

/** The place of the next host in the list; undefined if `mayAsk` refuses all. */
export function pickHost(
  loads: readonly HostLoad[],
  now: number,
  mayAsk: (place: number) => boolean,
): number | undefined {
  let best: { readonly place: number; readonly rest: number; readonly cost: number } | undefined;
  for (const [place, load] of loads.entries()) {
    if (!mayAsk(place)) continue;
    const rest = Math.max(0, load.restsUntil - now);
    const cost = costOf(load, now);
    const isBetter =
      best === undefined || rest < best.rest || (rest === best.rest && cost < best.cost);
    if (isBetter) best = { place, rest, cost };
  }
  return best?.place;
}

/** A call begins. */
export const begun = (load: HostLoad): HostLoad => ({ ...load, running: load.running + 1 });

/**
 * A call ends. `left`: the client gave it up, which says nothing of the host.
 * @param ms how long it took.
 */
export function finished(
  load: HostLoad,
  how: 'answered' | 'failed' | 'left',
  ms: number,
  now: number,
): HostLoad {
  const rest = { ...load, running: Math.max(0, load.running - 1) };
  if (how === 'left') return rest;
  if (how === 'answered') {
    const known = load.measuredAt === 0 ? ms : load.latencyMs;
    const latencyMs = known * (1 - WEIGHT) + ms * WEIGHT;
    return { ...rest, latencyMs, measuredAt: now, failures: 0, restsUntil: 0 };
  }
  // A hundred calls that break off together are one failure of the host, not a hundred.
  if (isResting(load, now)) return rest;
  const failures = load.failures + 1;
  if (failures < FAILURES) return { ...rest, failures };
  const restMs = Math.min(LONGEST_REST_MS, FIRST_REST_MS * 2 ** (failures - FAILURES));
  return { ...rest, failures, restsUntil: now + restMs };
}
