/**
 * Fault injection and workload for the session simulator: crashes, partitions, disk faults, cloned
 * hosts and client requests.
 */

import { Disk } from '../disk.ts';
import { pickWeighted } from '../random.ts';
import type { Cluster } from './cluster.ts';
import { scheduleBursts } from './groups/bursts.ts';
import type { Host } from './host.ts';
import type { Fault, Plan } from './plan.ts';
import type { Process } from './process.ts';
import {
  messageOf,
  requestKey,
  requestRefresh,
  requestRepair,
  requestReshare,
  requestSignature,
} from './requests.ts';
import type { World } from './world.ts';

/** Schedules the plan's faults and client requests. */
export function scheduleChaos(world: World): void {
  const { plan, rng } = world;
  world.peaceful = false;
  world.hasItemFaults = true;
  for (let at = rng.exponential(plan.everyMs); at < plan.chaosMs;) {
    world.at(at, () => injectFault(world, pickWeighted(rng, plan.faults)));
    at += rng.exponential(plan.everyMs);
  }
  // Start a clone early, because it endangers a key generation only if it is there from the start.
  if (plan.faults.some(([fault]) => fault === 'clone')) world.at(1, () => cloneHost(world));
  for (let i = 0; i < plan.keygens; i++) {
    world.at(rng.between(80, 80 + plan.chaosMs / 4), () => randomKeygen(world));
  }
  for (let i = 0; i < plan.refreshes; i++) {
    world.at(rng.between(0, plan.chaosMs / 3), () => randomRefresh(world));
  }
  for (let i = 0; i < plan.reshares; i++) {
    world.at(rng.between(0, plan.chaosMs / 2), () => randomReshare(world));
  }
  for (let i = 0; i < plan.repairs; i++) {
    const at = rng.between(0, plan.chaosMs / 2);
    world.at(at, () => loseShare(world));
    for (const later of [1, 2]) {
      world.at(at + later * rng.between(50, 300), () => randomRepair(world));
    }
  }
  for (let i = 0; i < plan.requests; i++) {
    world.at(rng.between(0, (2 * plan.chaosMs) / 3), () => randomSignature(world));
  }
  if (plan.bursts !== undefined) scheduleBursts(world, plan.bursts);
}

/** Returns the processes that can currently serve requests. */
const serving = (world: World): readonly Process[] =>
  world.list.flatMap(({ process }) =>
    process?.party !== undefined && process.runs ? [process] : [],
  );

function randomKeygen(world: World): void {
  const { rng, plan, list } = world;
  const all = serving(world);
  if (all.length === 0) return;
  const { host } = rng.pick(all);
  // Pick only original hosts, because a clone has the same identity.
  const parties = rng.shuffled(list.slice(0, plan.hosts)).slice(0, plan.holders);
  const proposer = parties.includes(host) || rng.chance(0.3) ? host : rng.pick(parties);
  if (proposer.process?.party === undefined || !proposer.runs) return;
  requestKey(world, proposer.process, plan.threshold, parties);
}

function randomSignature(world: World): void {
  const { rng, plan } = world;
  const all = serving(world);
  if (all.length === 0) return;
  const process = rng.pick(all);
  const keys = process.deps?.keyring.list() ?? [];
  if (keys.length === 0) return;
  const { key } = rng.pick(keys);
  const message = messageOf(rng.below(plan.messages));
  requestSignature(world, process, key, message, { fresh: rng.chance(0.1) });
}

function randomRefresh(world: World): void {
  const all = serving(world).flatMap((process) => {
    const [entry] = process.deps?.keyring.list() ?? [];
    return entry === undefined ? [] : [{ process, key: entry.key }];
  });
  if (all.length === 0) return;
  const { process, key } = world.rng.pick(all);
  requestRefresh(world, process, key);
}

function randomReshare(world: World): void {
  const { rng, plan, list } = world;
  const all = serving(world).flatMap((process) => {
    const [entry] = process.deps?.keyring.list() ?? [];
    return entry === undefined ? [] : [{ process, key: entry.key }];
  });
  if (all.length === 0) return;
  const { process, key } = rng.pick(all);
  const originals = rng.shuffled(list.slice(0, plan.hosts));
  const count = 2 + rng.below(plan.hosts - 1);
  const threshold = 2 + rng.below(count - 1);
  requestReshare(world, process, key, threshold, originals.slice(0, count));
}

