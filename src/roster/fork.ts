/**
 * Verifies that another member has a rival branch of the roster, and derives the rollback that merges the
 * two. Pure. Two majorities may share only one voter, so a faulty voter can get two entries certified for
 * one epoch. Forks that involve a recovery are deliberate, and belong to recovery-rules.ts.
 *
 * The faulty voter chooses the evidence, so the rollback is withheld where it could serve that voter:
 *
 * | case                                                      | otherwise the voter could                  |
 * | --------------------------------------------------------- | ------------------------------------------ |
 * | the member with the rival branch signed both entries      | invent an old fork, as a former sole voter |
 * | no equivocator is known, and a member or demotion is lost | undo it with an entry that it held back    |
 * | a removal of another host needed no second endorser       | have its victim excluded                   |
 * | the fork precedes the hardening or either host's joining  | have that undone                           |
 *
 * The rollback depends only on the two branches, so the hosts on both sides derive the same one.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { compareText } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { type Chain, extendChain, hasEntry, truncate } from './chain.ts';
import { endorsersOf } from './endorsement.ts';
import { type Entry, verifyCertified } from './entry.ts';
import { type RollbackRequest, rollbackWithout } from './rollback.ts';

export interface RivalBranch {
  /** The roster that both branches share. */
  readonly base: Chain;
  /** The hash of this host's entry after `base`. */
  readonly ours: Uint8Array;
  /** The other branch, up to its first recovery. */
  readonly theirs: Chain;
  /** The voters that broke the protocol by signing both entries. There may be no proof of any. */
  readonly equivocators: readonly PeerId[];
}

export interface Fork {
  /** The first epoch with two entries. */
  readonly epoch: Epoch;
  /** The member that has the rival branch. */
  readonly peer: PeerId;
  readonly equivocators: readonly PeerId[];
  /** Undefined in the cases of the table above. */
  readonly rollback: RollbackRequest | undefined;
}

const isRecovery = ({ body }: Entry): boolean => body.change.kind === 'recover';

/**
 * Returns the branch that `entries` form, if they conflict with the chain and follow all rules.
 * @param entries consecutive entries, oldest first.
 */
export function verifyRival(chain: Chain, entries: readonly Entry[]): RivalBranch | undefined {
  const unknown = entries.filter(({ body, hash }) => !hasEntry(chain, body.epoch, hash));
  const end = unknown.findIndex(isRecovery);
  const branch = end < 0 ? unknown : unknown.slice(0, end);
  const [rival] = branch;
  const link = rival && chain.links[rival.body.epoch - 1];
  if (rival === undefined || link === undefined || isRecovery(link.entry)) return undefined;
  const { entry, voters } = link;
  // This host's checkpoint may be on its own branch.
  const base = { ...truncate(chain, rival.body.epoch - 1), checkpoint: undefined };
  let theirs: Chain;
  try {
    theirs = extendChain(base, branch).chain;
  } catch (thrown) {
    // No honest host has an invalid branch.
    if (thrown instanceof BzzzError) return undefined;
    throw thrown;
  }
  const signersOf = (one: Entry) => verifyCertified(chain.view.clusterId, one, voters);
  // Paxos lets an honest voter sign another entry under a higher ballot, unless it decides alone.
  const suspects = entry.ballot === rival.ballot || voters.length === 1 ? signersOf(rival) : [];
  const equivocators = signersOf(entry).filter((peer) => suspects.includes(peer));
  return { base, ours: entry.hash, theirs, equivocators };
}

/**
 * Returns the fork to report, if any. A rollback or recovery ends a fork, and so does the removal of
 * the member that has the rival branch. A recovery that came with this host's invitation or admission
 * does not, because the founder could have forged it.
 */
export function currentFork(
  chain: Chain,
  self: PeerId,
  rivals: ReadonlyMap<PeerId, RivalBranch>,
): Fork | undefined {
  const { members, recoveries } = chain.view;
  const joinedAt = Math.max(members.get(self)?.since ?? 0, chain.checkpoint?.epoch ?? 0);
  const forks = [...rivals].flatMap(([peer, rival]): Fork[] => {
    const epoch = (rival.base.view.epoch + 1) as Epoch;
    const isSettled =
      !hasEntry(chain, epoch, rival.ours) ||
      recoveries.some((at) => at > Math.max(epoch, joinedAt));
    if (isSettled || !members.has(peer)) return [];
    const rollback = mergingRollback(chain, rival, self, peer);
    return [{ epoch, peer, equivocators: rival.equivocators, rollback }];
  });
  // A faulty member must not hide a real fork behind an older one of its own.
  const weight = ({ rollback, equivocators, peer }: Fork): number =>
    equivocators.includes(peer) ? 0 : 1 + (equivocators.length > 0 ? 2 : 0) + (rollback ? 1 : 0);
  return forks.sort(
    (a, b) => weight(b) - weight(a) || a.epoch - b.epoch || compareText(a.peer, b.peer),
  )[0];
}

function mergingRollback(
  ours: Chain,
  { base, theirs, equivocators }: RivalBranch,
  self: PeerId,
  peer: PeerId,
): RollbackRequest | undefined {
  const { members, voters, hardenedAt } = base.view;
  const views = [ours.view, theirs.view];
  if (equivocators.includes(peer) || !members.has(self) || !members.has(peer)) return undefined;
  if (views.some((view) => view.hardenedAt !== hardenedAt)) return undefined;
  const removed = [...members.keys()].filter((one) => views.some((view) => !view.members.has(one)));
  const hasTwoEndorsers = hardenedAt !== undefined && endorsersOf(base.view).length > 1;
  if (!hasTwoEndorsers && removed.some((one) => !equivocators.includes(one))) return undefined;
  const isAnyMemberLost = views
    .flatMap((view) => [...view.members.keys()])
    .some((one) => !members.has(one) || removed.includes(one));
  const isAnyDemoted = voters.some((one) =>
    views.some((view) => view.members.get(one)?.voter === false),
  );
  if (equivocators.length === 0 && (isAnyMemberLost || isAnyDemoted)) return undefined;
  return rollbackWithout(base, [...equivocators, ...removed]);
}
