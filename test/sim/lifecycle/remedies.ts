/**
 * Carries out the remedy that `key show` displays on a host. The operators know nothing about the
 * shares. They know only which hosts are gone for good, and which ones they do not trust.
 */
import type { KeyView } from '../../../src/mpc/api/responses.ts';
import type { Host } from '../sessions/host.ts';
import { command, isSoundGroup, repairKey, reshareKey, trustKey } from './commands.ts';
import { Impostor } from './thief.ts';
import { ids, names, type World } from './world.ts';

type Remedy = NonNullable<NonNullable<KeyView['redundancy']>['remedy']>;

/** Returns false if the host gives no advice, or the operators cannot follow it. */
export async function followRemedy(world: World, by: Host): Promise<boolean> {
  const { remedy, fallback } = world.viewOf(by)?.redundancy ?? {};
  for (const step of [remedy, fallback]) {
    if (step === undefined) continue;
    world.say(`${by.name} advises: ${step.text}`);
    if (!(await follow(world, by, step))) continue;
    world.stats['remedies followed']++;
    return true;
  }
  return false;
}

async function follow(world: World, by: Host, remedy: Remedy): Promise<boolean> {
  const { keyId: key } = world;
  const hosts = world.hostsOf(remedy.hosts);
  const on = world.hostsOf(remedy.on);
  const isUnlocked = await world.recovery.unlock(world.hostsOf(remedy.unlock ?? []));
  switch (remedy.action) {
    case 'unlock':
      return isUnlocked;
    case 'start-host':
      return onEach(
        hosts.filter(({ up, staysDown }) => !up && !staysDown),
        async (host) => {
          host.start();
          return true;
        },
      );
    case 'start-key':
      return onEach(on, (host) =>
        command(world, host, 'key start', (party) => party.startKey(key)),
      );
    case 'repair':
      return onEach(on, (host) => repairKey(world, host, hosts[0] as Host));
    case 'trust': {
      const trusted = hosts.find((host) => !world.isFaulty(host) && world.entryOf(host));
      const hash = remedy.configHash ?? (trusted && world.entryOf(trusted)?.configHash);
      return hash === undefined
        ? resolve(world, by)
        : onEach(on, (host) => trust(world, host, hash));
    }
    case 'resolve':
      return resolve(world, by);
    case 'replace':
    case 'reshare':
      return replace(world, on.find((host) => !world.isFaulty(host)) ?? by, hosts);
    case 'restore':
      if (on.length > 0) return recoverKey(world, on, hosts);
      return onEach(
        hosts.filter(({ staysDown }) => staysDown),
        async (host) => {
          if (remedy.unlock && !world.snapshots.covers(host)) await world.snapshots.save(by);
          await restoreHost(world, host);
          return host.up;
        },
      );
    case 'recover-key':
      // Without that share, `key recover` fails and tells the operator to add `--from` a backup.
      return recoverKey(
        world,
        on,
        on.filter((host) => world.recovery.withBadSeal.has(host)),
      );
    case 'recover-roster':
      return readmit(world, by, remedy.fromEpoch);
    case 'wait':
    case 'none':
      return false;
  }
}

/** Restores a host from its backup, or else from the snapshot. */
export const restoreHost = ({ backups, snapshots }: World, host: Host): Promise<void> =>
  backups.of(host) ? backups.restore(host) : snapshots.restore(host);

/** Returns true if the action succeeds on any of the hosts. */
async function onEach(
  hosts: readonly Host[],
  action: (host: Host) => Promise<unknown>,
): Promise<boolean> {
  const results: unknown[] = [];
  for (const host of hosts) results.push(await action(host));
  return results.some(Boolean);
}

/** As the guide says, the operator first checks the hash on a trusted host. */
async function trust(world: World, host: Host, configHash: string): Promise<unknown> {
  if (!world.online.some((other) => world.viewOf(other)?.configHash === configHash)) return false;
  return trustKey(world, host, configHash);
}

/** The operators settle a conflict in favor of the trusted host with the newest shares. */
function resolve(world: World, by: Host): Promise<boolean> {
  const hosts = world.online.filter((host) => world.reaches(by, host));
  const [newest] = hosts
    .flatMap((host) => world.entryOf(host) ?? [])
    .sort((a, b) => b.key.epoch - a.key.epoch);
  const others = hosts.filter((host) => world.entryOf(host)?.configHash !== newest?.configHash);
  return onEach(others, (host) => trust(world, host, newest?.configHash as string));
}

/** Runs the reshare that `roster replace` would. */
async function replace(world: World, by: Host, old: readonly Host[]): Promise<boolean> {
  const holders = world.holdersOn(by);
  const successors = world.online.filter((host) => !holders.includes(host)).slice(0, old.length);
  const next = [...holders.filter((host) => !old.includes(host)), ...successors];
  const threshold = world.viewOf(by)?.threshold ?? 0;
  return isSoundGroup(world, threshold, next) && !!(await reshareKey(world, by, threshold, next));
}

/** Invites the removed hosts again, or rolls the roster back if no trusted member can invite them. */
async function readmit(world: World, by: Host, fromEpoch: number | undefined): Promise<boolean> {
  const { rosterLog, roster } = world;
  const removed = world.honest.filter((host) => host.up && !world.isMember(host));
  const voter = world.online.find(
    (host) => roster.voters.includes(host.id) && rosterLog.hasQuorum(host),
  );
  if (voter !== undefined) return onEach(removed, async (host) => rosterLog.invite(voter, host));
  return removed.length > 0 && fromEpoch !== undefined && rosterLog.rollBack(by, fromEpoch);
}

/**
 * Runs `key recover` on each participant. An operator declines a plan that exceeds the budget for
 * holders.
 * @param withFiles the hosts that add `--from` with their backup.
 */
export async function recoverKey(
  world: World,
  hosts: readonly Host[],
  withFiles: readonly Host[] = [],
): Promise<boolean> {
  // The command fails until enough hosts have supplied their files, and is then repeated.
  for (const host of [...withFiles, ...hosts.filter((one) => one !== withFiles.at(-1))]) {
    const backups = withFiles.includes(host) ? await world.backups.sharesOf(host) : [];
    const request = { key: world.keyId, participants: ids(hosts), backups };
    const text = `key recover --participants ${names(hosts)}${backups.length > 0 ? ' --from FILE' : ''}`;
    const result = await command(world, host, text, async (party, signal) => {
      const { config, planHash } = await party.reviewRecovery(request, signal);
      if (!isSoundGroup(world, config.threshold, hosts)) return { state: 'declined' };
      world.authority.requestHolders(config.threshold, hosts);
      if (!(host instanceof Impostor)) world.authority.review(config);
      return party.recoverKey({ ...request, planHash }, signal);
    });
    if (result?.state === 'done') {
      world.stats['key recoveries']++;
      return true;
    }
    if (result?.state !== 'waiting' && !withFiles.includes(host)) break;
  }
  return false;
}
