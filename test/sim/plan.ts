/**
 * Draws the parameters of one election simulation from its seed: cluster size, clock skew, network
 * and disk behaviour, and the mix of faults (swarm testing).
 */
import { type Millis, millis, type PeerId } from '../../src/base/brands.ts';
import { DEFAULT_TIMING, type Timing } from '../../src/election/machine/settings.ts';
import type { NetworkConditions } from './link-model.ts';
import type { Rng } from './random.ts';

/** The points at which a process may crash. */
export type CrashPoint =
  | 'persist'
  | 'persisted'
  | 'granted'
  | 'asked'
  | 'proposed'
  | 'signed'
  | 'append'
  | 'appended'
  | 'elected'
  | 'beat';

/** The kinds of faults and requests. Each seed gives them different weights. */
export type Fault =
  | 'crash'
  | 'crash-leader'
  | 'restart-all'
  | 'pause'
  | 'pause-leader'
  | 'split'
  | 'isolate'
  | 'isolate-leader'
  | 'one-way'
  | 'bridge'
  | 'loss'
  | 'slow-disk'
  | 'change'
  | 'changes'
  | 'change-then-fault'
  | 'drop-leader'
  | 'transfer'
  | 'step-down'
  | 'campaign'
  | 'duel'
  | 'late-stand'
  | 'propose-twice'
  | 'lie'
  | 'damage'
  | 'wake'
  | 'wake-some';

export interface Plan extends NetworkConditions {
  readonly peers: readonly PeerId[];
  /** The first `voters` peers start as voters. */
  readonly voters: number;
  /** The next `members` peers start as non-voting members. */
  readonly members: number;
  readonly timing: Timing;
  /** Clock skew is so large that timeouts are meaningless. Only safety is checked then. */
  readonly wild: boolean;
  /** Maximum deviation of a clock's rate from 1. */
  readonly skew: number;
  /** Whether nodes know their round-trip time. */
  readonly measures: boolean;
  /** Mean one-way delay of a roster exchange, which may be queued behind other work. */
  readonly exchangeMs: number;
  /** Fraction of the messages sent into a partition that arrive when it heals. */
  readonly hold: number;
  /** Fraction of partitions and crashes that peers notice immediately. */
  readonly notice: number;
  /** If true, crashed processes restart within milliseconds. */
  readonly quick: boolean;
  /** Fraction of writes that are slow, and their maximum duration. */
  readonly disk: number;
  readonly diskMs: number;
  /** Fraction of timers that fire late. */
  readonly lateTimer: number;
  /**
   * When the machine sees a new roster: with a `roster` input before all queued inputs (`first`),
   * with one after them (`last`), or immediately, ahead of that input (`live`).
   */
  readonly roster: 'first' | 'last' | 'live';
  /** If true, messages from peers that the receiver does not list as members are dropped. */
  readonly gated: boolean;
  /** If true, each node has its own ranking. */
  readonly disagree: boolean;
  readonly hazards: Readonly<Partial<Record<CrashPoint, number>>>;
  readonly faults: readonly (readonly [Fault, number])[];
  /** Mean time between two faults. */
  readonly everyMs: number;
  readonly chaosMs: number;
  /**
   * The probability that a process supports `rest/1`. It is drawn at each start, so a value between
   * 0 and 1 gives a mixed cluster with upgrades and downgrades.
   */
  readonly tagged: number;
}

type Weights = Readonly<Partial<Record<Fault, number>>>;

/** A fault profile. Several of them target typical bugs in election algorithms. */
interface Profile {
  readonly faults: Weights;
  /** The sets of crash points to choose from. See {@link CRASH_POINTS}. */
  readonly aims: readonly (readonly CrashPoint[])[];
  readonly every: readonly number[];
  /** Provokes competing candidates: no stagger, slow messages and instant restarts. */
  readonly tight?: true;
  /** Uses five voters and two members that can be promoted. */
  readonly five?: true;
}

/** Each seed uses only a few crash points, so that each of them is hit often. */
const CRASH_POINTS: Profile['aims'] = [
  ...[[], [], [], []],
  ['persist', 'persisted'],
  ['granted'],
  ['granted', 'asked'],
  ['proposed', 'signed'],
  ['append', 'appended'],
  ['appended'],
  ['elected', 'beat'],
];

const OFTEN = [150, 400, 900] as const;
const SELDOM = [1500, 2500] as const;

