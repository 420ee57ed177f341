/**
 * The random scenario of one seed. It uses swarm testing (Groce et al., 2012): a seed enables only
 * some kinds of step, so that rare combinations of them occur often. The plan fixes only the kind of
 * each step. Its hosts and arguments are chosen when it runs, with the step's own generator, so the
 * other steps keep their choices when one is removed.
 */
import { crc32 } from 'node:zlib';
import type { Guard } from '../../../src/mpc/types.ts';
import { createRng, pickWeighted } from '../random.ts';
import type { Conditions } from '../sessions/plan.ts';
import { BASIC_STEPS, STEPS, type StepKind } from './steps.ts';

const PROTECTIONS = [
  'before creation',
  'before creation',
  'after creation',
  'after creation',
  'after creation',
  'host by host',
] as const;

export interface Plan extends Conditions {
  readonly seed: number;
  readonly profile: string;
  /** `ed25519` is the toy suite. `tdh2` is the real one, which is much slower. */
  readonly suite: 'ed25519' | 'tdh2';
  readonly hosts: number;
  readonly threshold: number;
  /** The first `holders` hosts hold the new key. */
  readonly holders: number;
  /** The indices of the faulty hosts. */
  readonly faulty: readonly number[];
  /** When the hosts get their recovery lists. */
  readonly protection: 'never' | (typeof PROTECTIONS)[number];
  /** Whether the operators save a snapshot once the key exists. */
  readonly hasSnapshot: boolean;
  readonly isImported: boolean;
  /** Whether the operators back up all hosts once the key exists. */
  readonly hasBackups: boolean;
  /** The probability that a crash or a faulty host disrupts a command. */
  readonly disruption: number;
  readonly steps: readonly { readonly kind: StepKind; readonly seed: number }[];
  /** Whether the adversary adds superfluous links to the genuine certificates that it sends. */
  readonly isPadding: boolean;
  /** If set, operators restrict the key with this guard instead of a size limit. */
  readonly guard?: Guard;
  readonly isCreatedGuarded?: boolean;
}

/** Fewer than a threshold of holders are faulty, and at least a threshold are honest. */
type Shape = readonly [threshold: number, holders: number, faulty: number];

const HONEST: readonly Shape[] = [
  [2, 2, 0],
  [2, 3, 0],
  [2, 3, 0],
  [2, 3, 0],
  [3, 4, 0],
  [3, 5, 0],
];
const FAULTY: readonly Shape[] = [
  [2, 3, 1],
  [2, 3, 1],
  [2, 3, 1],
  [2, 3, 1],
  [2, 4, 1],
  [3, 4, 1],
];
const ANY = [...HONEST, ...FAULTY];

interface Profile {
  readonly name: string;
  readonly shapes: readonly Shape[];
  /** The weights of the steps that are always enabled. */
  readonly steps: Readonly<Partial<Record<StepKind, number>>>;
  /** The probability that each other kind of step is enabled too. @default 0.1 */
  readonly others?: number;
  /** The choices for the first step, if the others have little effect without it. */
  readonly openings?: readonly StepKind[];
  /** The choices for the step after that. */
  readonly sequels?: readonly StepKind[];
  /** The values that `Plan.disruption` can take. */
  readonly disruptions?: readonly number[];
}

