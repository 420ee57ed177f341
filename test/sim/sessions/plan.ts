/**
 * The randomly generated scenario for one seed of the session simulator: the keys, the requests,
 * the behaviour of network, disks and clocks, and the faults to inject. It is fixed before the run
 * starts.
 */
import type { NetworkConditions } from '../link-model.ts';
import type { Rng } from '../random.ts';

/** The points at which a process may crash. */
export type CrashPoint =
  | 'write'
  | 'written'
  | 'sync'
  | 'synced'
  | 'send'
  | 'sent'
  | 'request'
  | 'asked'
  | 'answer'
  | EcdsaRound;

/** Just before or after a message of an ECDSA round is sent. Round 3 sends the fragment. */
export type EcdsaRound = 'round1' | 'round2' | 'round3';
const ECDSA_ROUNDS = ['round1', 'round2', 'round3'] as const;

/** The kinds of fault. Each seed picks a profile that weights them. */
export type Fault =
  | 'crash'
  | 'power'
  | 'pause'
  | 'split'
  | 'isolate'
  | 'one-way'
  | 'loss'
  | 'full-disk'
  | 'replay'
  | 'cancel'
  /** The disk is restored from an old snapshot. */
  | 'restore'
  /** A clone with the same identity runs on a copy of the disk. */
  | 'clone';

/** The behaviour of network, disks and clocks. */
export interface Conditions extends NetworkConditions {
  /** Whether messages to one peer keep their order, as they do in the real transport. */
  readonly isOrdered?: boolean;
  readonly ttlMs: number;
  /** Maximum deviation of a clock's rate from 1. */
  readonly skew: number;
  /** If true, hosts preprocess nonce commitments. Otherwise every signature takes two rounds. */
  readonly pools: boolean;
  /** If true, other events can interleave whenever the service yields to the event loop. */
  readonly interleaves: boolean;
  /** Fraction of gossip that is delivered. The protocols must not depend on it. */
  readonly gossip: number;
  /** Fraction of writes that are slow. They take up to `diskMs`. */
  readonly disk: number;
  readonly diskMs: number;
}

/** Concurrent requests for the initial key, and the faults that hit single items of a session. */
export interface Bursts {
  readonly count: number;
  /** The most requests in a burst. */
  readonly size: number;
  /** The indices of the hosts that have a policy program. */
  readonly programs: readonly number[];
  /** If true, the key gets a rule that forbids some items while the bursts run. */
  readonly changesRules: boolean;
  /** What the second host does to some of its FROST shares. */
  readonly lie: 'corrupt' | 'omit' | 'decline' | 'refuse' | undefined;
  /** If true, the cheating ECDSA signer is honest for every other item. */
  readonly cheatsOnSome: boolean;
  /** The index of a holder that lacks the tag `groups/1`. */
  readonly oldHolder: number | undefined;
}

export interface Plan extends Conditions {
  readonly hosts: number;
  readonly threshold: number;
  /** The first `holders` hosts hold the initial key. */
  readonly holders: number;
  /** Number of key generations during the fault phase. */
  readonly keygens: number;
  /** Number of refreshes of the initial key during the fault phase. */
  readonly refreshes: number;
  /** Number of reshares to other parties or another threshold. */
  readonly reshares: number;
  /** Number of shares that are lost and must be repaired. */
  readonly repairs: number;
  /** If true, the first host sends wrong deltas when it helps with a repair. */
  readonly liar: boolean;
  /**
   * How the second host cheats as an ECDSA signer: it corrupts the messages of one round, accuses
   * others, or withholds its messages.
   */
  readonly cheat?: EcdsaRound | 'accuse' | 'withhold';
  /** Number of signing requests during the fault phase. */
  readonly requests: number;
  /** Number of distinct messages. Fewer messages mean more duplicate requests. */
  readonly messages: number;
  readonly bursts?: Bursts;
  /** Fraction of crashes and partitions that peers detect immediately. */
  readonly notice: number;
  /** Mean time until a crashed process restarts. */
  readonly downtimeMs: number;
  readonly hazards: Readonly<Partial<Record<CrashPoint, number>>>;
  readonly faults: readonly (readonly [Fault, number])[];
  readonly everyMs: number;
  readonly chaosMs: number;
}

type Weights = Readonly<Partial<Record<Fault, number>>>;

interface FaultProfile {
  readonly faults: Weights;
  readonly crashPoints: readonly (readonly CrashPoint[])[];
}

/** Sets of crash points. A seed uses one small set, so that each point is hit often. */
const CRASH_POINT_SETS: FaultProfile['crashPoints'] = [
  ...[[], [], []],
  ['sync', 'synced'],
  ['write', 'written'],
  ['send', 'sent'],
  ['request', 'asked', 'answer'],
];

