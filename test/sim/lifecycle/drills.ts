/**
 * Drills: operations that must work in whatever state a seed has left the key. They come last,
 * because they destroy that state. The faulty hosts are down when they begin.
 */
import { MAX_LINKS } from '../../../src/mpc/certificate/encoding.ts';
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import { STANCES } from './adversary.ts';
import { misuse } from './attacks.ts';
import { holds, shareOf, shareRows } from './census.ts';
import { approveChanges, command, denyChanges, repairKey, reshareKey } from './commands.ts';
import { rehearseRestore } from './rehearsal.ts';
import { readKeyShow, setListIfAdvised } from './remedies.ts';
import { names, type World } from './world.ts';

/** How often operators run a command before they give up. */
const ATTEMPTS = 4;

export async function runDrills(world: World, rng: Rng): Promise<void> {
  world.say('-- drills');
  await repairShares(world, rng);
  await rng.pick([evictFaulty, evictFaulty, restoreAlone])(world, rng);
  if (rng.chance(0.6)) await rehearseRestore(world, rng, quorumOf(world));
  await wipeShares(world, rng);
}

/** The honest holders with a share in use. Empty if they are too few, or if any hosts disagree. */
function quorumOf(world: World): readonly Host[] {
  const [first, ...others] = world.online.flatMap((host) => world.entryOf(host) ?? []);
  if (first === undefined) return [];
  const { key, configHash } = first;
  if (others.some((one) => one.configHash !== configHash || one.key.sid !== key.sid)) return [];
  const hosts = world.online.filter(
    (host) => world.viewOf(host)?.status === 'active' && holds(world.census.diskOf(host), key),
  );
  return hosts.length >= key.threshold ? hosts : [];
}

/** Repeats a command until it has had its effect. */
async function insist(
  world: World,
  goal: string,
  run: () => Promise<unknown>,
  isDone: () => boolean,
): Promise<void> {
  world.stats.drills++;
  for (let attempt = 0; !isDone(); attempt++) {
    if (attempt === ATTEMPTS)
      world.fail('RECOVERABLE', `a threshold of honest holders cannot ${goal}`);
    world.advisedWaitMs = 0;
    readKeyShow(world, world.online);
    world.unsettled = [];
    await run();
    const [by] = quorumOf(world);
    for (const host of world.hostsOf([...new Set(world.unsettled)])) {
      const isLost = world.isFaulty(host) || !host.up;
      if (by && isLost && world.isMember(host)) world.rosterLog.remove(by, host);
    }
    // A host that has just begun to protect the key asks for its operator's approval again.
    if (await setListIfAdvised(world)) await approveChanges(world);
    // Holders that refused the change get it again later, and their operators then approve it.
    if (world.advisedWaitMs > 0 && !(await world.run(world.advisedWaitMs + 60_000, isDone)))
      await approveChanges(world);
    await world.run(60_000, isDone);
  }
}

function startFaulty(world: World): void {
  for (const host of world.adversary.hosts) {
    host.staysDown = false;
    host.start();
  }
}

/** RECOVERABLE: a threshold of shares is enough to repair all the others. */
async function repairShares(world: World, rng: Rng): Promise<void> {
  const [by] = rng.shuffled(quorumOf(world));
  if (by === undefined) return;
  const needsRepair = (host: Host): boolean =>
    ['lost', 'stale'].includes(world.viewOf(host)?.status ?? '');
  for (const host of rng.shuffled(world.online).filter(needsRepair))
    await insist(
      world,
      `repair ${host.name}`,
      async () => {
        await world.recovery.unlock([host], false);
        await repairKey(world, by, host);
      },
      () => !needsRepair(host),
    );
}

/** RECOVERABLE: whatever the faulty holders did or do, the honest ones can reshare without them. */
async function evictFaulty(world: World, rng: Rng): Promise<void> {
  const holders = quorumOf(world);
  const [by] = rng.shuffled(holders);
  const entry = by && world.entryOf(by);
  if (!by || !entry) return;
  const faulty = (): readonly Host[] => world.holdersOn(by).filter((host) => world.isFaulty(host));
  // The operators' own changes may fill the certificate, with two links each.
  if (faulty().length === 0 || 2 * (entry.changeCount + 1) >= MAX_LINKS) return;
  await denyChanges(world);
  world.adversary.stance = rng.pick(STANCES);
  world.say(`the faulty hosts return, and are ${world.adversary.stance}`);
  startFaulty(world);
  await world.settle();
  // A reshare needs a majority of the holders that are members, so operators remove the rest first.
  const others = (): readonly Host[] =>
    world.holdersOn(by).filter((host) => world.isMember(host) && !holders.includes(host));
  if (others().length >= holders.length) {
    for (const host of faulty().filter((one) => world.isMember(one)))
      world.rosterLog.remove(by, host);
    await world.settle();
    if (others().length >= holders.length) return;
  }
  await insist(
    world,
    `remove ${names(faulty())} from the key`,
    () => reshareKey(world, by, entry.key.threshold, holders),
    // A change that operators approved earlier may complete instead.
    () => world.entryOf(by)?.configHash !== entry.configHash,
  );
}

/** AUTHORIZED: a restore does not lift a restriction, even if only faulty hosts are reachable. */
async function restoreAlone(world: World, rng: Rng): Promise<void> {
  const { adversary, authority, backups } = world;
  const host = rng.shuffled(world.online).find((one) => backups.of(one));
  if (host === undefined || !authority.isRestricted || world.hasDefector) return;
  world.stats.drills++;
  world.say('all honest hosts stop, and the faulty hosts return');
  for (const one of world.honest) one.kill(false);
  startFaulty(world);
  await adversary.rollBack(
    rng.chance(0.5) ? adversary.snapshots[0] : rng.pick(adversary.snapshots),
  );
  await authority.keepBound(host, () => backups.restore(host));
  await world.settle();
  await misuse(world, rng);
}

/** SECRET: `key retire --wipe` leaves no share or seal on the disk. */
async function wipeShares(world: World, rng: Rng): Promise<void> {
  const host = rng.shuffled(world.online).find(({ disk }) => shareRows(disk).length > 0);
  if (host === undefined) return;
  const request = { key: world.keyId, wipe: true };
  if (!(await command(world, host, 'key retire --wipe', (party) => party.retireKey(request))))
    return;
  world.stats.drills++;
  const rows = shareRows(host.disk).filter((row) =>
    row.startsWith('shares!p/') ? !world.unrelatedRows.has(row) : row.endsWith(world.keyId),
  );
  if ((await world.census.read(host, rows)).size > 0)
    world.fail('SECRET', `${host.name} still has a share after the wipe`);
  const seals = world.seals.find([...host.disk.contents.values()]);
  if (world.census.links.some((link) => seals.some(({ by, share }) => share === shareOf(by, link))))
    world.fail('SECRET', `${host.name} still has a seal after the wipe`);
}
