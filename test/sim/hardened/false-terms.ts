/**
 * The faulty host's attempts to exhaust the terms, or to leave the honest voters in terms that are too far
 * apart. It sends one victim at a time a rising series of false terms. If it founded the cluster, it
 * also certifies each of them, as the only voter of epoch 0.
 */
import type { Term } from '../../../src/base/brands.ts';
import type { Message } from '../../../src/election/machine/types.ts';
import type { SimNode } from '../node.ts';
import type { World } from '../world.ts';

/** The limits in docs/security/membership.md, and terms around them. */
export function falseTerm({ rng }: World, victim: SimNode): Term {
  const limit = rng.pick([
    2 ** 40,
    2 ** 47,
    2 ** 47 + 16 * victim.wallMs,
    2 ** 48 - 1,
    2 ** 53 - 1,
  ]);
  return (limit - rng.pick([0, 0, 1, 40])) as Term;
}

export function claimFalseTerms(world: World, self: SimNode, victims: readonly SimNode[]): void {
  const { rng, net, plan, checker } = world;
  const isFounder = world.toy.genesis.facts.voters.includes(self.id);
  world.forgesCertificate = (by) => {
    if (by !== self || !isFounder) return false;
    checker.stats.falseCertificates++;
    return true;
  };
  const attack = (): void => {
    world.at(rng.exponential(plan.timing.timeoutMs), attack);
    if (!self.runs) return;
    const victim = rng.pick(victims);
    const position = { epoch: victim.head.epoch, rosterTerm: victim.head.facts.term };
    const send = (message: Message): void => net.send(self.id, victim.id, message);
    const first = falseTerm(world, victim);
    checker.stats.falseTerms++;
    world.trace(self, `claims term ${first} to ${victim.id}`);
    for (let i = 0; i < 4; i++) {
      const term = Math.min(first + 16 * i, Number.MAX_SAFE_INTEGER) as Term;
      // Granted pre-votes count as failed elections, after which a voter needs no proof.
      send({ type: 'pre-vote', term, ...position });
      send({ type: 'pre-vote', term, ...position });
      send({ type: rng.pick(['beat', 'beat-reply'] as const), term, round: 1, ...position });
      send({ type: 'stand', term });
    }
  };
  attack();
}
