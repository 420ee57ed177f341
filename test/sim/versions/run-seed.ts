/**
 * Runs the version simulator for one seed: a phase with faults, a quiet phase, and the final
 * convergence checks.
 */
import type { SeedResult } from '../seeds.ts';
import { Violation } from '../violation.ts';
import { CONTENT_SYNC_MS, type Stats } from './checker.ts';
import { scheduleFaults } from './faults.ts';
import { Floors } from './floors.ts';
import { Registers } from './registers.ts';
import { World } from './world.ts';

export interface VersionSeedResult extends SeedResult<Stats> {
  /** The minutes from the last fault until all hosts converged. */
  readonly settled: number;
}

/** The anti-entropy interval. */
const MINUTE = 60_000;

/** Runs one seed. Failures of the code under test are returned as `violation`, never thrown. */
export async function runSeed(seed: number, trace: boolean): Promise<VersionSeedResult> {
  const world = new World(seed, trace);
  const { checker, hosts, plan } = world;
  let violation: Violation | undefined;
  let settled = 0;
  try {
    for (const host of hosts) host.start();
    await world.run(2_000);
    scheduleFaults(world);
    const registers = new Registers(world);
    registers.schedule();
    const floors = world.hasFloors ? new Floors(world) : undefined;
    floors?.schedule();
    await world.run(plan.chaosMs);
    world.trace(undefined, 'faults stop');
    const durable = checker.durableIds();
    world.stopFaults();
    const timeoutMinutes = 6 * hosts.length;
    // Voters complete abandoned conditional writes, with a back-off of up to a minute.
    await world.run(80_000);
    for (; !checker.areEqual(); settled++) {
      if (settled === timeoutMinutes)
        checker.fail(
          'A5',
          `hosts differ after ${timeoutMinutes} quiet minutes${world.ledger.differences()}`,
        );
      await world.run(MINUTE);
    }
    await (floors ? checkFloors(world, floors) : checker.checkConverged(durable));
    await registers.checkConverged(world.rng.pick(hosts).process!.service!);
  } catch (thrown) {
    violation = asViolation(thrown);
    world.trace(undefined, violation.message);
  }
  for (const { process } of hosts) if (process !== undefined) process.dead = true;
  const { events, now, lines } = world;
  const stats = { ...checker.stats, crashes: world.crashes };
  return { seed, violation, events, ms: now, settled, stats, lines };
}

async function checkFloors(world: World, floors: Floors): Promise<void> {
  const { checker, ledger } = world;
  // Long enough for clocks that are behind to reach the retention age, and for the grace period.
  await world.run(15 * MINUTE);
  if (await ledger.lacksContent(checker.services())) await world.run(CONTENT_SYNC_MS);
  if (!checker.areEqual()) checker.fail('A13', `hosts differ again${ledger.differences()}`);
  await ledger.checkConverged(checker.services(), (at) => floors.keptBy(at));
  await floors.checkConverged(world.rng.pick(checker.services()));
}

function asViolation(thrown: unknown): Violation {
  if (thrown instanceof Violation) return thrown;
  const text = thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown);
  return new Violation('ANSWER', `something threw: ${text}`);
}
