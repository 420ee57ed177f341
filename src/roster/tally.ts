/**
 * Majority voting, as in the package `quorum` of etcd's raft: one function that counts the votes,
 * and one loop that waits for them. quorums.ts adds the rules for changes of the roster.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { majority } from './entry.ts';

/**
 * Counts the votes of `voters`. Nobody else's vote counts.
 * @param voteOf returns undefined for a voter that has not voted yet.
 * @returns `won` if a majority has voted yes, and `lost` if that has become impossible.
 */
export function tally(
  voters: readonly PeerId[],
  voteOf: (voter: PeerId) => boolean | undefined,
): 'won' | 'lost' | 'pending' {
  const votes = voters.map((voter) => voteOf(voter));
  const need = majority(voters.length);
  if (votes.filter((vote) => vote === true).length >= need) return 'won';
  return votes.filter((vote) => vote !== false).length >= need ? 'pending' : 'lost';
}

/** Whether `hosts` include a majority of `voters`. */
export const hasMajority = (
  voters: readonly PeerId[],
  hosts: Pick<ReadonlySet<PeerId>, 'has'>,
): boolean => tally(voters, (voter) => hosts.has(voter)) === 'won';

/**
 * Collects responses until `isDecided` returns true, none is pending, or `interrupted` resolves.
 * @param responses must not reject. They resolve to undefined for a host that has failed.
 * @param isDecided is called at the start, and after each response.
 * @returns the votes. Those that arrive later are still added.
 */
export async function awaitVotes<Vote>(
  responses: ReadonlyMap<PeerId, Promise<Vote | undefined>>,
  isDecided: (votes: ReadonlyMap<PeerId, Vote>, pending: ReadonlySet<PeerId>) => boolean,
  interrupted?: Promise<unknown>,
): Promise<ReadonlyMap<PeerId, Vote>> {
  const votes = new Map<PeerId, Vote>();
  const pending = new Set(responses.keys());
  const { promise, resolve } = Promise.withResolvers<void>();
  let isOver = false;
  const end = (): void => {
    isOver = true;
    resolve();
  };
  const check = (): void => {
    if (!isOver && (pending.size === 0 || isDecided(votes, pending))) end();
  };
  for (const [peer, response] of responses) {
    void response.then((vote) => {
      pending.delete(peer);
      if (vote !== undefined) votes.set(peer, vote);
      check();
    });
  }
  void interrupted?.then(end);
  check();
  await promise;
  return votes;
}
