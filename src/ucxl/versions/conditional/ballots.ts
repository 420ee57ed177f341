/**
 * Single-decree Paxos for conditional writes: the voters choose one version for each number of an
 * address, before any host stores that version. Pure.
 *
 * 1. *Prepare.* The writer names a round in its reservation (reservations.ts). Each voter promises
 *    to accept nothing from a lower round, and returns the proposal that it last accepted.
 * 2. *Accept.* With a majority of promises, the writer proposes the returned version of the highest
 *    round, or its own if there is none. The version is *chosen* once a majority has accepted it.
 * 3. The writer stores the chosen version and pushes it, like any other.
 *
 * If the writer crashes after storing its version, the next writer therefore finds that version and
 * publishes it instead of its own. A losing version never enters the history, so the ranking of
 * versions needs no special case, and hosts of every release agree on it.
 *
 * A voter promises each round only once, so at most one writer gets a majority for it. Rounds
 * therefore need no writer ID.
 *
 * After a change of the voters, the promises must also overlap the majorities of the earlier voters,
 * until a host that has copied their ballots is among them (roster/quorums.ts).
 * @module
 */
import type { Version } from '../store/version.ts';
import type { Accepted } from '../sync/wire.ts';

/** A signed version that may not be stored anywhere yet. */
export interface Proposal {
  readonly version: Version;
  /** The content, if it is small. Large content is replicated before its version is signed. */
  readonly content: Uint8Array | undefined;
}

/** A voter's state for one version number. It must be on disk before the voter responds. */
export interface Ballot<P> {
  /** The highest round that the voter has promised or accepted. */
  readonly promised: number;
  readonly accepted?: Accepted<P>;
}

export const EMPTY_BALLOT: Ballot<never> = { promised: 0 };

/** Returns the next state, or undefined if the round is outdated. */
export const promiseRound = <P>(ballot: Ballot<P>, round: number): Ballot<P> | undefined =>
  round > ballot.promised ? { ...ballot, promised: round } : undefined;

/** Returns the next state, or undefined if the round is outdated. */
export const acceptProposal = <P>(
  ballot: Ballot<P>,
  accepted: Accepted<P>,
): Ballot<P> | undefined =>
  accepted.round >= ballot.promised ? { promised: accepted.round, accepted } : undefined;

/**
 * Combines a ballot with another host's, after a change of the voters. A later writer then learns
 * from this host what it would have learned from the other.
 * @returns undefined if that adds nothing.
 */
export function mergeBallots<P>(own: Ballot<P>, other: Ballot<P>): Ballot<P> | undefined {
  const isNewer = (other.accepted?.round ?? 0) > (own.accepted?.round ?? 0);
  if (!isNewer && other.promised <= own.promised) return undefined;
  const accepted = isNewer ? other.accepted : own.accepted;
  return { promised: Math.max(own.promised, other.promised), ...(accepted && { accepted }) };
}

/** Returns the proposal that a writer must make, given the promises of a majority. */
export function proposalFor<P>(own: P, earlier: readonly Accepted<P>[]): P {
  return earlier.toSorted((a, b) => b.round - a.round)[0]?.proposal ?? own;
}
