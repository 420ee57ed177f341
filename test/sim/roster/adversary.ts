/** The faulty voter. It makes random membership changes, before and while it expels the others. */

import { LIMITS } from '../../../src/base/limits.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { placeholderId } from '../../../src/roster/membership.ts';
import { admit, demote, promote, remove, term } from '../../roster/support.ts';
import {
  ALL,
  FAULTY,
  HOLDERS,
  HONEST,
  isHonest,
  nameOf,
  PUPPETS,
  STOLEN,
  type World,
} from './world.ts';

const join = (host: Signer) => admit(host, { name: nameOf(host.peerId) });

/** Honest voters sign neither arbitrary terms nor conflicting entries. */
function hasMajority({ hosts: [{ chain }] }: World): boolean {
  const { voters } = chain.view;
  return 2 * voters.filter(isHonest).length < voters.length;
}

function anyTerm(world: World) {
  const high = term(world.rng.pick([1e6, LIMITS.term - 2, Number.MAX_SAFE_INTEGER]));
  const isHigher = world.hosts.every(({ chain }) => high > chain.view.term);
  return hasMajority(world) && isHigher && world.rng.chance(0.2) ? { term: high } : {};
}

/** The holders join, and the operators remove the one that is stolen. */
export function found(world: World): void {
  for (const host of world.rng.shuffled(HOLDERS)) world.append(join(host), anyTerm(world));
  for (const host of [FAULTY, ...HONEST]) world.append(promote(host));
  world.append(remove(STOLEN));
}

const MOVES: readonly ((world: World) => void)[] = [
  (world) => world.append(join(world.rng.pick([...PUPPETS, STOLEN])), anyTerm(world)),
  (world) => world.append(promote(world.rng.pick([...PUPPETS, FAULTY])), anyTerm(world)),
  (world) => world.append(demote(world.rng.pick(HONEST)), anyTerm(world)),
  function readmit(world) {
    const { rng } = world;
    const host = rng.pick(HONEST);
    const role = rng.pick(['persistent', 'observer'] as const);
    const body = rng.chance(0.3) ? { invitationId: placeholderId(host.peerId) } : {};
    world.append(remove(host));
    world.append(admit(host, { role, name: nameOf(rng.pick(ALL).peerId) }), body);
  },
  function copyName(world) {
    const name = nameOf(world.rng.pick(HONEST).peerId);
    world.append(admit(world.rng.pick([...PUPPETS, STOLEN]), { name }));
  },
  function fork(world) {
    if (!hasMajority(world)) return;
    const change = join(world.rng.pick([...PUPPETS, STOLEN]));
    for (const [i, host] of world.hosts.entries())
      world.append({ ...change, noVoter: i === 0 }, {}, [host]);
  },
];

export function takeOver(world: World): void {
  const { rng, hosts } = world;
  for (let moves = rng.below(12); moves > 0; moves--) rng.pick(MOVES)(world);
  for (const victim of rng.shuffled(HONEST)) {
    // A removed host may receive no further entries.
    const to = hosts.filter(({ id, chain }) => chain.view.members.has(id) || rng.chance(0.5));
    world.append(rng.pick([remove, remove, demote])(victim), {}, to);
  }
}
