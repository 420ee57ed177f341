/**
 * Runs the election simulator for one seed: first a phase of faults, then a fault-free phase that
 * checks liveness and stability. If the cluster can rest, a last phase fails its resting leader.
 */
import type { PeerId } from '../../src/base/brands.ts';
import type { Change } from '../../src/roster/entry.ts';
import type { Stats } from './checker.ts';
import { leaderOf, requestChange, scheduleFaults } from './faults.ts';
import { withNames } from './hardened/cast.ts';
import { HardenedRun } from './hardened/run.ts';
import type { SimNode } from './node.ts';
import { checkIdleCluster, failRestingLeader } from './rest-phase.ts';
import { majorityOf } from './toy.ts';
import { Violation } from './violation.ts';
import { World, type WorldOptions } from './world.ts';

export interface SeedResult {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly events: number;
  /** Simulated time. */
  readonly ms: number;
  readonly stats: Stats;
  /** Number of refused requests. */
  readonly refusals: number;
  /** The trace, if enabled. */
  readonly lines: readonly string[];
}

/** Runs one seed. Violations and exceptions of the machines are returned rather than thrown. */
export function runSeed(seed: number, options: WorldOptions): SeedResult {
  const hardened = options.hardened ? new HardenedRun(seed) : undefined;
  const world = new World(seed, options, hardened);
  let violation: Violation | undefined;
  try {
    scheduleFaults(world);
    hardened?.start();
    world.run(world.plan.chaosMs + world.plan.timing.timeoutMs);
    if (hardened === undefined) checkLiveness(world);
    else {
      endFaults(world, hardened.survivors());
      hardened.checkLiveness();
    }
  } catch (thrown) {
    violation = asViolation(thrown);
    world.trace(undefined, violation.message);
  }
  const { events, now } = world;
  const lines = hardened ? world.lines.map(withNames) : world.lines;
  const { stats, requests } = world.checker;
  return { seed, violation, events, ms: now, stats, refusals: requests.refusals, lines };
}

function asViolation(thrown: unknown): Violation {
  if (thrown instanceof Violation) return thrown;
  const text = thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown);
  return new Violation('ANSWER', `a machine threw: ${text}`);
}

/** E6, E8: once a majority is connected, a leader is elected and the roster can change. */
function checkLiveness(world: World): void {
  const { plan, checker } = world;
  const alive = survivors(world);
  endFaults(world, alive);
  const faultsEndedAt = world.now;
  // Delayed messages from a dead leader may still arrive and postpone the election.
  const late = plan.straggle > 0 ? plan.straggleMs : 0;
  const timeoutMs = (5 * plan.timing.timeoutMs) / (1 - plan.skew) + 500 + late;
  const isLed = (): boolean => stableLeader(world, alive) !== undefined;
  if (!world.run(timeoutMs, isLed) && hasMajority(alive)) {
    checker.fail('E6', `no leader after ${Math.round(timeoutMs)} ms without faults`);
  }
  if (!canAdmit(world, alive, 'z' as PeerId, timeoutMs) && hasMajority(alive)) {
    checker.fail('E6', 'no roster change succeeds without faults');
  }
  world.run(plan.timing.timeoutMs);
  if (checker.requests.pending.length > 0)
    checker.fail('ANSWER', `no response to ${checker.requests.pending.join()}`);
  if (plan.wild) return;
  // A lagging node may still consider itself a voter and campaign. So may one that followed a liar,
  // until it hears from the leader. Wait for both before forbidding elections.
  const agree = (): boolean =>
    new Set(alive.map((node) => node.head.epoch)).size === 1 &&
    alive.every(({ state }) => state?.role === 'follower' || state?.role === 'leader') &&
    new Set(alive.flatMap((node) => node.state?.leader?.leader ?? [])).size === 1;
  checker.quiet = world.run(plan.timing.timeoutMs, agree) && isLed();
  world.run(3 * plan.timing.timeoutMs);
  // The duplicate of a delayed message takes three times as long.
  checkRest(world, alive, faultsEndedAt + (plan.duplicate > 0 ? 3 : 1) * late);
}

/**
 * E6, E7: an idle cluster rests, and replaces a leader that fails at rest.
 * @param lateUntil the time by which all delayed messages have arrived.
 */
