/**
 * Fault injection for the election simulator: crashes, pauses, partitions and operator requests.
 */
import type { PeerId, Term } from '../../src/base/brands.ts';
import { equalBytes } from '../../src/base/bytes.ts';
import type { Change, EntryBody } from '../../src/roster/entry.ts';
import { damageDisk, lie, wakeSome } from './byzantine.ts';
import type { SimNode } from './node.ts';
import type { Fault } from './plan.ts';
import { pickWeighted } from './random.ts';
import type { World } from './world.ts';

/** Schedules random faults until the plan's fault phase ends. */
export function scheduleFaults(world: World): void {
  const { plan, rng } = world;
  const until = world.now + plan.chaosMs;
  const next = (): void => {
    if (world.now >= until) return;
    injectFault(world, pickWeighted(rng, plan.faults));
    world.at(rng.exponential(plan.everyMs), next);
  };
  world.at(rng.between(0, 2 * plan.timing.timeoutMs), next);
}

/** Returns the leader with the highest term, if any. */
export function leaderOf(world: World): SimNode | undefined {
  let best: SimNode | undefined;
  for (const node of world.list) {
    if (!node.leads) continue;
    if (best === undefined || node.hard.term > best.hard.term) best = node;
  }
  return best;
}

function injectFault(world: World, fault: Fault): void {
  const { rng, list, plan } = world;
  const { timeoutMs } = plan.timing;
  const leader = leaderOf(world);
  const anyone = rng.pick(list);
  switch (fault) {
    case 'crash':
      anyone.crash();
      return;
    case 'crash-leader':
      leader?.crash();
      return;
    case 'restart-all':
      for (const node of list) node.crash();
      return;
    case 'pause':
      sleep(world, anyone);
      return;
    case 'pause-leader':
      sleep(world, leader ?? anyone);
      return;
    case 'split': {
      const side = list.map(() => rng.chance(0.5));
      cut(world, (a, b) => side[a] !== side[b]);
      return;
    }
    case 'isolate':
      cut(world, (a, b) => a === anyone.index || b === anyone.index);
      return;
    case 'isolate-leader': {
      const one = (leader ?? anyone).index;
      cut(world, (a, b) => a === one || b === one);
      return;
    }
    case 'one-way': {
      const one = (rng.chance(0.6) ? (leader ?? anyone) : anyone).index;
      rng.chance(0.5) ? cut(world, (a) => a === one) : cut(world, (_, b) => b === one);
      return;
    }
    case 'bridge': {
      const one = anyone.index;
      const side = list.map(() => rng.chance(0.5));
      cut(world, (a, b) => a !== one && b !== one && side[a] !== side[b]);
      return;
    }
    case 'loss':
      world.net.loss = rng.pick([0.1, 0.3, 0.5]);
      world.at(rng.exponential(timeoutMs), () => {
        world.net.loss = 0;
      });
      return;
    case 'slow-disk':
      world.slowDisks.set(anyone.index, rng.between(20, 100));
      world.at(rng.exponential(timeoutMs), () => {
        world.slowDisks.delete(anyone.index);
        world.checker.disturbNode(anyone);
      });
      return;
    case 'change':
      requestRandomChange(world, rng.chance(0.8) ? leader : anyone);
      return;
    case 'changes':
      for (let i = 0; i < 4; i++) requestRandomChange(world, leader);
      return;
    case 'change-then-fault':
      changeThenFault(world, leader);
      return;
    case 'drop-leader':
      dropLeader(world, leader);
      return;
    case 'transfer':
      handOver(world, rng.chance(0.8) ? leader : anyone);
      return;
    case 'step-down': {
      const node = rng.chance(0.8) ? leader : anyone;
      if (node === undefined || !node.runs) return;
      const id = `s${world.unique()}`;
      world.checker.disturbNode(node);
      world.checker.requests.submitted(node, id);
      node.feed({ type: 'step-down', id });
      return;
    }
    case 'campaign':
      for (const node of list) {
        if (node.runs && rng.chance(0.5)) campaign(world, node);
      }
      return;
    case 'duel':
      duel(world, leader);
      return;
    case 'late-stand':
      delayTimeoutNow(world, leader);
      return;
    case 'propose-twice':
      requestRandomChange(world, leader);
      for (let i = 0; i < 3; i++) world.at(rng.between(0, 20), () => proposeTwice(world, leader));
      return;
    case 'lie':
      lie(world, anyone, rng.chance(0.5) ? (leader ?? anyone) : rng.pick(list));
      return;
    case 'damage':
      damageDisk(world, anyone);
      return;
    case 'wake':
      anyone.feed({ type: 'wake' });
      return;
    case 'wake-some':
      wakeSome(world, anyone);
      return;
  }
}