const FAULT_PROFILES: readonly FaultProfile[] = [
  { faults: { crash: 3, power: 2 }, crashPoints: CRASH_POINT_SETS },
  { faults: { split: 2, isolate: 2, 'one-way': 1, loss: 2 }, crashPoints: [[], ['sent']] },
  { faults: { pause: 4, crash: 1, cancel: 1 }, crashPoints: [[], ['synced', 'sent']] },
  { faults: { replay: 4, loss: 1, crash: 1, power: 1 }, crashPoints: [[]] },
  { faults: { 'full-disk': 3, power: 2, crash: 1 }, crashPoints: [[], ['synced']] },
  { faults: { restore: 3, crash: 1, replay: 1 }, crashPoints: [[]] },
  { faults: { clone: 1, loss: 1 }, crashPoints: [[]] },
  {
    faults: {
      crash: 2,
      power: 2,
      pause: 2,
      split: 1,
      isolate: 2,
      'one-way': 1,
      loss: 1,
      'full-disk': 1,
      replay: 1,
      cancel: 1,
    },
    crashPoints: CRASH_POINT_SETS,
  },
];

const SIZES = [
  [2, 3],
  [2, 3],
  [2, 3],
  [2, 2],
  [3, 4],
  [3, 5],
] as const;

/** The possible changes to a key that is not refreshed. */
const CHANGES = ['none', 'reshare', 'repair'] as const;

/**
 * @param more a separate generator for reshares and repairs, so that they do not disturb a seed's
 * other choices.
 */
export function planOf(rng: Rng, more: Rng): Plan {
  const { faults, crashPoints } = rng.pick(FAULT_PROFILES);
  const [threshold, holders] = rng.pick(SIZES);
  const lossy = rng.chance(0.5);
  const makesKeys = rng.chance(0.4) || 'clone' in faults;
  const spare = rng.chance(0.2);
  const refreshed = !makesKeys && rng.chance(0.3);
  const change = makesKeys || refreshed ? 'none' : more.pick(CHANGES);
  return {
    hosts: holders + (spare ? 1 : 0),
    threshold,
    holders,
    keygens: makesKeys ? 1 : 0,
    refreshes: refreshed ? 1 : 0,
    reshares: change === 'reshare' ? 1 + more.below(2) : 0,
    repairs: change === 'repair' ? 1 : 0,
    liar: change === 'repair' && more.chance(0.3),
    requests: makesKeys ? rng.below(2) : 1 + rng.below(3),
    messages: 1 + rng.below(3),
    ttlMs: rng.pick([3_000, 6_000]),
    skew: rng.pick([0, 0.01, 0.1]),
    pools: rng.chance(0.5),
    interleaves: rng.chance(0.25),
    gossip: rng.pick([0, 0, 0, 1]),
    drop: lossy ? rng.pick([0.01, 0.05, 0.2]) : 0,
    duplicate: lossy ? rng.pick([0, 0.05, 0.2]) : 0,
    delay: rng.pick([0.5, 2, 8]),
    straggle: rng.chance(0.4) ? 0.03 : 0,
    straggleMs: rng.pick([100, 600, 2_000]),
    disk: rng.pick([0, 0.3]),
    diskMs: rng.pick([5, 50]),
    notice: rng.pick([0, 0.5, 1]),
    downtimeMs: rng.pick([20, 400, 1_500]),
    hazards: Object.fromEntries(
      rng.pick(crashPoints).map((moment) => [moment, rng.pick([0.01, 0.04])]),
    ),
    faults: Object.entries(faults) as [Fault, number][],
    everyMs: rng.pick([80, 200, 500]),
    chaosMs: rng.pick([600, 1_500]),
  };
}

/** Adds a signing request, and often a cheating signer and crashes within the ECDSA rounds. */
export function withEcdsaFaults(plan: Plan, rng: Rng): Plan {
  const requests = plan.requests + 1;
  const hazards = rng.chance(0.5) ? { [rng.pick(ECDSA_ROUNDS)]: rng.pick([0.05, 0.2]) } : {};
  const cheat = rng.chance(0.5) && {
    cheat: rng.pick([...ECDSA_ROUNDS, 'round2', 'accuse', 'withhold'] as const),
  };
  // Key generation is the most expensive part of a seed, and mostly the same as for FROST keys.
  const keygens = rng.chance(0.2) ? plan.keygens : 0;
  return { ...plan, keygens, requests, hazards: { ...plan.hazards, ...hazards }, ...cheat };
}

/** Adds bursts to most plans. */
export function withBursts(plan: Plan, rng: Rng, isEcdsa: boolean): Plan {
  if (rng.chance(0.1)) return plan;
  const { holders, keygens, refreshes, reshares, repairs } = plan;
  // A host with a policy program signs its own requests one by one, so one holder has none.
  const others = rng.shuffled(Array.from({ length: holders }, (_, i) => i)).slice(1);
  const isKeyStable = keygens + refreshes + reshares + repairs === 0;
  const lies = !isEcdsa && rng.chance(0.3);
  const bursts: Bursts = {
    count: 1 + rng.below(3),
    size: isEcdsa ? rng.pick([2, 3, 5]) : rng.pick([3, 4, 6]),
    programs: rng.chance(0.6) ? others.slice(0, 1 + rng.below(others.length)) : [],
    changesRules: isKeyStable && rng.chance(0.7),
    lie: lies ? rng.pick(['corrupt', 'omit', 'decline', 'refuse'] as const) : undefined,
    cheatsOnSome: rng.chance(0.5),
    oldHolder: rng.chance(0.08) ? rng.below(holders) : undefined,
  };
  return { ...plan, bursts };
}