const PROFILES: readonly Profile[] = [
  { name: 'anything', shapes: ANY, steps: { start: 2, remedy: 1 }, others: 0.5 },
  {
    name: 'backups',
    shapes: ANY,
    steps: {
      refresh: 2,
      backup: 3,
      loseDisk: 2,
      loseSite: 1,
      restore: 2,
      remedy: 1,
      start: 1,
      wait: 1,
    },
    openings: ['refresh', 'refresh', 'backup'],
  },
  {
    name: 'moves',
    shapes: [...ANY, ...FAULTY],
    steps: { reshare: 1.5, discard: 4, start: 1.5, wait: 1, publish: 1 },
    openings: ['reshare', 'swap'],
    disruptions: [0.3, 0.9, 0.9],
  },
  {
    name: 'decay',
    shapes: ANY,
    steps: { damage: 3, wait: 2, repair: 1, remedy: 1, refresh: 1, backup: 1, start: 1, use: 1 },
  },
  {
    name: 'rules',
    shapes: FAULTY,
    steps: {
      rules: 1,
      retire: 0.3,
      stop: 1,
      wait: 3,
      start: 1,
      lie: 1,
      rollBack: 1,
      misuse: 1.5,
      publish: 1,
      forge: 1.5,
      stall: 1,
    },
    openings: ['rules'],
  },
  {
    name: 'roster',
    shapes: FAULTY,
    steps: { expel: 1, remove: 1, remedy: 3, refresh: 1, stop: 1, start: 1, use: 1 },
  },
  {
    name: 'rivals',
    shapes: [
      [2, 3, 1],
      [2, 3, 1],
      [3, 4, 1],
      [3, 4, 1],
      [3, 4, 1],
      [3, 5, 2],
    ],
    steps: { stall: 1.5, publish: 0.5, replay: 2, extract: 3, refresh: 0.5, wait: 0.5 },
    openings: ['stall'],
  },
  {
    name: 'recoveries',
    shapes: ANY,
    steps: {
      recover: 2,
      refresh: 1,
      rules: 1,
      damage: 2,
      split: 1,
      start: 2,
      publish: 1,
      misuse: 1,
    },
  },
  {
    name: 'defectors',
    shapes: [[2, 3, 1]],
    steps: {
      defect: 4,
      deceive: 4,
      reshare: 0.5,
      stop: 0.7,
      damage: 0.7,
      expel: 0.5,
      rewrite: 3,
      recover: 1,
    },
    openings: ['swap', 'swap', 'abandon'],
    others: 0.02,
    disruptions: [0],
  },
  {
    name: 'rewinds',
    shapes: [[2, 3, 1]],
    steps: {
      tryRules: 1,
      damageAll: 1.5,
      recover: 1,
      remedy: 1,
      publish: 2,
      wait: 0.5,
      backup: 0.2,
    },
    openings: ['recover'],
    others: 0.02,
    disruptions: [0, 0, 0.3],
  },
];

/** The profiles that need recovery keys. */
const PROTECTED_PROFILES: readonly Profile[] = [
  {
    name: 'impostors',
    shapes: [...HONEST, ...ANY],
    steps: {
      steal: 1,
      refresh: 1,
      askRepair: 1.5,
      joinRefresh: 1.5,
      joinReshare: 1.2,
      joinRecovery: 0.7,
      wiretap: 1,
      damage: 0.7,
      start: 1,
    },
    openings: ['refresh'],
    others: 0.04,
  },
  {
    name: 'forgers',
    shapes: [...HONEST, ...ANY],
    steps: {
      steal: 2.5,
      refresh: 1.5,
      outvote: 1,
      stuffBallot: 3,
      counterfeit: 2,
      rules: 0.5,
      start: 1,
    },
    openings: ['refresh'],
    others: 0.04,
  },
  {
    name: 'disasters',
    shapes: [...HONEST, ...ANY],
    steps: {
      loseSite: 0.7,
      loseDisk: 1,
      restore: 1.5,
      restoreSnapshot: 2,
      snapshot: 0.3,
      forceStart: 1,
      vouch: 1,
      joinRecovery: 1,
      remedy: 1,
      refresh: 0.5,
      backup: 0.2,
    },
    openings: ['rules', 'rules', 'refresh'],
    sequels: ['loseSite', 'loseSite', 'loseSite', 'loseDisk'],
    others: 0.04,
    disruptions: [0, 0, 0.3],
  },
  {
    name: 'seals',
    shapes: ANY,
    steps: {
      refresh: 1.5,
      damageAll: 2,
      loseDisk: 1.5,
      unlock: 1,
      snapshot: 1,
      loseSnapshot: 0.5,
      predate: 1.5,
      wait: 0.7,
      restoreSnapshot: 1,
      backup: 0.3,
      remedy: 1,
      start: 1,
    },
    others: 0.04,
  },
  {
    name: 'lists',
    shapes: ANY,
    steps: {
      replaceKey: 2,
      setList: 1,
      snapshot: 1.5,
      refresh: 1,
      reshare: 1,
      damage: 1,
      loseDisk: 0.7,
      restoreSnapshot: 1,
      vouch: 0.7,
      exploitOmission: 0.7,
      start: 1,
      wait: 0.5,
    },
    others: 0.04,
  },
];