function cut(world: World, is: (from: number, to: number) => boolean): void {
  const { rng, plan } = world;
  world.trace(undefined, 'cut');
  world.net.cut(is, rng.chance(plan.notice));
  world.at(rng.exponential(3 * plan.timing.timeoutMs), () => {
    world.trace(undefined, 'heal');
    world.net.heal();
  });
}

function sleep(world: World, node: SimNode): void {
  if (!node.runs) return;
  node.pause();
  world.at(world.rng.exponential(2 * world.plan.timing.timeoutMs), () => node.resume());
}

function campaign(world: World, node: SimNode): void {
  world.checker.disturbNode(node);
  const trigger = world.rng.pick(['discovery', 'manual'] as const);
  world.at(world.rng.between(0, 10), () => node.feed({ type: 'campaign', trigger }));
}

/**
 * Delays a TimeoutNow message while its target is partitioned, and the others elect a leader that
 * changes the roster. The target then receives the new roster, followed by the stale message.
 */
function delayTimeoutNow(world: World, leader: SimNode | undefined): void {
  const { rng, net, plan } = world;
  const voters = leader?.head.facts.voters.filter((voter) => voter !== leader.id) ?? [];
  const target = voters.length < 2 ? undefined : world.nodes.get(rng.pick(voters));
  if (leader === undefined || target === undefined || !leader.runs || !target.runs) return;
  net.holdTimeoutNow = true;
  const id = `t${world.unique()}`;
  world.checker.requests.submitted(leader, id);
  leader.feed({ type: 'transfer', id, force: true, to: target.id });
  net.holdTimeoutNow = false;
  net.cut((a, b) => a === target.index || b === target.index, false);
  // The others notice the crash immediately, so they elect a leader before the target times out.
  for (const { index } of world.list) {
    if (index !== leader.index) net.disconnect(leader.index, index, true);
  }
  leader.crash();
  const { timeoutMs } = plan.timing;
  for (let i = 1; i <= 10; i++) world.at((i * timeoutMs) / 20, () => promote(world));
  world.at(rng.between(0.5, 0.75) * timeoutMs, () => {
    const next = leaderOf(world);
    if (next === undefined || next === target) return net.heal();
    // A new stream replaces the dead one, whose failure one side never noticed.
    net.setOpen(leader.index, target.index, true);
    // Keep the target from the new leader. Followers send nothing that would reveal the new term.
    const pair = target.index + next.index;
    const parts = (a: number, b: number): boolean => a === target.index || b === target.index;
    net.cut((a, b) => parts(a, b) && a + b === pair, false);
    for (const { index } of world.list)
      if (!parts(index, index)) world.syncRosters(target.index, index);
    world.at(rng.between(5, 30), () => net.release(1));
    world.at(rng.between(60, 120), () => net.heal());
  });
}

/** Makes the current leader promote a non-voter, if there is one. */
function promote(world: World): void {
  const leader = leaderOf(world);
  if (leader === undefined || !leader.runs) return;
  const { members, voters } = leader.head.facts;
  const nonVoter = world.plan.peers.find((peer) => members.has(peer) && !voters.includes(peer));
  if (nonVoter !== undefined) requestChange(world, leader, { kind: 'promote', peer: nonVoter });
}

/** Crashes the leader and makes all other nodes campaign at the same instant. */
function duel(world: World, leader: SimNode | undefined): void {
  leader?.crash();
  world.at(2, () => {
    for (const node of world.list) {
      if (!node.runs) continue;
      world.checker.disturbNode(node);
      node.feed({ type: 'campaign', trigger: 'manual' });
    }
  });
}

function handOver(world: World, node: SimNode | undefined): void {
  if (node === undefined || !node.runs) return;
  const { rng, plan } = world;
  const id = `t${world.unique()}`;
  world.checker.requests.submitted(node, id);
  const force = rng.chance(0.5);
  const to = rng.chance(0.5) ? { to: rng.pick(plan.peers) } : {};
  node.feed({ type: 'transfer', id, force, ...to });
}

