/**
 * Runs one seed of the key simulator: a random sequence of honest and adversarial actions, with the
 * invariants checked after each.
 */
import { pickWeighted } from '../random.ts';
import type { SeedResult, Simulator } from '../seeds.ts';
import { Violation } from '../violation.ts';
import { Adversary } from './adversary.ts';
import { recover } from './recovery.ts';
import { type Informed, MILESTONES, type Milestone, World } from './world.ts';

/** The possible numbers of actions in a run. */
const STEPS = [25, 40, 70];
const HOUR_MS = 3_600_000;
/**
 * Operators propose at most this many changes, so that the final recovery still fits in the record.
 */
const MAX_CHANGES = 6;

type Action = () => Promise<void> | void;
type Stats = Record<Milestone, number>;

/**
 * Returns the actions with random weights. They differ per run (swarm testing), so that some runs
 * have long streaks of one action.
 */
function chooseActions(world: World): (readonly [Action, number])[] {
  const { rng, ledger } = world;
  const adversary = new Adversary(world);
  if (rng.chance(0.6)) adversary.corrupt();
  const p = rng.pick([0.6, 0.8, 0.95, 1]);
  const anyHost = () => rng.pick(world.honest());
  const recentSession = () => rng.pick(ledger.sessions.slice(-3));
  const onLiveHost = (action: (host: Informed) => Promise<void>) => async () => {
    const live = world.informed().filter(({ view }) => view.config.spec !== null);
    if (live.length > 0) await action(rng.pick(live));
  };
  const ask = onLiveHost(async (host) => {
    const { spec, number } = host.view.config;
    const proposed = spec && world.randomSpec(spec);
    if (number < MAX_CHANGES && world.isViable(proposed)) await world.propose(host, proposed, p);
  });
  const common: Action[] = [
    onLiveHost((host) => world.deal(host, undefined, p)),
    () => world.gossip(anyHost(), anyHost()),
    () => world.attest(anyHost(), recentSession()),
    () => world.finish(anyHost(), recentSession()),
    () => world.refuse(recentSession()),
    () => adversary.corrupt(),
    () => adversary.offer(),
    () => adversary.offer(),
  ];
  const faults: Action[] = [
    () => world.toggleOffline(anyHost()),
    () => world.restart(anyHost()),
    () => anyHost().failWrite(rng.below(3), rng.chance(0.5)),
    () => world.passTime(rng.pick([1, 12, 30]) * HOUR_MS),
    () => world.setClock(anyHost(), rng.pick([-30, -2, 0, 0, 2, 30]) * HOUR_MS),
    () => world.backUpOrRestore(anyHost()),
  ];
  return [
    [ask, rng.pick([2, 3, 6])],
    ...common.map((action) => [action, rng.pick([1, 1, 2, 6])] as const),
    ...faults.map((action) => [action, rng.pick([0, 0.3, 1])] as const),
  ];
}

const statsOf = (reached: ReadonlySet<Milestone>): Stats =>
  Object.fromEntries(MILESTONES.map((name) => [name, Number(reached.has(name))])) as Stats;

async function runSeed(seed: number): Promise<SeedResult<Stats>> {
  const world = new World(seed);
  let violation: Violation | undefined;
  try {
    await world.begin();
    const actions = chooseActions(world);
    for (let left = world.rng.pick(STEPS); left > 0; left--) {
      await pickWeighted(world.rng, actions)();
      await world.checker.checkCluster();
    }
    await recover(world);
  } catch (error) {
    if (!(error instanceof Violation)) throw new Error(`seed ${seed}`, { cause: error });
    violation = error;
  }
  const { events, elapsedMs, reached, lines } = world;
  return { seed, violation, events, ms: elapsedMs, stats: statsOf(reached), lines };
}

export const KEY_SIMULATOR: Simulator<Stats> = {
  name: 'keys',
  none: statsOf(new Set()),
  runSeed,
  summarize: ({ stats }) => MILESTONES.map((name) => `${stats[name]} with ${name}`).join(', '),
};