/** Blocks of this many seeds without and with recovery keys alternate. */
const BLOCK = 360;

const hasRecoveryKeys = (seed: number): boolean => seed % (2 * BLOCK) >= BLOCK;

/** From 10,000,000, runs of 20 seeds with and without users alternate. Each run has every profile. */
const hasUsers = (seed: number): boolean => (seed < 10_000_000 ? seed > 1_000_000 : seed % 40 < 20);

/** Seeds take these profiles in turn, so `--stride` with their number stays within one profile. */
export const profilesOf = (seed: number): readonly Profile[] =>
  hasRecoveryKeys(seed) ? [...PROFILES, ...PROTECTED_PROFILES, ...PROTECTED_PROFILES] : PROFILES;

const CONDITIONS: Omit<Conditions, 'gossip'> = {
  ttlMs: 3_000,
  skew: 0,
  pools: false,
  interleaves: false,
  disk: 0,
  diskMs: 0,
  drop: 0,
  duplicate: 0,
  delay: 2,
  straggle: 0,
  straggleMs: 0,
};

export function planOf(seed: number): Plan {
  const rng = createRng(~seed);
  const isProtected = hasRecoveryKeys(seed);
  const profiles = profilesOf(seed);
  const {
    name,
    shapes,
    steps,
    others = 0.1,
    openings,
    sequels,
    disruptions = [0, 0.3, 0.7],
  } = profiles.at(seed % profiles.length) as Profile;
  const [threshold, holders, faulty] = rng.pick(shapes);
  const suite = holders <= 3 && rng.chance(0.03) ? 'tdh2' : 'ed25519';
  const protection = isProtected ? rng.pick(PROTECTIONS) : 'never';
  const weights = (Object.keys(isProtected ? STEPS : BASIC_STEPS) as StepKind[]).map((kind) => {
    if (kind === 'setList' && protection === 'host by host') return [kind, 3] as const;
    if (kind === 'predate' && protection !== 'before creation') return [kind, 0] as const;
    // Each kind has its own generator, so that a new kind changes only the seeds that enable it.
    const own = createRng(crc32(`${kind} ${seed}`));
    // A retirement leaves little to test in the rest of the seed.
    const optional = kind === 'retire' ? 0.2 : 1;
    return [kind, steps[kind] ?? (own.chance(others) ? optional : 0)] as const;
  });
  const isEnabled = (kind: StepKind): boolean => new Map(weights).get(kind) !== 0;
  const firstSteps = [...(isProtected ? [['steal'] as const] : []), openings, sequels];
  const kindOf = (choices: readonly StepKind[] | undefined): StepKind =>
    choices ? rng.pick(choices) : pickWeighted(rng, weights);
  return {
    ...CONDITIONS,
    seed,
    profile: name,
    suite,
    hosts: Math.min(6, holders + (isEnabled('reshare') ? 2 : rng.pick([0, 0, 1]))),
    threshold,
    holders,
    faulty: rng.shuffled([...Array(holders).keys()]).slice(0, faulty),
    isImported: suite === 'ed25519' && rng.chance(0.3),
    hasBackups: rng.chance(isEnabled('backup') ? 0.9 : 0.2),
    disruption: rng.pick(disruptions),
    gossip: rng.pick([0, 1]),
    // Short sequences find more per second of processor time.
    steps: Array.from({ length: 8 + Math.floor(23 * rng.next() ** 3) }, (_, i) => ({
      kind: kindOf(firstSteps[i]),
      seed: rng.below(2 ** 31),
    })),
    isPadding: rng.chance(0.5),
    protection,
    // Only the channel of a protected key relies on the order.
    isOrdered: isProtected,
    hasSnapshot: isProtected && rng.chance(isEnabled('snapshot') ? 0.8 : 0.4),
    ...(hasUsers(seed) && {
      guard: { approvals: rng.pick([0, 1, 2, 2]) },
      isCreatedGuarded: rng.chance(name === 'rules' ? 0.1 : 0.6),
    }),
  };
}