/** Asks a node for a roster change, which it may refuse. */
export function requestChange(world: World, node: SimNode, change: Change): string {
  const id = `w${world.unique()}`;
  const abandoned = !world.peaceful && world.rng.chance(0.1);
  world.checker.requests.submitted(node, id, change, abandoned);
  node.feed({ type: 'propose', id, change, time: world.unique() });
  if (abandoned) {
    world.at(world.rng.between(0, 20), () => node.feed({ type: 'abandon', id }));
  }
  return id;
}

function requestRandomChange(world: World, node: SimNode | undefined): void {
  if (node === undefined || !node.runs) return;
  const change = drawChange(world, node);
  if (change !== undefined) requestChange(world, node, change);
}

/** Returns a random change that is plausible according to this node's roster. */
function drawChange(world: World, node: SimNode): Change | undefined {
  const { rng, plan } = world;
  const { members, voters } = node.head.facts;
  const outside = plan.peers.filter((peer) => !members.has(peer));
  const nonVoters = plan.peers.filter((peer) => members.has(peer) && !voters.includes(peer));
  const kinds: Change[] = [];
  if (outside.length > 0) {
    kinds.push({ kind: 'admit', peer: rng.pick(outside), role: 'persistent', noVoter: false });
  }
  if (nonVoters.length > 0) {
    const peer = rng.pick(nonVoters);
    kinds.push({ kind: 'promote', peer }, { kind: 'promote', peer });
    if (rng.chance(0.5)) kinds.push({ kind: 'remove', peer, reason: 'removed' });
  }
  // Small voter sets expose the most bugs, so shrink them as often as they grow.
  if (voters.length > 1) {
    kinds.push({ kind: 'demote', peer: rng.pick(voters) });
    kinds.push({ kind: 'remove', peer: rng.pick(voters), reason: 'left' });
  }
  return kinds.length === 0 ? undefined : rng.pick(kinds);
}

/** Fails the leader mid-change, when the entry is partly signed or not yet distributed. */
function changeThenFault(world: World, leader: SimNode | undefined): void {
  if (leader === undefined || !leader.runs) return;
  const { rng } = world;
  requestRandomChange(world, leader);
  if (rng.chance(0.3)) requestRandomChange(world, leader);
  const fault = rng.pick(['crash', 'pause', 'cut', 'one-way', 'cut-some'] as const);
  const one = leader.index;
  const friends = world.list.map(() => rng.chance(0.4));
  const hit = (): void => {
    if (fault === 'crash') leader.crash();
    else if (fault === 'pause') sleep(world, leader);
    else if (fault === 'cut') cut(world, (a, b) => a === one || b === one);
    else if (fault === 'one-way') cut(world, (_, b) => b === one);
    else cut(world, (a, b) => (a === one && !friends[b]) || (b === one && !friends[a]));
  };
  if (rng.chance(0.5)) hit();
  else world.at(rng.between(0, 30), hit);
}

/** Removes or demotes the leader. */
function dropLeader(world: World, leader: SimNode | undefined): void {
  if (leader === undefined || !leader.runs) return;
  const peer = leader.id;
  const demote = world.rng.chance(0.5);
  requestChange(
    world,
    leader,
    demote ? { kind: 'demote', peer } : { kind: 'remove', peer, reason: 'left' },
  );
}

/**
 * Simulates a leader with rolled-back memory, which proposes a second entry under the same ballot
 * to voters that signed the first. Correct voters ignore it, so it is not recorded as a fault.
 */
function proposeTwice(world: World, leader: SimNode | undefined): void {
  if (leader?.state?.role !== 'leader' || leader.state.proposal === null) return;
  const { body } = leader.state.proposal;
  const { term } = leader.hard;
  for (const node of world.list) {
    if (!node.runs || node === leader) continue;
    if (!signedSame(node, leader.id, term, body)) continue;
    const second: EntryBody = { ...body, time: world.unique() };
    node.feed({
      type: 'message',
      from: leader.id,
      message: { type: 'propose', term, body: second },
    });
  }
}

function signedSame(node: SimNode, leader: PeerId, term: Term, body: EntryBody): boolean {
  const { accepted, term: own } = node.hard;
  if (accepted === null || accepted.ballot !== term || own !== term) return false;
  if (node.state?.leader?.leader !== leader || node.head.epoch !== body.epoch - 1) return false;
  return accepted.body.epoch === body.epoch && equalBytes(accepted.body.prev, body.prev);
}
