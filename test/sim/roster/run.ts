/**
 * The roster simulator: a faulty voter takes over, and the operators roll back. It checks that the
 * honest hosts then control the roster (RECOVERABLE), that the attacker has no way back
 * (AUTHORIZED), and that a removed host suggests a rollback (TRUTHFUL). `runCommand` defines the
 * options.
 */
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { planVoters } from '../../../src/election/machine/voters.ts';
import { type Chain, createChain, extendWithRollback } from '../../../src/roster/chain.ts';
import { planRollback } from '../../../src/roster/rollback.ts';
import { entriesOf, promote } from '../../roster/support.ts';
import { createRng } from '../random.ts';
import { runCommand } from '../seeds.ts';
import { Violation } from '../violation.ts';
import { found, takeOver } from './adversary.ts';
import { agree, rollBack, suggestion } from './operators.ts';
import { attempt, FAULTY, HONEST, ids, isHonest, nameOf, PUPPETS, STOLEN, World } from './world.ts';

function check({ hosts }: World, banned: readonly PeerId[]): void {
  for (const { id: self, chain } of hosts) {
    const { members, voters, epoch, term } = chain.view;
    const intruder =
      banned.find((peer) => members.has(peer)) ?? voters.find((peer) => !isHonest(peer));
    if (intruder !== undefined) throw new Violation('AUTHORIZED', `${nameOf(intruder)} is back`);
    if (!ids(HONEST).every((peer) => members.get(peer)?.voter))
      throw new Violation('RECOVERABLE', 'an honest host is not a voter');
    if (term > LIMITS.termCeiling) throw new Violation('RECOVERABLE', 'the terms are exhausted');
    const automatic = planVoters({
      self,
      voters,
      epoch,
      members: members.values(),
      connected: new Set(members.keys()),
      epochOf: () => epoch,
      absentMs: () => 0,
      maxVoters: chain.genesis.policy.maxVoters,
    });
    if (automatic?.kind === 'promote')
      throw new Violation('AUTHORIZED', `the leader promotes ${nameOf(automatic.peer)}`);
  }
}

/** A new host is invited, and the faulty voter reaches it first with the undone entries. */
function checkJoin(current: Chain, undone: Chain): void {
  const { epoch, head } = current.view;
  let chain = createChain(current.genesis, { epoch, head });
  for (const entries of [entriesOf(undone).slice(0, epoch - 1), entriesOf(current)]) {
    const extended = attempt(() => extendWithRollback(chain, entries, () => false, 0));
    if (!(extended instanceof BzzzError)) chain = extended.chain;
  }
  if (chain.view.epoch !== epoch) throw new Violation('RECOVERABLE', 'a new host cannot join');
}

async function run(world: World): Promise<void> {
  const [first] = world.hosts;
  found(world);
  const founded = first.chain.view.epoch;
  takeOver(world);
  const request = await agree(world, suggestion(world, founded), FAULTY.peerId);
  const undone = first.chain;
  rollBack(world, request);
  check(world, ids([FAULTY, STOLEN]));
  checkJoin(first.chain, undone);

  // An operator promotes a remaining host by mistake. The operators first retry their last command.
  const { members, epoch } = first.chain.view;
  const puppet = PUPPETS.find(({ peerId }) => members.has(peerId));
  if (puppet === undefined) return;
  world.append(promote(puppet));
  if (!first.chain.view.voters.includes(puppet.peerId)) return;
  takeOver(world);
  world.stats.repetitions++;
  const again = { ...request, without: [...request.without, puppet.peerId] };
  const isRefused = world.hosts.some(
    ({ id, chain }) => attempt(() => planRollback(chain, id, again)) instanceof BzzzError,
  );
  rollBack(world, isRefused ? await agree(world, epoch, puppet.peerId) : again);
  check(world, ids([FAULTY, STOLEN, puppet]));
}

await runCommand({
  name: 'roster',
  none: { rollbacks: 0, forks: 0, repetitions: 0 },
  async runSeed(seed) {
    const world = new World(createRng(seed));
    const violation = await run(world).then(
      () => undefined,
      (error: unknown) =>
        error instanceof Violation ? error : new Violation('ANSWER', `${error}`),
    );
    const { lines, stats } = world;
    return { seed, violation, events: lines.length, ms: 0, stats, lines };
  },
  summarize: ({ stats: { rollbacks, forks, repetitions } }) =>
    `${rollbacks} rollbacks, ${forks} forks, ${repetitions} second takeovers`,
});
