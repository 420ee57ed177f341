/**
 * SECRET: the values that the adversary has seen do not determine the private key, and old shares do
 * not stay on disk once every holder has the new ones.
 */
import { isHolder } from '../../../src/mpc/keys/key-entry.ts';
import { Secret } from '../../../src/mpc/secret.ts';
import type { Rng } from '../random.ts';
import { holds } from './census.ts';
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
  // Only in the toy suite can a share be read off its verifying share.
  if (world.plan.suite !== 'ed25519') return;
  for (const link of world.census.links) {
    const known = world.adversary.hosts.filter(({ id }) => isHolder(link, id)).length;
    const others = link.parties.filter(({ peerId }) =>
      world.honest.some(({ id }) => id === peerId),
    );
    for (const { index, peerId } of rng
      .shuffled(others)
      .slice(0, Math.max(0, link.threshold - 1 - known))) {
      world.say(`the adversary steals the share of ${peerId} in ${world.census.nameOf(link.sid)}`);
      const signingShare = new Secret(Uint8Array.from(link.verifyingShares[index - 1] ?? []));
      world.knowledge.expose({ index, signingShare });
    }
  }
}

/** Call this after at least a day without faults. A faulty holder can delay the erasure. */
export function checkErasure(world: World): void {
  const { census } = world;
  for (const host of world.online) {
    const own = world.entryOf(host);
    if (own === undefined || own.retirement !== undefined) continue;
    const isConfirmed = world.holdersOn(host).every((holder) => {
      const theirs = world.entryOf(holder);
      const agrees = theirs?.key.sid === own.key.sid && theirs.configHash === own.configHash;
      return (
        agrees &&
        !world.isFaulty(holder) &&
        world.reaches(host, holder) &&
        holds(census.diskOf(holder), own.key)
      );
    });
    const old = census.links.find(
      (link) => link.epoch < own.key.epoch && holds(census.diskOf(host), link),
    );
    if (isConfirmed && old !== undefined) {
      world.fail('SECRET', `${host.name} never erases its share of ${census.nameOf(old.sid)}`);
    }
  }
}
