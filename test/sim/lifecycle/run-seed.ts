/** Runs the plan of one seed and checks the outcomes after every step. Shrinks a plan that fails. */
import { createRng, type Rng } from '../random.ts';
import type { SeedResult } from '../seeds.ts';
import { asViolation } from '../sessions/cluster.ts';
import type { Violation } from '../violation.ts';
import { createKey } from './creation.ts';
import { runDrills } from './drills.ts';
import type { Plan } from './plan.ts';
import { checkRecovery, checkShares } from './recoverable.ts';
import { restoreHost } from './remedies.ts';
import { checkSecrecy, stealShares } from './secret.ts';
import { STEPS } from './steps.ts';
import { checkAdvice, checkProtection } from './truthful.ts';
import { type Detail, type Stats, World } from './world.ts';

/** A failure of the code under test is returned as a violation, never thrown. */
export async function runPlan(plan: Plan, detail: Detail): Promise<SeedResult<Stats>> {
  const world = new World(plan, detail);
  const { seed, profile, threshold, holders, suite, steps } = plan;
  let violation: Violation | undefined;
  try {
    world.say(
      `-- profile ${profile}, ${threshold}-of-${holders} ${suite}, protected ${plan.protection}, steps: ${steps.map(({ kind }) => kind).join(' ')}`,
    );
    await createKey(world, createRng(seed + 2 ** 30));
    await checkAll(world);
    if (plan.hasBackups) for (const host of world.online) await world.backups.save(host);
    if (plan.hasSnapshot) await STEPS.snapshot(world, createRng(seed));
    world.adversary.takeSnapshot();
    for (const step of steps) {
      await STEPS[step.kind](world, createRng(step.seed));
      await checkAll(world);
      world.adversary.takeSnapshot();
    }
    await finish(world, createRng(seed + 2 ** 29));
  } catch (thrown) {
    violation = asViolation(thrown);
    world.say(violation.message);
  }
  for (const { process } of world.list) if (process !== undefined) process.dead = true;
  const { events, now, stats, lines } = world;
  return { seed, violation, events, ms: now, stats, lines };
}

/** All honest hosts return. The adversary then tries to use the key, and the operators after it. */
async function finish(world: World, rng: Rng): Promise<void> {
  const { adversary } = world;
  if (rng.chance(0.3)) await STEPS.wait(world, rng);
  world.say('-- operators start or restore all hosts; faulty hosts are two-faced');
  adversary.stance = 'two-faced';
  world.partition = [];
  world.reconnect();
  if (world.snapshots.file && rng.chance(0.5)) await STEPS.restoreSnapshot(world, rng);
  for (const host of world.honest) {
    if (host.staysDown) await restoreHost(world, host);
    host.start();
  }
  await checkAll(world);
  if (world.authority.isRestricted && adversary.active.length > 0) {
    await STEPS.publish(world, rng);
    await STEPS.misuse(world, rng);
    // A faulty host's own service obeys the rules that it knows.
    await adversary.rollBack(adversary.snapshots[0]);
    await STEPS.misuse(world, rng);
    await adversary.offerAll();
    await STEPS.misuse(world, rng);
  }
  await checkRecovery(world, rng, () => checkAll(world));
  stealShares(world, rng);
  checkSecrecy(world);
  await runDrills(world, rng);
}

async function checkAll(world: World): Promise<void> {
  await world.settle();
  await world.census.update();
  world.sayStates();
  checkShares(world);
  checkSecrecy(world);
  world.authority.checkConfigurations();
  world.authority.spread();
  checkAdvice(world);
  checkProtection(world);
}

/** Delta debugging: removes ever shorter runs of steps while the same violation remains. */
export async function shrink(plan: Plan): Promise<Plan> {
  const outcomeOf = async (steps: Plan['steps']): Promise<string | undefined> =>
    (await runPlan({ ...plan, steps }, 'none')).violation?.message.replace(/\d+/g, '');
  let { steps } = plan;
  const wanted = await outcomeOf(steps);
  for (let size = steps.length >> 1; size > 0; size >>= 1) {
    for (let at = steps.length - size; at >= 0; at -= size) {
      const fewer = steps.toSpliced(at, size);
      if ((await outcomeOf(fewer)) === wanted) steps = fewer;
    }
  }
  return { ...plan, steps };
}
