/**
 * Carries out the remedy that `key show` displays on a host, and the hints of the commands that fail.
 * The operators know nothing about the shares or the hosts' recovery lists. They know only which
 * hosts are permanently lost, and which ones they do not trust.
 *
 * They set the recovery list, or give `key recover` their backups and snapshots, only if a message
 * asks for that. In the drills, they also read `key show` on every host. Three last resorts come
 * from the manual instead:
 *
 * - If no host lists the key, they restore the hosts again from their newest files.
 * - If six remedies have failed, and only unlisted hosts store the seals, they add those hosts to
 *   the recovery list.
 * - If six remedies have failed, and the only seals left are in files, of an earlier link or for
 *   replaced recovery keys, they restore every host from one snapshot that their recovery keys
 *   open. They may first have to save it from a disk or a backup.
 */
import { isHolder } from '../../../src/mpc/keys/key-entry.ts';
import type { Remedy } from '../../../src/mpc/redundancy/assessment.ts';
import { remedyText } from '../../../src/mpc/redundancy/remedy-text.ts';
import type { Host } from '../sessions/host.ts';
import { holds } from './census.ts';
import { command, doctor, isSoundGroup, repairKey, reshareKey, trustKey } from './commands.ts';
import { Impostor } from './thief.ts';
import { ids, names, type World } from './world.ts';

export type Advice = Remedy & ReturnType<typeof remedyText>;

/** The steps in the text of a host's remedy. Each is the fallback of the one before. */
export function adviceOf(world: World, host: Host): readonly Advice[] {
  const summary = host.process?.party?.keySummaries().find(({ key }) => key.keyId === world.keyId);
  const { remedy, reference = '' } = summary?.health ?? {};
  const steps: Advice[] = [];
  for (let step = remedy; step !== undefined; step = step.otherwise) {
    const { otherwise: _otherwise, ...own } = step;
    steps.push({ ...own, ...remedyText(own, reference, { self: host.id, nameOf: String }) });
  }
  return steps;
}

/** Starts over with the advice about the recovery list that `key show` prints on these hosts. */
export function readKeyShow(world: World, hosts: readonly Host[]): void {
  const hasProblem = hosts.some((host) => {
    const shown = world.viewOf(host)?.redundancy?.protection;
    return shown && [...shown.unlisted, ...shown.mismatched, ...shown.unsealed].length > 0;
  });
  world.printed = hasProblem
    ? ['run `bzzz recovery set FILE` with your own list on every host']
    : [];
}

const isPrinted = ({ printed }: World, advice: string): boolean =>
  printed.some((text) => text.includes(advice));

/** Sets the list on every host if a command has said so. Returns whether any host had another one. */
export async function setListIfAdvised(world: World): Promise<boolean> {
  const { recovery, list } = world;
  const outdated = list.filter(
    (host) => host.up && world.isMember(host) && !recovery.hasCurrentList(host),
  );
  const isAdvised = isPrinted(world, 'bzzz recovery set') || isPrinted(world, 'bzzz recovery add');
  if (!isAdvised || outdated.length === 0) return false;
  world.stats['lists set on advice']++;
  await recovery.set(outdated);
  return true;
}

/** Returns false if the host gives no advice, or the operators cannot follow it. */
export async function followRemedy(world: World, by: Host): Promise<boolean> {
  readKeyShow(world, [by]);
  for (const step of adviceOf(world, by)) {
    world.say(`${by.name} advises: ${step.text}`);
    world.printed.push(step.text);
    // The advice to replace a holder begins with the list.
    if (step.action === 'replace') await setListIfAdvised(world);
    let isDone = await follow(world, by, step);
    if (!isDone && (await setListIfAdvised(world))) return true;
    // This host may not know that the others protect the key.
    if (!isDone && !step.unlock && isPrinted(world, 'needs a pass')) {
      await world.recovery.unlock(world.hostsOf([...step.hosts, ...step.on]));
      isDone = await follow(world, by, step);
    }
    if (!isDone) continue;
    world.stats['remedies followed']++;
    return true;
  }
  return setListIfAdvised(world);
}

async function follow(world: World, by: Host, remedy: Remedy): Promise<boolean> {
  const { keyId: key } = world;
  const hosts = world.hostsOf(remedy.hosts);
  const on = world.hostsOf(remedy.on);
  await world.recovery.unlock(world.hostsOf(remedy.unlock ?? []));
  switch (remedy.action) {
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
    case 'restore': {
      const isRestored = await onEach(
        hosts.filter(({ staysDown }) => staysDown),
        async (host) => {
          if (remedy.unlock && !world.snapshots.covers(host)) await world.snapshots.save(by);
          await restoreHost(world, host);
          return host.up;
        },
      );
      return isRestored || (!remedy.unlock && recoverFromBackups(world, by));
    }
    case 'recover-key':
      return remedy.unlock ? searchAndRecover(world, by, on) : recoverKey(world, on);
    case 'recover-roster':
      return readmit(world, by, remedy.fromEpoch);
    case 'wait':
      return false;
    case 'none':
      return recoverFromBackups(world, by);
  }
}

/** `backup verify` shows the operators which hosts have enough shares of one link in their files. */
async function recoverFromBackups(world: World, by: Host): Promise<boolean> {
  const { census, backups } = world;
  const present = world.online.filter((host) => world.reaches(by, host) && world.isMember(host));
  for (const link of census.links.toReversed()) {
    const hosts = present.filter((host) => isHolder(link, host.id));
    const withFiles = hosts.filter((host) => holds(backups.of(host), link));
    const having = hosts.filter(
      (host) => withFiles.includes(host) || holds(census.diskOf(host), link),
    );
    if (withFiles.length === 0 || having.length < link.threshold) continue;
    if (await recoverKey(world, hosts, withFiles)) return true;
  }
  return false;
}

/** The steps after `recovery unlock`. Operators add their files only if the dry run asks for them. */
async function searchAndRecover(world: World, by: Host, hosts: readonly Host[]): Promise<boolean> {
  await doctor(world, by);
  if (world.viewOf(by)?.redundancy?.state !== 'unusable') return true;
  const request = { key: world.keyId, participants: ids(hosts) };
  const host = hosts.includes(by) ? by : (hosts.find((one) => !world.isFaulty(one)) ?? by);
  const text = `key recover --participants ${names(hosts)} --dry-run`;
  if (await command(world, host, text, (party, signal) => party.reviewRecovery(request, signal)))
    return recoverKey(world, hosts);
  return world.printed.at(-1)?.includes('--from FILE') === true && recoverKey(world, hosts, hosts);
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
 * @param withFiles the hosts that add `--from` with their backup and the snapshots.
 */
export async function recoverKey(
  world: World,
  hosts: readonly Host[],
  withFiles: readonly Host[] = [],
): Promise<boolean> {
  // The command fails until enough hosts have supplied their files, and is then repeated.
  for (const host of [...withFiles, ...hosts.filter((one) => one !== withFiles.at(-1))]) {
    const backups = withFiles.includes(host)
      ? [...(await world.backups.sharesOf(host)), ...(await world.snapshots.sharesOf(host))]
      : [];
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