const PROFILES: readonly Profile[] = [
  {
    faults: { change: 6, transfer: 1, 'step-down': 1, campaign: 1, lie: 6 },
    aims: [[]],
    every: OFTEN,
  },
  {
    faults: { change: 4, crash: 1, 'crash-leader': 2, lie: 2, damage: 3 },
    aims: [[]],
    every: OFTEN,
  },
  {
    faults: { crash: 4, 'crash-leader': 3, 'restart-all': 1, change: 4, 'slow-disk': 1 },
    aims: CRASH_POINTS,
    every: OFTEN,
  },
  {
    faults: {
      split: 3,
      isolate: 2,
      'isolate-leader': 3,
      'one-way': 2,
      bridge: 1,
      loss: 2,
      change: 5,
    },
    aims: CRASH_POINTS,
    every: OFTEN,
  },
  {
    faults: { pause: 2, 'pause-leader': 5, 'crash-leader': 1, change: 5, campaign: 1 },
    aims: CRASH_POINTS,
    every: OFTEN,
  },
  {
    faults: {
      changes: 5,
      'change-then-fault': 5,
      'drop-leader': 2,
      'propose-twice': 3,
      'isolate-leader': 1,
      split: 1,
    },
    aims: CRASH_POINTS,
    every: OFTEN,
  },
  {
    faults: { duel: 8, isolate: 1, 'crash-leader': 1, change: 1 },
    aims: [['granted'], ['granted', 'asked'], ['persisted']],
    every: OFTEN,
    tight: true,
  },
  {
    faults: { 'change-then-fault': 8, 'propose-twice': 2 },

    aims: [[], ['proposed', 'signed'], ['append', 'appended'], ['appended']],
    every: [150, 400],
  },
  {
    faults: { isolate: 8, change: 2 },
    aims: [[]],
    every: SELDOM,
  },
  {
    faults: { 'late-stand': 1 },
    aims: [[]],
    every: [900],
    tight: true,
    five: true,
  },
  {
    faults: {
      crash: 2,
      'crash-leader': 2,
      pause: 1,
      'pause-leader': 2,
      split: 2,
      isolate: 1,
      'isolate-leader': 2,
      'one-way': 1,
      loss: 1,
      'slow-disk': 1,
      change: 4,
      changes: 1,
      'change-then-fault': 3,
      'drop-leader': 1,
      transfer: 1,
      'step-down': 1,
      campaign: 1,
      duel: 1,
      'propose-twice': 1,
      'restart-all': 1,
      'late-stand': 1,
      lie: 2,
      damage: 1,
    },
    aims: CRASH_POINTS,
    every: OFTEN,
  },
];

/** Numbers of voters. Small clusters are more frequent, because faults affect them most. */
const SIZES = [1, 2, 2, 3, 3, 3, 3, 5, 5, 7] as const;

function timingOf(rng: Rng, tight: boolean): Timing {
  const timeoutMs = millis(rng.pick([400, 500, 600]));
  return {
    ...DEFAULT_TIMING,
    heartbeatMs: (timeoutMs / 5) as Millis,
    timeoutMs,
    staggerMs: millis(tight ? 0 : rng.pick([0, 10, 40])),
    retryMs: millis(20),
    minTermMs: millis(rng.pick([0, 500])),
  };
}

export function planOf(rng: Rng): Plan {
  const { faults, aims, every, tight = false, five = false } = rng.pick(PROFILES);
  const voters = five ? 5 : rng.pick(SIZES);
  const members = five ? 2 : rng.below(3);
  const spare = voters < 3 ? 2 : 1;
  const count = voters + members + spare;
  const peers = Array.from({ length: count }, (_, i) => `n${i + 1}` as PeerId);
  const wild = !five && rng.chance(0.1);
  const lossy = !five && rng.chance(0.5);
  return {
    peers,
    voters,
    members,
    timing: timingOf(rng, tight && !five),
    wild,
    skew: wild ? 0.6 : rng.pick([0, 0.01, 0.08]),
    drop: lossy ? rng.pick([0.005, 0.02, 0.1]) : 0,
    duplicate: lossy ? rng.pick([0, 0.02, 0.1]) : 0,
    delay: five ? 1 : tight ? 8 : rng.pick([0.5, 2, 8]),
    exchangeMs: five ? 2 : rng.pick([2, 20, 600]),
    straggle: !five && rng.chance(0.4) ? rng.pick([0.01, 0.05]) : 0,
    straggleMs: rng.pick([300, 1500, 4000]),
    hold: five ? 0 : rng.pick([0, 0, 0.5, 1]),
    notice: rng.pick([0, 0.5, 1]),
    quick: tight || rng.chance(0.3),
    disk: five ? 0 : rng.pick([0, 0.3]),
    diskMs: rng.pick([5, 20]),
    lateTimer: rng.chance(0.2) ? 0.02 : 0,
    roster: rng.pick(['first', 'first', 'last', 'live'] as const),
    gated: rng.chance(0.3),
    disagree: rng.chance(0.3),
    hazards: Object.fromEntries(
      rng.pick(aims).map((moment) => [moment, rng.pick([0.02, 0.08, 0.2])]),
    ),
    measures: rng.chance(0.5),
    faults: Object.entries(faults) as [Fault, number][],
    everyMs: rng.pick(every),
    chaosMs: rng.pick([4000, 8000, 12000]),
    tagged: 0,
  };
}

/** The faults and requests that hit a resting cluster. */
const IDLE_FAULTS: Weights = {
  wake: 4,
  'wake-some': 3,
  'pause-leader': 3,
  'crash-leader': 2,
  'isolate-leader': 2,
  'one-way': 2,
  pause: 1,
  crash: 1,
  isolate: 1,
  bridge: 1,
  loss: 2,
  change: 2,
  'change-then-fault': 1,
  transfer: 1,
  campaign: 1,
  lie: 2,
};

/** Lets the nodes of most plans rest, and gives some plans long idle periods between faults. */
export function withRest(plan: Plan, rng: Rng): Plan {
  const tagged = rng.pick([0, 0.7, 1, 1, 1]);
  if (tagged === 0 || !rng.chance(0.3)) return { ...plan, tagged };
  const faults = Object.entries(IDLE_FAULTS) as [Fault, number][];
  return { ...plan, tagged, faults, everyMs: rng.pick(SELDOM), chaosMs: 12_000 };
}
