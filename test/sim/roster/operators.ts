/**
 * The operators of the honest hosts. They follow what bzzz displays, and know which voter attacked
 * them. They think of other hosts only when the command asks about them.
 */
import { isDeepStrictEqual } from 'node:util';
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError, toBzzzError } from '../../../src/base/errors.ts';
import { assessKey } from '../../../src/mpc/redundancy/assessment.ts';
import { remedyText } from '../../../src/mpc/redundancy/remedy-text.ts';
import { extendChain } from '../../../src/roster/chain.ts';
import { nextExclusion } from '../../../src/roster/exclusions.ts';
import {
  planRollback,
  type RollbackRequest,
  suggestedEpoch,
} from '../../../src/roster/rollback.ts';
import { dryRun, historyOf } from '../../roster/rollback-route.ts';
import { recoveryAfter, signerOf } from '../../roster/support.ts';
import { keyFacts } from '../../support/key-facts.ts';
import { Violation } from '../violation.ts';
import { attempt, HOLDERS, HONEST, type Host, ids, nameOf, type World } from './world.ts';

/** Returns the lowest suggested epoch, or `fallback` if no host was removed. */
export function suggestion({ hosts }: World, fallback: number): number {
  const epochs = hosts.flatMap(({ id, chain }) => {
    if (chain.view.members.has(id)) return [];
    const epoch = suggestedEpoch(chain, id, ids(HOLDERS));
    if (epoch === undefined) throw new Violation('TRUTHFUL', `${nameOf(id)} suggests no rollback`);
    return [epoch];
  });
  return epochs.length === 0 ? fallback : Math.min(...epochs);
}

/** Goes back until the hosts display the same entry. */
async function commonEpoch(world: World, latest: number): Promise<number> {
  const [a = [], b = []] = await Promise.all(world.hosts.map(({ chain }) => historyOf(chain)));
  const epoch =
    1 +
    a
      .slice(0, latest)
      .findLastIndex((entry, i) =>
        isDeepStrictEqual({ ...entry, hosts: [] }, { ...b[i], hosts: [] }),
      );
  if (epoch < Math.min(latest, a.length, b.length)) world.stats.forks++;
  return epoch;
}

/** Returns the voters in the command that a host displays for its key, if it names any. */
function advisedVoters({ id: self, chain }: Host): readonly string[] | undefined {
  const { remedy } = assessKey({
    ...keyFacts(Object.fromEntries(ids(HOLDERS).map((peer) => [peer, {}])), 2, self),
    roster: chain.view,
    removedAt: (peer) => chain.membership.removed.get(peer),
  });
  const command = remedy && remedyText(remedy, 'key', { self, nameOf: String }).command;
  return /--voters '?(12D3[\w,]+)/.exec(command ?? '')?.[1]?.split(',');
}

/** Corrects the arguments as the errors advise, until every host accepts them. */
export async function agree(
  world: World,
  latest: number,
  culprit: PeerId,
): Promise<RollbackRequest> {
  const [first] = world.hosts;
  let fromEpoch = await commonEpoch(world, latest);
  let voters = advisedVoters(first) ?? ids(HONEST).map(nameOf);
  const without = [culprit];
  for (let tries = 0; tries < 40 && fromEpoch >= 0; tries++) {
    const typed = { fromEpoch, without, readmit: [] };
    try {
      for (const { chain, id } of world.hosts)
        ({ voters } = await dryRun(chain, id, { ...typed, voters: [...voters] }));
      return { ...typed, voters: voters as PeerId[] };
    } catch (thrown) {
      const { message, details } = toBzzzError(thrown);
      world.say(`refused: ${message}`, { ...typed, voters });
      if (details.undecided !== undefined) without.push(...(details.undecided as PeerId[]));
      else if (/ambiguous|not found/.test(message)) voters = ids(HONEST);
      else fromEpoch--;
    }
  }
  throw new Violation('RECOVERABLE', 'no rollback is accepted');
}

/** Runs the command on every host, while the faulty voter offers them the undone entries. */
export function rollBack(world: World, request: RollbackRequest): void {
  const { hosts } = world;
  const [first] = hosts;
  const old = hosts.map(({ chain }) => chain.links.map(({ entry }) => entry));
  const offer = (entries: (typeof old)[number]): void => {
    for (const host of hosts) {
      const extended = attempt(() => extendChain(host.chain, entries));
      if (!(extended instanceof BzzzError)) host.chain = extended.chain;
    }
  };
  world.say('roster recover', request);
  for (const host of hosts) host.chain = planRollback(host.chain, host.id, request).chain;
  old.forEach(offer);
  if (first.chain.abandoned === undefined) return;
  offer([recoveryAfter(first.chain, request.voters.map(signerOf))]);
  if (hosts.some(({ chain }) => chain.abandoned))
    throw new Violation('RECOVERABLE', 'the recovery waits forever');
  old.forEach(offer);
  world.stats.rollbacks++;
  for (const host of hosts) {
    for (;;) {
      const { chain } = host;
      const next = nextExclusion(chain.membership, chain.rollback);
      if (next === undefined) break;
      const { change, ...body } = next;
      world.append(change, body);
      if (host.chain === chain) throw new Violation('RECOVERABLE', 'an exclusion is refused');
    }
  }
}
