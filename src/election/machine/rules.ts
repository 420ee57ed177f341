/**
 * The safety rules of the election, one small function each. Breaking any of them violates an
 * invariant in src/INVARIANTS.md, as the mutation tests of its simulator show.
 *
 * The election is Raft's. It also decides the entries of the roster, the cluster's membership log.
 * Each entry starts a new epoch and is chosen by single-decree Paxos, with the term as the ballot.
 * The roster's term is the term of its newest entry.
 * @module
 */
import type { Epoch, Term } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { EntryBody } from '../../roster/entry.ts';
import type { Accepted, HardState, RosterFacts, RosterPosition } from './types.ts';

/**
 * Whether a term is below the highest one seen. Messages of such a term are rejected (invariant E5
 * in src/INVARIANTS.md).
 */
export const isStale = (term: Term, hard: HardState): boolean => term < hard.term;

/**
 * Whether a term is at most slightly above the known one, as after a few missed elections. An
 * attacker would need 2^43 messages to exhaust the terms in steps of this size.
 */
export const isNearTerm = (term: Term, known: Term): boolean => term <= known + LIMITS.termStep;

/**
 * Whether a term is too high for real elections to reach. Always false if `known` is that high too.
 */
export const isImpossibleTerm = (term: Term, known: Term): boolean =>
  term >= LIMITS.term && known < LIMITS.term;

/** Whether a correct voter could have accepted this entry before voting in `term`. */
export const isPlausibleAccepted = ({ ballot, body }: Accepted, term: Term): boolean =>
  body.term <= ballot && ballot <= term;

/** The higher of this node's term and its roster's term. */
export const knownTerm = (hard: HardState, roster: Pick<RosterFacts, 'term'>): Term =>
  Math.max(hard.term, roster.term) as Term;

/**
 * Raft's election restriction: a candidate whose roster is older than the voter's must not win,
 * because it could certify a second entry for an epoch.
 */
export const isBehind = (candidate: RosterPosition, voter: RosterPosition): boolean =>
  candidate.rosterTerm < voter.rosterTerm ||
  (candidate.rosterTerm === voter.rosterTerm && candidate.epoch < voter.epoch);

/**
 * Whether this node has accepted an entry for `epoch` at this ballot or a higher one (invariant
 * E8).
 */
export const hasAccepted = (accepted: Accepted | null, ballot: Term, epoch: number): boolean =>
  accepted !== null && accepted.body.epoch === epoch && accepted.ballot >= ballot;

/**
 * Returns the entry for `epoch` with the higher ballot, which Paxos requires the leader to propose.
 */
export function higherBallot(
  a: Accepted | null,
  b: Accepted | null,
  epoch: number,
): Accepted | null {
  const [x, y] = [a, b].map((accepted) => (accepted?.body.epoch === epoch ? accepted : null));
  if (x === null || x === undefined) return y ?? null;
  if (y === null || y === undefined) return x;
  return y.ballot > x.ballot ? y : x;
}

/**
 * Returns the term for a new candidacy, which is above both this node's term and the roster's. The
 * roster's term can be the higher one, for example after an operator has replaced the voters by
 * force to recover from a lost majority.
 */
export const nextTerm = (hard: HardState, roster: Pick<RosterFacts, 'term'>): Term =>
  (knownTerm(hard, roster) + 1) as Term;
export const nextEpoch = (epoch: Epoch): Epoch => (epoch + 1) as Epoch;

/**
 * Describes the rule that forbids an entry as the roster's next one, if there is one. Voters must not
 * accept an entry that the roster would refuse, because every later leader would inherit it.
 */
export function brokenRule(roster: RosterFacts, body: EntryBody): string | undefined {
  if (body.term < roster.term) return `the entry has term ${body.term}, below the roster's term`;
  try {
    roster.check(body.change, body.invitationId, body.endorsements);
    return undefined;
  } catch (thrown) {
    if (thrown instanceof BzzzError) return thrown.message;
    throw thrown;
  }
}
