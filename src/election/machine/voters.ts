/**
 * A pure function that plans promotions and demotions, so that the cluster grows to 3 and then 5
 * voters and replaces lost ones. A promotion makes a member a voter, and a demotion reverses that.
 * The leader calls the function repeatedly and proposes each change that it returns. The function
 * returns one change at a time (Raft's single-server change), because a larger change would need
 * joint consensus.
 *
 * An even number of voters needs a larger quorum than the odd number below it, yet tolerates no
 * more failures. The plan therefore moves to an even number only if a second change can make it odd
 * again.
 *
 * - spare: a connected non-voter that joined as a persistent member, has not opted out of voting,
 *   and has the latest epoch (version) of the membership log. With an even number of voters the
 *   previous epoch suffices, since the second change is urgent. A host that a recovery
 *   left out is no spare: it may be compromised, and would endorse again.
 * - lost: a voter that has been disconnected for longer than `graceMs`.
 * - goal: the largest odd number that exceeds neither `target` nor the cluster's `maxVoters`.
 *
 * | voters | count          | spares | lost | change                                            |
 * | ------ | -------------- | ------ | ---- | ------------------------------------------------- |
 * | odd    | below the goal | 2      | any  | promote a spare                                   |
 * | odd    | up to the goal | 1      | yes  | promote the spare; at `maxVoters` demote the lost |
 * | even   | below the goal | 1      | any  | promote a spare                                   |
 * | even   | otherwise      | any    | yes  | demote the lost voter                             |
 *
 * In all other cases nothing changes. Voters beyond the goal were promoted by an operator and stay.
 * Nothing is planned unless a majority is connected. Promotions add a connected voter and demotions
 * remove a disconnected one, so a majority is still connected afterwards.
 * @module
 */
import type { Epoch, PeerId } from '../../base/brands.ts';
import type { Change } from '../../roster/entry.ts';
import { majority } from '../../roster/entry.ts';
import type { Member } from '../../roster/types.ts';

/** The leader's view of the cluster. */
export interface VoterFacts {
  /** The leader. It counts as connected and is never demoted. */
  readonly self: PeerId;
  readonly voters: readonly PeerId[];
  /** In order of preference: the first suitable one is promoted. */
  readonly members: Iterable<
    Pick<Member, 'peerId' | 'role' | 'noVoter' | 'wasDemoted' | 'wasLeftOut'>
  >;
  readonly connected: ReadonlySet<PeerId>;
  /** Returns the epoch that a member last reported. */
  readonly epochOf: (peer: PeerId) => Epoch | undefined;
  readonly epoch: Epoch;
  /** Returns how long a voter has been disconnected, or 0 if it is connected. */
  readonly absentMs: (peer: PeerId) => number;
  /** A voter counts as lost once it has been disconnected for this long. @default 10 min */
  readonly graceMs?: number;
  /** Desired number of voters. @default 5 */
  readonly target?: number;
  /** The most voters allowed. It is set when the cluster is created. */
  readonly maxVoters: number;
}

const GRACE_MS = 600_000;
const TARGET_VOTERS = 5;

/** Returns the next change to propose, or undefined if none is needed or possible. */
export function planVoters(facts: VoterFacts): Change | undefined {
  const { self, voters, maxVoters, target = TARGET_VOTERS } = facts;
  const connectedCount = voters.filter((peer) => isConnected(facts, peer)).length;
  if (!voters.includes(self) || connectedCount < majority(voters.length)) return undefined;
  const goal = oddUpTo(Math.min(target, maxVoters));
  const [spare, second] = sparesOf(facts);
  const lost = longestLost(facts);
  if (voters.length % 2 === 0) {
    if (voters.length < goal && spare !== undefined) return { kind: 'promote', peer: spare };
    return lost === undefined ? undefined : { kind: 'demote', peer: lost };
  }
  if (spare === undefined) return undefined;
  if (voters.length < goal && second !== undefined) return { kind: 'promote', peer: spare };
  if (lost === undefined || voters.length > goal) return undefined;
  // Promote the replacement first, if the number of voters allows it.
  return voters.length < maxVoters
    ? { kind: 'promote', peer: spare }
    : { kind: 'demote', peer: lost };
}

const isConnected = ({ self, connected }: VoterFacts, peer: PeerId): boolean =>
  peer === self || connected.has(peer);

const oddUpTo = (n: number): number => (n % 2 === 0 ? n - 1 : n);

function sparesOf(facts: VoterFacts): readonly PeerId[] {
  const { voters, members, connected, epochOf, epoch } = facts;
  const oldest = voters.length % 2 === 0 ? epoch - 1 : epoch;
  return [...members]
    .filter(({ role, noVoter, wasLeftOut }) => role === 'persistent' && !noVoter && !wasLeftOut)
    .sort((a, b) => Number(a.wasDemoted === true) - Number(b.wasDemoted === true))
    .map(({ peerId }) => peerId)
    .filter((peer) => !voters.includes(peer) && connected.has(peer))
    .filter((peer) => (epochOf(peer) ?? -1) >= oldest);
}

function longestLost(facts: VoterFacts): PeerId | undefined {
  const { voters, absentMs, graceMs = GRACE_MS } = facts;
  return voters
    .filter((peer) => !isConnected(facts, peer) && absentMs(peer) > graceMs)
    .sort((a, b) => absentMs(b) - absentMs(a))[0];
}
