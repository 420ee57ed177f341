/** Steps in which hosts, disks and the network fail. `Census.canLose` limits the losses. */
import { Disk } from '../disk.ts';
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import { shareRows } from './census.ts';
import { checkErasure } from './secret.ts';
import type { Step } from './steps.ts';
import { checkDisplays } from './truthful.ts';
import { names, type World } from './world.ts';

const DAY_MS = 86_400_000;

export const stop: Step = (world, rng) => {
  const host = rng.pick(world.honest);
  if (host.up) world.say(`${host.name} loses power`);
  host.kill(true);
};

export const split: Step = (world, rng) => {
  world.partition = rng.shuffled(world.list).slice(0, 1 + rng.below(world.plan.hosts >> 1));
  world.say(`a partition cuts off ${names(world.partition)}`);
  world.reconnect();
};

/** Days pass. By then, every running host has had to notice what happened to the shares. */
export const wait: Step = async (world, rng) => {
  const days = rng.pick([2, 2, 7, 40]);
  world.say(`${days} days pass`);
  await world.pass(days * DAY_MS);
  await checkDisplays(world);
  checkErasure(world);
};

export const damage: Step = (world, rng) => damageShare(world, rng, rng.pick(world.honest));

export const damageAll: Step = async (world, rng) => {
  for (const host of rng.shuffled(world.honest)) await damageShare(world, rng, host);
};

/** Corrupts or deletes the row of one share, whether or not the daemon is running. */
async function damageShare(world: World, rng: Rng, host: Host): Promise<void> {
  const isDeleted = rng.chance(0.4);
  const [row, ...others] = rng.shuffled(shareRows(host.disk));
  const copy = world.census.diskOf(host);
  const shares = await world.census.read(host, others);
  if (row === undefined || !world.census.canLose([copy], [{ ...copy, shares }])) return;
  world.say(`row ${row.slice(0, 13)} of ${host.name} is ${isDeleted ? 'deleted' : 'corrupted'}`);
  world.stats.losses++;
  if (isDeleted) host.disk.lose(row);
  else host.disk.damage(row);
  copy.shares = shares;
  // A receipt counts for a minute. A loss within that time is the same as one after the erasure.
  world.skip(60_001);
}

/** Corrupts one row of a host's key states, which the host reads when it restarts. */
export const damageState: Step = (world, rng) => {
  const host = rng.pick(world.honest);
  const [row] = rng.shuffled(host.disk.keys('keys!'));
  const copy = world.census.diskOf(host);
  // Former holders can deceive a host that has to learn the key again.
  if (row === undefined || world.hasDefector || !world.census.canLose([copy])) return;
  world.say(`row ${row.slice(0, 11)} of ${host.name} is corrupted, and the host restarts`);
  world.stats.losses++;
  host.kill(false);
  host.disk.damage(row);
  copy.applied.clear();
  world.authority.forget(host);
  host.start();
};

export const loseDisk: Step = (world, rng) => {
  destroy(world, [rng.pick(world.honest)], 'disks');
};

/** All honest hosts are lost at once. */
export const loseSite: Step = (world) => {
  destroy(world, world.honest, 'disks');
};

/** Operators scrap and remove the hosts that no running host lists as holders. */
export const discard: Step = (world) => {
  const [by] = world.online;
  const holders = world.online.flatMap((host) => world.holdersOn(host));
  const hosts = world.honest.filter(
    (host) => !holders.includes(host) && shareRows(host.disk).length > 0,
  );
  if (by === undefined || !destroy(world, hosts, 'disks and backups')) return;
  for (const host of hosts) world.rosterLog.remove(world.online[0] ?? by, host);
};

function destroy(
  world: World,
  victims: readonly Host[],
  what: 'disks' | 'disks and backups',
): boolean {
  const { census, backups } = world;
  const hosts = victims.filter(({ staysDown }) => !staysDown);
  const files = what === 'disks' ? [] : hosts.map((host) => backups.of(host));
  const keys = what === 'disks' ? [] : hosts.flatMap((host) => world.recovery.keysOf(host));
  const copies = [...hosts.map((host) => census.diskOf(host)), ...files];
  if (hosts.length === 0 || !world.recovery.tryToLose(keys, copies)) return false;
  world.say(`the ${what} of ${names(hosts)} are destroyed`);
  world.stats.losses++;
  for (const host of hosts) {
    host.kill(true);
    host.disk = new Disk();
    host.staysDown = true;
    world.authority.forget(host);
    if (what !== 'disks') backups.discard(host);
  }
  return true;
}
