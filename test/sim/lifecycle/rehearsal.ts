/**
 * The drill "restore a copy while the original lives". Operators restore some holders on spare
 * machines, where the copies recover the key. The copies later reach the cluster, and are destroyed.
 *
 * All machines share one roster, so no host can tell a copy by its roster recovery. That is the worst
 * case, as with a faulty relay. Hosts without a copy may be misled.
 */
import { currentLink, hasPassed } from '../../../src/mpc/certificate/history.ts';
import { hasFlag } from '../../../src/mpc/proposal.ts';
import type { Disk } from '../disk.ts';
import type { Rng } from '../random.ts';
import { Host } from '../sessions/host.ts';
import { command, refreshKey, useKey } from './commands.ts';
import { recoverKey } from './remedies.ts';
import { names, type World } from './world.ts';

const DAY_MS = 86_400_000;

export class Spare extends Host {
  override get name(): string {
    return `${super.name}'`;
  }
}

/**
 * RECOVERABLE: the originals keep a working key, without any command.
 * @param quorum the honest holders with a share in use.
 */
export async function rehearseRestore(
  world: World,
  rng: Rng,
  quorum: readonly Host[],
): Promise<void> {
  const entry = quorum[0] && world.entryOf(quorum[0]);
  if (entry === undefined) return;
  const originals = rng.shuffled(quorum).slice(0, entry.key.threshold + rng.pick([0, 0, 1, 2]));
  for (const host of world.adversary.hosts) host.kill(false);
  world.say(`operators rehearse a restore of ${names(originals)} on spare machines`);
  await restoreCopies(world, rng, originals);
  const [copy] = world.spares;
  const state = copy && world.entryOf(copy)?.state;
  const link = state && currentLink(state).signed;
  if (!copy || !link || link.sid === entry.key.sid || !hasFlag(link.proposal, 'recover'))
    return destroyCopies(world);
  world.stats.rehearsals++;
  // On another branch, a refresh that a third host relays is like one that a rolled-back disk missed.
  if (hasPassed(state, entry.configHash) && rng.chance(0.4)) await refreshKey(world, copy);
  if (rng.chance(0.3)) await world.pass(2 * DAY_MS);

  for (let round = 0; round < 2; round++) {
    world.intruders = rng.shuffled(world.spares).slice(0, 1 + rng.below(originals.length));
    world.say(`the copies ${names(world.intruders)} reach the cluster`);
    world.reconnect();
    await world.settle();
    world.sayStates();
  }
  const record = world.entryOf(copy);
  const reader = rng.pick(world.online);
  await destroyCopies(world);
  if (record?.isPortable) {
    await command(world, reader, 'resolve the certificate of the copies', async () =>
      reader.process?.deps?.keyring.accepted(record.certificate),
    );
  }
  await checkOriginals(world, rng, originals);
  await world.pass(2 * DAY_MS);
  await checkOriginals(world, rng, originals);
}

/** Restores from the snapshot or the backups, which may be outdated, and recovers the key. */
async function restoreCopies(world: World, rng: Rng, originals: readonly Host[]): Promise<void> {
  const { snapshots, backups } = world;
  const isFresh = rng.chance(0.5);
  const hasSnapshots = world.plan.protection !== 'never';
  if (hasSnapshots && (isFresh || !snapshots.file)) await snapshots.save(rng.pick(originals));
  const diskOf = async (host: Host): Promise<Disk | undefined> => {
    if (hasSnapshots) return snapshots.toDisk(host, originals);
    if (isFresh || !backups.of(host)) await backups.save(host);
    const file = backups.of(host);
    return file && backups.toDisk(file);
  };
  for (const host of originals) {
    const disk = await diskOf(host);
    if (disk) world.spares = [...world.spares, new Spare(world, host.index, host.signer, disk)];
  }
  world.reconnect();
  for (const spare of world.spares) spare.start();
  await world.settle();
  if (hasSnapshots) await world.settle();
  else await recoverKey(world, world.spares);
}

async function destroyCopies(world: World): Promise<void> {
  world.say('the copies are destroyed');
  for (const spare of world.spares) spare.kill(true);
  await world.run(20);
  world.spares = [];
  world.intruders = [];
  world.reconnect();
  await world.settle();
}

async function checkOriginals(world: World, rng: Rng, originals: readonly Host[]): Promise<void> {
  await world.census.update();
  world.sayStates();
  const by = rng.pick(originals);
  const key = world.entryOf(by)?.key;
  const areActive = originals.every((host) => world.viewOf(host)?.status === 'active');
  if (!areActive || !key || !(await useKey(world, by, key)))
    world.fail('RECOVERABLE', 'a rehearsed restore has stopped the key of the live cluster');
}