function checkRest(world: World, alive: readonly SimNode[], lateUntil: number): void {
  const { plan, checker } = world;
  if (!alive.every((node) => node.hasTag)) return;
  world.run(Math.max(0, lateUntil - world.now));
  const leader = stableLeader(world, alive);
  if (leader === undefined || !checker.quiet) return;
  const members = alive.filter((node) => leader.head.facts.members.has(node.id));
  // A member with a damaged term does not follow the leader, and may keep it awake.
  if (members.some((node) => node.hard.term !== leader.hard.term)) return;
  checkIdleCluster(world, leader, members);
  const others = members.filter((node) => node !== leader);
  if (!hasMajority(others)) return;
  failRestingLeader(world, leader, others);
  // One election timeout has passed already.
  if (
    !canAdmit(world, others, 'y' as PeerId, (4 * plan.timing.timeoutMs) / (1 - plan.skew) + 500)
  ) {
    checker.fail('E6', 'no roster change succeeds after the resting leader has failed');
  }
  checker.stats.replacedAtRest++;
}

/**
 * Chooses the nodes that stay up: either all, or a subset that is a majority of the newest roster
 * among them.
 */
function survivors(world: World): readonly SimNode[] {
  const { rng, list } = world;
  if (rng.chance(0.6)) return list;
  for (let attempt = 0; attempt < 20; attempt++) {
    const some = list.filter(() => rng.chance(0.6));
    if (hasMajority(some)) return some;
  }
  return list;
}

/**
 * A half-certified entry may still promote a dead node, in which case liveness is not guaranteed.
 */
function hasMajority(nodes: readonly SimNode[]): boolean {
  const newest = [...nodes].sort((a, b) => b.head.epoch - a.head.epoch)[0];
  if (newest === undefined) return false;
  const { voters } = newest.head.facts;
  const ids = new Set(nodes.map((node) => node.id));
  return voters.filter((voter) => ids.has(voter)).length >= majorityOf(voters.length);
}

function endFaults(world: World, alive: readonly SimNode[]): void {
  const { checker } = world;
  world.trace(undefined, `faults end; alive: ${alive.map((node) => node.id).join()}`);
  world.endFaults();
  const inside = new Set(alive.map((node) => node.index));
  for (const node of world.list) if (!inside.has(node.index)) world.killForever(node);
  // This ends all partitions, so heal events that are still scheduled do nothing.
  world.net.heal();
  for (const node of alive) {
    node.resume();
    node.rearm();
    world.restart(node);
  }
  // Nodes dial peers that they do not know yet, and sync rosters first.
  for (const one of alive) {
    for (const other of alive) {
      if (!one.head.facts.members.has(other.id)) world.syncRosters(one.index, other.index);
    }
  }
  // Abandon queued requests so that they cannot promote dead nodes. Signed proposals continue.
  for (const node of alive) {
    for (const id of checker.requests.abandonAll(node)) node.feed({ type: 'abandon', id });
  }
}

/** Returns the leader if a majority of its voters follows it. */
function stableLeader(world: World, alive: readonly SimNode[]): SimNode | undefined {
  const leader = leaderOf(world);
  if (leader === undefined || !alive.includes(leader)) return undefined;
  const { voters } = leader.head.facts;
  const followers = voters.filter((voter) => {
    const led = world.nodes.get(voter)?.state?.leader;
    return led?.leader === leader.id && led.term === leader.hard.term;
  });
  return followers.length >= majorityOf(voters.length) ? leader : undefined;
}

/** Admits a new host, retrying across leader changes. Returns whether that succeeded. */
function canAdmit(
  world: World,
  alive: readonly SimNode[],
  newcomer: PeerId,
  timeoutMs: number,
): boolean {
  const change: Change = { kind: 'admit', peer: newcomer, role: 'observer', noVoter: true };
  const until = world.now + timeoutMs;
  const isDone = (): boolean => {
    const leader = stableLeader(world, alive);
    return leader?.head.facts.members.has(newcomer) === true;
  };
  while (world.now < until) {
    const leader = stableLeader(world, alive);
    if (leader !== undefined) requestChange(world, leader, change);
    if (world.run(world.plan.timing.timeoutMs, isDone)) return true;
  }
  return false;
}