/** Deletes one holder's share from its disk, provided that enough other holders remain. */
function loseShare(world: World): void {
  const { rng, plan, list, checker } = world;
  if (plan.holders === plan.threshold || checker.suspects.size > 0) return;
  const host = rng.pick(list.slice(plan.liar ? 1 : 0, plan.holders));
  host.kill(false);
  checker.losses.deleteShare(host);
}

function randomRepair(world: World): void {
  const { rng, checker } = world;
  const [loss] = checker.losses.list;
  const all = serving(world).flatMap((process) => {
    const entry = loss === undefined ? undefined : process.deps?.keyring.byId(loss.keyId);
    return entry === undefined ? [] : [{ process, key: entry.key }];
  });
  if (loss === undefined || all.length === 0) return;
  const { process, key } = rng.pick(all);
  requestRepair(world, process, key, loss.host);
}

function injectFault(world: World, fault: Fault): void {
  if (world.peaceful) return;
  const target = world.rng.pick(world.list);
  world.trace(undefined, `fault: ${fault} (${target.name})`);
  switch (fault) {
    case 'cancel': {
      const call = world.requests.at(-1);
      if (call?.response === undefined) call?.abort.abort();
      return;
    }
    case 'restore':
      restore(world);
      return;
    case 'clone':
      cloneHost(world);
      return;
    default:
      strike(world, fault, target);
  }
}

/** The faults of a process, a disk or the network that end by themselves. */
export type PassingFault = Exclude<Fault, 'cancel' | 'restore' | 'clone'>;

type Struck = Cluster & { readonly plan: Pick<Plan, 'notice'> };

export function strike(world: Struck, fault: PassingFault, target: Host): void {
  const { rng, list, net } = world;
  switch (fault) {
    case 'crash':
    case 'power':
      target.kill(fault === 'power');
      return;
    case 'pause':
      target.pause();
      world.at(rng.exponential(700), () => target.resume());
      return;
    case 'split': {
      const side = list.map(() => rng.chance(0.5));
      cut(world, (a, b) => side[a] !== side[b]);
      return;
    }
    case 'isolate':
      cut(world, (a, b) => a === target.index || b === target.index);
      return;
    case 'one-way':
      cut(world, (_, b) => b === target.index);
      return;
    case 'loss':
      net.loss = rng.pick([0.2, 0.5]);
      world.at(rng.exponential(400), () => {
        net.loss = 0;
      });
      return;
    case 'full-disk':
      target.disk.full = true;
      world.at(rng.exponential(300), () => {
        target.disk.full = false;
      });
      return;
    case 'replay':
      for (let i = 0; i < 10 && net.frames.length > 0; i++) net.replay(rng.pick(net.frames));
      return;
  }
}

function cut(world: Struck, shouldCut: (from: number, to: number) => boolean): void {
  const { rng, plan, net } = world;
  net.cut(shouldCut, rng.chance(plan.notice));
  world.at(rng.exponential(800), () => net.heal());
}

/** Snapshots the first host's disk and restores the snapshot later. */
function restore(world: World): void {
  const host = world.list[0] as Host;
  const old = new Map(host.disk.contents);
  world.at(world.rng.exponential(300), () => {
    if (world.peaceful) return;
    host.kill(false);
    host.disk = new Disk(old);
    world.checker.suspects.add(host.id);
    world.trace(host, 'was restored from an old disk');
  });
}

/**
 * Starts a clone of the first host on a copy of its disk. Usually each of the two reaches half of
 * the peers.
 */
function cloneHost(world: World): void {
  if (world.checker.suspects.size > 0) return;
  const host = world.list[0] as Host;
  world.checker.suspects.add(host.id);
  const copy = world.addHost(host.signer, new Disk(host.disk.contents));
  world.trace(copy, `is a clone of ${host.name}`);
  copy.start();
  const others = world.rng.shuffled(world.list.filter(({ id }) => id !== host.id));
  const near = new Set(others.filter((_, i) => i % 2 === 0).map(({ index }) => index));
  const apart = (a: number, b: number): boolean => {
    const isOne = a === host.index || b === host.index;
    const isOther = a === copy.index || b === copy.index;
    const third = a === host.index || a === copy.index ? b : a;
    return isOne !== isOther && near.has(third) === isOther;
  };
  if (world.rng.chance(0.8)) world.net.cut(apart, true);
}
