/**
 * Repairs stored election state that no migration can, because the repair depends on the verified
 * roster and on this host's identity.
 * @module
 */
import type { Term } from '../base/brands.ts';
import { isImpossibleTerm } from './machine/rules.ts';
import type { HardState } from './machine/types.ts';

/**
 * The inputs for repairing an impossibly high term in the hard state. These terms can be trusted,
 * because they come from the roster and the history of leaders.
 */
export interface KnownTerms {
  readonly rosterTerm: Term;
  /** Terms in which this host saw a leader. There are a few hundred at most. */
  readonly leaderTerms: readonly Term[];
  /** Whether this host is a voter. */
  readonly isVoter: boolean;
}

/** An upper bound on the number of consecutive failed elections. A voter may have voted in each. */
export const TERM_MARGIN = 32_768;

/**
 * Repairs an impossibly high term. Early releases accepted such a term from any member, after which
 * no node could campaign. The repair starts from the last real term that this host knows. A
 * non-voter returns to that term, so that it accepts that term's leader. A voter adds
 * {@link TERM_MARGIN}, to skip all terms in which it may have voted. If the roster itself has
 * reached an impossibly high term, the whole cluster uses such terms, and nothing is changed.
 */
export function withoutImpossibleTerm(
  hard: HardState,
  { rosterTerm, leaderTerms, isVoter }: KnownTerms,
): HardState {
  const signed = Math.max(rosterTerm, hard.accepted?.ballot ?? 0) as Term;
  if (!isImpossibleTerm(hard.term, signed)) return hard;
  const last = Math.max(signed, ...leaderTerms);
  const term = last + (isVoter ? TERM_MARGIN : 0);
  return { ...hard, term: term as Term, votedFor: null };
}
