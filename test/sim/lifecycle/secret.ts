/**
 * SECRET: the values that the adversary has seen do not determine the private key, and old shares do
 * not stay on disk once every holder has the new ones.
 */
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import { holds, toyShare } from './census.ts';
import type { World } from './world.ts';

export function checkSecrecy(world: World): void {
  if (world.knowledge.isKeyExposed)
    world.fail('SECRET', 'the adversary can compute the private key');
}

/**
 * Uses up the budget for stolen shares, which is one less than the threshold for each link. Any leak
 * that relates the shares of two links then exposes the key.
 */
export function stealShares(world: World, rng: Rng): void {
  if (world.plan.suite !== 'ed25519') return;
  const { census, knowledge, thief } = world;
  for (const link of census.links) {
    const others = link.parties
      .flatMap(({ peerId }) => world.hostsOf([peerId]))
      .filter((host) => !world.isFaulty(host));
    const unknown = rng.shuffled(others).filter((host) => !knowledge.knows(toyShare(host, link)));
    for (const host of unknown.slice(0, Math.max(0, link.threshold - 1 - thief.granted(link)))) {
      world.say(`the adversary steals the share of ${host.name} in ${census.nameOf(link.sid)}`);
      knowledge.expose(toyShare(host, link));
    }
  }
}

/** Call this after at least a day without faults. A faulty holder can delay the erasure. */
export function checkErasure(world: World): void {
  const { census } = world;
  // With recovery keys, an outdated list and an unconfirmed restore delay the erasure too.
  const canSeal = (host: Host): boolean =>
    world.plan.protection === 'never' ||
    (world.recovery.hasCurrentList(host) && !world.entryOf(host)?.isRestored);
  for (const host of world.online) {
    const own = world.entryOf(host);
    if (own === undefined || own.retirement !== undefined) continue;
    const isConfirmed = world.holdersOn(host).every((holder) => {
      const theirs = world.entryOf(holder);
      const agrees = theirs?.key.sid === own.key.sid && theirs.configHash === own.configHash;
      return (
        agrees &&
        canSeal(holder) &&
        canSeal(host) &&
        !world.isFaulty(holder) &&
        world.reaches(host, holder) &&
        holds(census.diskOf(holder), own.key)
      );
    });
    if (isConfirmed && world.plan.protection !== 'never' && !census.diskOf(host).hadSet)
      world.fail('RECOVERABLE', `${host.name} never stores the holders' seals`);
    const old = census.links.find(
      (link) => link.epoch < own.key.epoch && holds(census.diskOf(host), link),
    );
    if (isConfirmed && old !== undefined) {
      world.fail('SECRET', `${host.name} never erases its share of ${census.nameOf(old.sid)}`);
    }
  }
}
