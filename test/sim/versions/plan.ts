/**
 * Derives the parameters of one simulation from its seed: cluster size, workload, network and disk
 * behaviour, and the mix of faults. All of them are drawn before the run begins.
 */
import type { NetworkConditions } from '../link-model.ts';
import type { Rng } from '../random.ts';

/** The kinds of fault. Each seed picks a few and weights them (swarm testing). */
export type Fault =
  | 'crash'
  | 'power'
  | 'split'
  | 'isolate'
  | 'one-way'
  | 'loss'
  /** A wall clock jumps. */
  | 'clock'
  /** A disk is rolled back to an earlier snapshot. */
  | 'old-disk'
  | 'new-disk';

export interface Plan extends NetworkConditions {
  readonly hosts: number;
  /** The number of shared addresses. Each host also has one private address. */
  readonly sharedAddresses: number;
  /** The number of writes, reads and retries. */
  readonly requests: number;
  /** When requests stop. Faults may continue, so that no later write can mask their damage. */
  readonly requestsMs: number;
  readonly faultsMs: number;
  /** When the network stops losing messages. */
  readonly chaosMs: number;
  /** The mean time between faults. */
  readonly everyMs: number;
  readonly faults: readonly (readonly [Fault, number])[];
  /** The probability that a process crashes at each I/O call. */
  readonly crashRate: number;
  /** The mean time until a crashed process restarts. */
  readonly downtimeMs: number;
  /** The fraction of crashes and partitions that peers notice immediately. */
  readonly notice: number;
  /** The fraction of disk writes that are slow. `diskMs` is their maximum latency. */
  readonly disk: number;
  readonly diskMs: number;
  /** The longest time that a host with a replaced disk takes to learn of the other members. */
  readonly rosterMs: number;
  /** The fraction of requests that go to the host's private address. */
  readonly own: number;
  /** The fraction of writes with `ifVersion`. */
  readonly conditional: number;
}

const FAULTS: readonly Fault[] = [
  ...(['crash', 'power', 'split', 'isolate', 'one-way', 'loss', 'clock'] as const),
  ...(['old-disk', 'new-disk'] as const),
];

const drawFaults = (rng: Rng): Plan['faults'] =>
  rng
    .shuffled(FAULTS)
    .slice(0, 2 + rng.below(4))
    .map((fault) => [fault, rng.between(0.2, 1)]);

export function planOf(rng: Rng): Plan {
  // Some seeds focus on disk rollbacks. With two hosts and many addresses, neither a third host nor
  // a later version reveals what is missing.
  const focusOnRollback = rng.chance(0.3);
  const isUnreliable = rng.chance(0.7);
  const faultsMs = rng.between(30_000, 200_000);
  return {
    hosts: focusOnRollback || rng.chance(0.25) ? 2 : 3 + rng.below(4),
    sharedAddresses: focusOnRollback ? 20 : 1 + rng.below(3),
    requests: (focusOnRollback ? 30 : 15) + rng.below(30),
    requestsMs: faultsMs * (focusOnRollback ? 1 : rng.pick([0.3, 0.6, 1])),
    faultsMs,
    chaosMs: faultsMs + (focusOnRollback ? 150_000 : rng.pick([0, 150_000])),
    everyMs: rng.between(5_000, 30_000),
    faults: focusOnRollback ? [['old-disk', 1]] : drawFaults(rng),
    crashRate: isUnreliable && !focusOnRollback ? rng.pick([0, 0.001, 0.005]) : 0,
    downtimeMs: rng.between(500, focusOnRollback ? 5_000 : 40_000),
    notice: rng.next(),
    disk: rng.pick([0, 0.1, 0.5]),
    diskMs: rng.pick([5, 500]),
    rosterMs: rng.pick([0, 5_000, 100_000]),
    own: focusOnRollback ? 0 : rng.between(0, 0.5),
    conditional: rng.pick([0, 0.5]),
    drop: focusOnRollback ? rng.pick([0, 0.5]) : isUnreliable ? rng.pick([0, 0.05, 0.3]) : 0,
    duplicate: rng.pick([0, 0.05]),
    delay: rng.pick([1, 20, 500]),
    straggle: isUnreliable ? rng.pick([0, 0.05]) : 0,
    // Longer than the 5 s request timeout.
    straggleMs: 9_000,
  };
}
