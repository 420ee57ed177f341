/**
 * RECOVERABLE: daemons do not erase shares that the key needs, and operators who follow the hosts'
 * advice get a working key back, without any help from the faulty hosts.
 */
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import { hasThreshold, isSealed, shareOf } from './census.ts';
import { doctor, useKey } from './commands.ts';
import { followRemedy, restoreHost } from './remedies.ts';
import type { World } from './world.ts';

/** The most remedies that operators may have to follow in a row. */
const MAX_REMEDIES = 6;

/** The budget keeps a threshold of shares from every fault, so only a daemon can have erased it. */
export function checkShares(world: World): void {
  const { census } = world;
  const { copies } = census;
  const bare = copies.find(({ hadSet, seals }) => hadSet && seals.length === 0);
  if (bare) world.fail('RECOVERABLE', `the disk or backup of ${bare.host.name} has lost its seals`);
  if (
    !census.links.some((link) => hasThreshold(copies, link)) &&
    !copies.some((copy) => census.canOpen(copy))
  ) {
    world.fail('RECOVERABLE', 'daemons erased the last threshold of shares');
  }
  for (const host of world.online) {
    const key = world.entryOf(host)?.key;
    const erasedIn = key && census.diskOf(host).erased.get(shareOf(host, key));
    if (key && erasedIn !== undefined && erasedIn <= key.epoch) {
      world.fail('RECOVERABLE', `${host.name} erased its share of the current link`);
    }
  }
}

/** Ends a seed. The key must become usable, also after the adversary has sent all that it kept. */
export async function checkRecovery(
  world: World,
  rng: Rng,
  checkAll: () => Promise<void>,
): Promise<void> {
  const { adversary } = world;
  world.say('-- the faulty hosts go down');
  for (const host of adversary.hosts) {
    host.kill(false);
    host.staysDown = true;
  }
  if (!(await makeUsable(world, rng, checkAll))) return;
  if (adversary.hosts.some((host) => world.isMember(host))) {
    await adversary.offerAll();
    if (!(await makeUsable(world, rng, checkAll))) return;
  }
  world.stats['keys usable at the end']++;
}

/** Returns false if the operators have retired the key. */
async function makeUsable(
  world: World,
  rng: Rng,
  checkAll: () => Promise<void>,
  hasLastResort = true,
): Promise<boolean> {
  // Operators may look at only one host, so the advice of any host must be enough.
  const hosts = rng.shuffled(world.honest);
  for (let remedies = 0; ; remedies++) {
    await checkAll();
    if (world.honest.some((host) => world.viewOf(host)?.status === 'retired')) return false;
    for (const host of world.online.filter((one) => world.viewOf(one)?.status === 'active')) {
      const key = world.entryOf(host)?.key;
      if (key && (await useKey(world, host, key))) return true;
    }
    if (remedies === MAX_REMEDIES) break;
    await world.pass(120_000);
    const adviser = hosts.find((host) => world.entryOf(host) !== undefined);
    if (adviser === undefined) await restoreKey(world);
    if (adviser === undefined || (await followRemedy(world, adviser))) continue;
    // The advice may rest on a measurement that is up to a day old.
    await doctor(world, adviser);
  }
  if (hasLastResort && ((await listSealKeepers(world)) || (await restoreCluster(world))))
    return makeUsable(world, rng, checkAll, false);
  return world.fail(
    'RECOVERABLE',
    'a threshold of shares exists, but the advice does not make the key usable',
  );
}

/** If no host lists the key, operators restore the hosts again from the files that do. */
async function restoreKey(world: World): Promise<void> {
  for (const host of world.honest) await restoreHost(world, host);
}

/** Whether the running holders' newest recovery keys open a threshold of the seals on a host's disk. */
function canUnlock(world: World, host: Host): boolean {
  const { seals } = world.census.diskOf(host);
  const key = world.entryOf(host)?.key;
  if (key === undefined) return false;
  const opens = (holder: Host): boolean =>
    isSealed(seals, holder, key, world.recovery.keysOf(holder)[0]?.recipient);
  return world.online.filter(opens).length >= key.threshold;
}

/** The last resort if the seals are on hosts that `recovery unlock` does not ask: operators list them. */
async function listSealKeepers(world: World): Promise<boolean> {
  const { recovery, online } = world;
  const isListed = ({ id }: Host): boolean => recovery.list.some(({ peerId }) => peerId === id);
  const keepers = online.filter((host) => canUnlock(world, host));
  if (keepers.length === 0 || keepers.some(isListed)) return false;
  world.say('-- operators add the hosts with seals to the recovery list');
  world.stats['last resorts']++;
  for (const host of keepers) recovery.generate(host);
  await recovery.set(online);
  return true;
}

/**
 * The last resort if only seals are left that `recovery unlock` cannot reach: operators restore
 * every host from one snapshot. If they have none that their recovery keys open, they save one from a
 * disk or a backup.
 */
async function restoreCluster(world: World): Promise<boolean> {
  const { census, snapshots, backups } = world;
  if (census.haveShares(census.copies) || world.online.some((host) => canUnlock(world, host)))
    return false;
  const source = [...snapshots.files, ...census.copies].find((copy) => census.canOpen(copy));
  if (source === undefined) return false;
  world.say('-- operators restore the whole cluster');
  world.stats['last resorts']++;
  if (source === backups.of(source.host)) {
    await backups.restore(source.host);
    await world.settle();
  }
  const file = snapshots.files.find((one) => one === source);
  if (file === undefined) await snapshots.save(source.host);
  else snapshots.choose(file);
  await snapshots.restoreAll(world.honest);
  await world.settle();
  return true;
}
