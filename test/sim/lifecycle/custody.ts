/** The steps of operators who have recovery keys. */
import { command } from './commands.ts';
import { maybeDisrupt } from './disruptions.ts';
import type { Step } from './steps.ts';
import { checkSnapshot } from './truthful.ts';

/** Brings the list up to date on some or all of the hosts. */
export const setList: Step = async (world, rng) => {
  const hosts = rng.shuffled(world.list).slice(0, rng.pick([1, 2, Infinity, Infinity]));
  await maybeDisrupt(world, rng, () => world.recovery.set(hosts));
};

/** Lists a new recovery key for a host. Its previous one may have been lost. */
export const replaceKey: Step = async (world, rng) => {
  const [host] = rng.shuffled(world.online);
  if (host === undefined) return;
  world.say(`recovery keygen ${host.name}`);
  if (rng.chance(0.3) && world.recovery.tryToLose(world.recovery.keysOf(host)))
    world.say('  its earlier recovery keys are lost');
  world.recovery.generate(host);
  await setList(world, rng);
};

export const unlock: Step = async (world, rng) => {
  const hosts = world.online.filter(() => rng.chance(0.6));
  await maybeDisrupt(world, rng, () => world.recovery.unlock(hosts));
};

export const snapshot: Step = async (world, rng) => {
  const [by] = rng.shuffled(world.online);
  if (by === undefined) return;
  await world.snapshots.save(by);
  await world.settle();
  if (world.viewOf(by)?.redundancy?.snapshot?.isCurrent) checkSnapshot(world, by);
};

export const loseSnapshot: Step = (world) => {
  const { snapshots, census } = world;
  if (snapshots.file === undefined || !census.canLose([snapshots.file])) return;
  world.say('the snapshot is lost');
  world.stats.losses++;
  snapshots.file = undefined;
};

/** Restores the hosts that have lost their disks, often with `--hosts` if no other is running. */
export const restoreSnapshot: Step = async (world, rng) => {
  const { snapshots } = world;
  const hosts = world.honest.filter(({ staysDown }) => staysDown && rng.chance(0.9));
  const isTogether = world.online.length === 0 && rng.chance(0.6);
  await maybeDisrupt(world, rng, async () => {
    if (isTogether) await snapshots.restoreAll(hosts);
    else for (const host of hosts) await snapshots.restore(host);
  });
};

/** Restores hosts from a snapshot that predates the key, although another host may have survived. */
export const predate: Step = async (world, rng) => {
  const { snapshots, census } = world;
  const hosts = world.honest.filter(
    (host) => snapshots.coversInitially(host) && rng.chance(host.staysDown ? 0.9 : 0.6),
  );
  // Former holders can deceive a host that has to learn the key again.
  if (world.hasDefector || !census.canLose(hosts.map((host) => census.diskOf(host)))) return;
  const together = hosts.length > 1 && rng.chance(0.6) ? hosts : undefined;
  for (const host of hosts) await snapshots.restoreInitial(host, together);
};

/** Tries `key start` on the restored hosts, without looking at their rules. */
export const forceStart: Step = async (world) => {
  for (const host of world.online.filter((one) => world.entryOf(one)?.isRestored))
    await command(world, host, 'key start', (party) => party.startKey(world.keyId));
};
