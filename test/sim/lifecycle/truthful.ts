/**
 * TRUTHFUL: the shares, spare holders and snapshots that a host displays match the disks and files.
 * A host may be a day behind, and can know only about the honest hosts that it reaches. Whatever it
 * displays about the others is accepted.
 */

import type { KeyView } from '../../../src/mpc/api/responses.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import type { Host } from '../sessions/host.ts';
import { type Copy, holds, isSealed, shareOf } from './census.ts';
import { command } from './commands.ts';
import { adviceOf } from './remedies.ts';
import { ids, type World } from './world.ts';

type Shown = NonNullable<KeyView['redundancy']>;

/** Call this after at least a day without faults. */
export async function checkDisplays(world: World): Promise<void> {
  await world.run(20_000);
  await world.census.update();
  world.sayStates();
  for (const host of world.online) {
    const key = world.entryOf(host)?.key;
    const shown = world.viewOf(host)?.redundancy;
    if (key === undefined || shown === undefined) continue;
    world.stats['displays checked']++;
    const falsehood = aboutShares(world, host, key, shown);
    if (falsehood !== undefined) world.fail('TRUTHFUL', `${host.name} shows ${falsehood}`);
    checkSnapshot(world, host);
  }
}

/** Call this after the host has measured. */
export function checkSnapshot(world: World, host: Host): void {
  if (!world.viewOf(host)?.redundancy?.snapshot?.isCurrent) return;
  const exists = world.snapshots.saved.some(
    (file) =>
      file.key.entry.configHash === world.entryOf(host)?.configHash &&
      opensAsListed(world, host, file),
  );
  if (!exists)
    world.fail('TRUTHFUL', `${host.name} shows a current snapshot, which cannot restore the key`);
}

/** If a host shows the key as protected, its disk and the listed recovery keys can restore it. */
export function checkProtection(world: World): void {
  if (world.plan.protection === 'never') return;
  for (const host of world.online) {
    const state = world.viewOf(host)?.redundancy?.protection?.state;
    const isShown = state === 'protected' || state === 'needs-refresh';
    if (isShown && !opensAsListed(world, host, world.census.diskOf(host)))
      world.fail('TRUTHFUL', `${host.name} shows the key as ${state}, but lacks its seals`);
  }
}

/** Whether the recovery keys on a host's list open every holder's share of one link in a copy. */
function opensAsListed(world: World, host: Host, { seals }: Copy): boolean {
  const opens = (holder: Host, link: KeyInfo): boolean =>
    // With a holder's share, the thief can vouch for a seal of garbage.
    world.thief.shares.has(shareOf(holder, link)) ||
    isSealed(seals, holder, link, host.process?.party?.protection.recipientOf(holder.id));
  return world.census.links.some((link) => world.holdersOn(host).every((one) => opens(one, link)));
}

/** No host advises a command that would put the key into the adversary's hands. */
export function checkAdvice(world: World): void {
  const { adversary } = world;
  if (adversary.hosts.length === 0) return;
  for (const host of world.online) {
    const { threshold = 0, redundancy } = world.viewOf(host) ?? {};
    if (leavesKeyToFaulty(world, host, redundancy?.remedy))
      world.fail('TRUTHFUL', `${host.name} advises a recovery that depends on a faulty host`);
    for (const step of adviceOf(world, host)) {
      const named = adversary.hosts.filter(({ id }) => step.command?.includes(id));
      // No host can tell whether the holders of an earlier link are still honest. It must ask.
      const isCautious =
        step.returning !== undefined &&
        world.census.links.some((link) =>
          world.hostsOf(step.on).every((one) => shareOf(one, link) !== ''),
        );
      const isHarmful =
        adversary.forgeries.has(step.configHash ?? '') ||
        (step.action === 'replace' && named.some(({ id }) => !step.hosts.includes(id))) ||
        (step.command?.startsWith('bzzz key recover') &&
          !isCautious &&
          named.length >= Math.max(threshold, world.plan.threshold));
      if (isHarmful) world.fail('TRUTHFUL', `${host.name} gives harmful advice: ${step.command}`);
    }
  }
}

/** Whether a recovery has too few honest participants, and omits an honest holder that was removed. */
function leavesKeyToFaulty(world: World, by: Host, remedy: Shown['remedy']): boolean {
  if (!remedy?.command?.startsWith('bzzz key recover')) return false;
  const honest = world.hostsOf(remedy.on).filter((host) => !world.isFaulty(host));
  return (
    honest.length < (world.viewOf(by)?.threshold ?? 0) &&
    world.holdersOn(by).some((host) => host.up && !world.isFaulty(host) && !world.isMember(host))
  );
}

/** The faulty hosts never have a threshold of shares, so no plan may rest on theirs alone. */
export async function checkSources(world: World, host: Host): Promise<void> {
  const request = { key: world.keyId, participants: ids([host, ...world.adversary.active]) };
  const plan = await command(world, host, 'key recover --dry-run', (party, signal) =>
    party.reviewRecovery(request, signal),
  );
  if (plan?.sources.includes(host.id) === false)
    world.fail('TRUTHFUL', `${host.name} offers a recovery from shares that do not exist`);
}

function aboutShares(world: World, host: Host, key: KeyInfo, shown: Shown): string | undefined {
  const reached = world.holdersOn(host).filter((holder) => world.reaches(host, holder));
  const honest = reached.filter((holder) => !world.isFaulty(holder));
  let usable = 0;
  for (const holder of honest) {
    const theirs = world.viewOf(holder);
    const isIntact = holds(world.census.diskOf(holder), key);
    const isInUse = isIntact && theirs?.sessionId === key.sid;
    const share = shown.holders.find(({ peerId }) => peerId === holder.id)?.share;
    const isShown =
      share === 'verified' || (share === 'unconfirmed' && world.entryOf(holder)?.isRestored);
    if (isShown ? !isIntact : isInUse) {
      return `the ${isIntact ? 'intact' : 'lost'} share of ${holder.name} as ${share}`;
    }
    if (isInUse && theirs.status === 'active') usable++;
  }
  const faultyCounted = shown.spare + key.threshold - usable;
  if (faultyCounted >= 0 && faultyCounted <= reached.length - honest.length) return undefined;
  return `${shown.spare} spare holders, but ${usable} honest holders can use the key`;
}
