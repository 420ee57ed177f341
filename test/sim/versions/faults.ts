/**
 * Injects faults into the version simulator: crashes, partitions, message loss, clock jumps, and
 * lost or rolled-back disks.
 */
import { Disk } from '../disk.ts';
import { pickWeighted } from '../random.ts';
import type { Host } from './host.ts';
import type { Fault } from './plan.ts';
import { sendRandomRequest } from './requests.ts';
import type { World } from './world.ts';

/** Schedules the plan's faults and client requests. */
export function scheduleFaults(world: World): void {
  const { plan, rng } = world;
  world.peaceful = false;
  for (let at = rng.exponential(plan.everyMs); at < plan.faultsMs;) {
    world.at(at, () => inject(world, pickWeighted(rng, plan.faults)));
    at += rng.exponential(plan.everyMs);
  }
  for (let i = 0; i < (world.hasFloors ? 0 : plan.requests); i++) {
    world.at(rng.between(0, plan.requestsMs), () => sendRandomRequest(world));
  }
}

function inject(world: World, fault: Fault): void {
  const { rng, hosts, net } = world;
  const victim = rng.pick(hosts);
  world.trace(undefined, `fault: ${fault} (${victim.name})`);
  switch (fault) {
    case 'crash':
    case 'power':
      victim.kill(fault === 'power');
      break;
    case 'split': {
      const side = hosts.map(() => rng.chance(0.5));
      cut(world, (a, b) => side[a.index] !== side[b.index]);
      break;
    }
    case 'isolate':
      cut(world, (a, b) => a === victim || b === victim);
      break;
    case 'one-way':
      cut(world, (_, b) => b === victim);
      break;
    case 'loss':
      net.loss = rng.pick([0.2, 0.6]);
      world.at(rng.exponential(20_000), () => {
        net.loss = 0;
      });
      break;
    case 'clock':
      victim.setClock();
      break;
    case 'old-disk':
      restore(world, victim);
      break;
    case 'new-disk':
      replace(world, victim, new Disk());
      break;
  }
}

/**
 * Snapshots a host's disk and restores it later. The host is often isolated at that point, so its
 * new writes reuse feed offsets that its peers have already passed.
 */
function restore(world: World, host: Host): void {
  const { rng } = world;
  const before = new Map(host.disk.contents);
  world.at(rng.exponential(rng.pick([3_000, 30_000])), () => {
    if (world.peaceful) return;
    if (rng.chance(0.7)) cut(world, (a, b) => a === host || b === host);
    replace(world, host, new Disk(before));
  });
}

function replace(world: World, host: Host, disk: Disk): void {
  world.trace(host, `has another disk, with ${disk.keys('i/').length} versions`);
  world.checker.stats.disks++;
  host.replaceDisk(disk);
}

function cut(world: World, isCut: (from: Host, to: Host) => boolean): void {
  const { rng, plan, net } = world;
  net.cut(isCut, rng.chance(plan.notice));
  world.at(rng.exponential(30_000), () => net.cut(() => false, false));
}
