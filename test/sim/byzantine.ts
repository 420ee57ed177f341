/** Byzantine faults for the election simulator: forged messages and corrupted disks. */
import type { Term } from '../../src/base/brands.ts';
import type { Message } from '../../src/election/machine/types.ts';
import type { SimNode } from './node.ts';
import type { World } from './world.ts';

const LARGEST = Number.MAX_SAFE_INTEGER;
const JUMPS = [1, 1, 10, 1_000, 2 ** 20, 2 ** 40, LARGEST];
const TYPES = [
  ...(['pre-vote', 'pre-vote-reply', 'vote', 'vote-reply', 'beat', 'beat-reply'] as const),
  ...(['propose-reply', 'entry', 'stand'] as const),
];

/**
 * Sends a message with a false term, leadership claim or roster position. A lie from a non-voter
 * must have no effect, so it is not recorded as a fault. A voter can at most force an election. It
 * never votes twice here, because no protocol with majority quorums tolerates that.
 */
export function lie(world: World, liar: SimNode, node: SimNode): void {
  const { facts } = node.head;
  if (!node.runs || liar === node || !facts.members.has(liar.id)) return;
  if (facts.voters.includes(liar.id)) {
    for (const other of world.list) world.checker.disturbNode(other);
  }
  node.feed({ type: 'message', from: liar.id, message: forgeMessage(world, liar, node) });
}

/** Wakes some followers but not the leader. That must do no harm, so it is not recorded as a fault. */
export function wakeSome({ list, restRng }: World, liar: SimNode): void {
  for (const node of list) {
    if (node === liar || node.leads || !node.hasTag || restRng.chance(0.3)) continue;
    node.feed({ type: 'message', from: liar.id, message: { type: 'wake', term: node.hard.term } });
  }
}

function forgeMessage({ rng, restRng }: World, liar: SimNode, node: SimNode): Message {
  const { facts, bytes } = node.head;
  const term = Math.min(node.hard.term + rng.pick(JUMPS), LARGEST) as Term;
  const rosterPosition = { rosterTerm: facts.term, epoch: facts.epoch };
  const round = node.state?.role === 'leader' ? node.state.round : 1;
  const refusal = rng.pick(['behind', 'led', 'term', 'ineligible', null] as const);
  const type = rng.pick(TYPES);
  switch (type) {
    case 'pre-vote':
      return { type, term, ...rosterPosition };
    case 'pre-vote-reply':
      return { type, term, refusal, ...rosterPosition };
    case 'vote':
      return { type, term, transfer: rng.chance(0.5), ...rosterPosition };
    case 'vote-reply': {
      // A validly signed vote, but for another term and for itself.
      const unrelated = { term: 1 as Term, epoch: facts.epoch, candidate: liar.id };
      const vote = refusal === null ? liar.crypto.signVote(unrelated) : null;
      return { type, term, refusal, vote, accepted: null, ...rosterPosition };
    }
    case 'propose-reply':
      return { type, term, hash: facts.head, signature: null, standing: rosterPosition };
    case 'entry':
      return bytes === null ? { type: 'stand', term } : { type, term, entry: bytes };
    case 'stand':
      return { type, term };
    case 'beat': {
      const idle = node.hasTag && restRng.chance(0.5) ? { next: restRng.pick(JUMPS) } : {};
      return { type, term, round, ...idle, ...rosterPosition };
    }
    default:
      return { type, term, round, ...rosterPosition };
  }
}

/**
 * Crashes a node and corrupts its hard state, with either a far too high term or an older state.
 * The older state keeps all votes and signatures. Forgetting one would be Byzantine, which is why a
 * voter restored from a backup stays out of elections.
 */
export function damageDisk(world: World, node: SimNode): void {
  const { rng, checker } = world;
  if (!node.up) return;
  node.crash();
  const wild = (node.hard.term + rng.pick([1_000, 2 ** 20, 2 ** 40])) as Term;
  const hard = rng.chance(0.5)
    ? { ...node.hard, term: wild, votedFor: null }
    : checker.promised(node);
  world.trace(node, `finds term ${hard.term} on its disk`);
  checker.damaged(node, hard);
  node.hard = hard;
}
