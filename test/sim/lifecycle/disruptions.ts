/** Faults in the middle of a command: a crash, or a faulty host that keeps the link to itself. */
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import type { World } from './world.ts';

type Action = () => Promise<unknown>;

/** Crash points and kinds of message, each with roughly the number of times that it occurs. */
const CRASHES = [
  ['sync', 6],
  ['synced', 6],
  ['sent', 20],
  ['answer', 12],
  ['statement', 1],
  ['statement', 2],
] as const;

/** Runs `action`, and may disrupt it. Returns true if it did. */
export async function maybeDisrupt(
  world: World,
  rng: Rng,
  action: Action,
  probability = world.plan.disruption,
): Promise<boolean> {
  const isDisrupted = rng.chance(probability);
  if (!isDisrupted) await action();
  else if (world.adversary.active.length > 0 && rng.chance(0.5))
    await withholdLink(world, rng, action);
  else await crashDuring(world, rng, action);
  return isDisrupted;
}

/** Often takes down another holder, before a command that needs only a threshold of them. */
export function maybeAbsent(world: World, rng: Rng, by: Host): void {
  const present = rng.shuffled(world.holdersOn(by).filter(({ up }) => up));
  const host = present.find((one) => one !== by && !world.isFaulty(one));
  if (!rng.chance(0.35) || host === undefined || present.length <= world.plan.threshold) return;
  world.say(`${host.name} loses power`);
  host.kill(true);
}

async function crashDuring(world: World, rng: Rng, action: Action): Promise<void> {
  const host = rng.pick(world.honest);
  const [at, times] = rng.pick(CRASHES);
  const restarts = rng.chance(0.4) && host.up;
  world.crash = { host, at, count: 1 + rng.below(times) };
  await action();
  // The crash may also hit the background work that follows the command.
  await world.settle();
  world.crash = undefined;
  if (!restarts || host.up) return;
  world.say(`  ${host.name} restarts`);
  host.start();
}

/** Afterwards, the faulty hosts either deny that they signed, or keep the others waiting. */
export async function withholdLink(world: World, rng: Rng, action: Action): Promise<void> {
  const { adversary } = world;
  const denies = rng.chance(0.8);
  adversary.takeSnapshot();
  world.say(
    `the faulty hosts withhold their statements ${denies ? 'in the next command' : 'from now on'}`,
  );
  await adversary.during('withholding', async () => {
    await action();
    if (denies) await adversary.rollBack();
  });
  if (!denies) adversary.stance = 'withholding';
}
