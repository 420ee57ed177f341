/**
 * Filters the terms of incoming messages before the election machine sees them. In Raft, a higher
 * term deposes the leader and spreads to all nodes. A forged or corrupted term near the maximum
 * would therefore exhaust the terms and prevent all future elections. Members and voters are listed
 * in the roster, the cluster's membership log. A leader certificate is the set of signed votes that
 * elected a leader.
 *
 * | source of the higher term               | handling                                         |
 * | --------------------------------------- | ------------------------------------------------ |
 * | a non-member                            | ignored                                          |
 * | any peer, impossibly high               | ignored                                          |
 * | a member that is not a voter            | accepted, with the term replaced by our own      |
 * | a voter, above the term ceiling         | ignored, even with a leader certificate          |
 * | a voter, slightly higher                | accepted                                         |
 * | a voter, much higher                    | ignored until a leader certificate proves it     |
 * | the same, while our elections fail      | accepted                                         |
 * | the same, for ten seconds, below 2^47   | accepted (term-proofs.ts)                        |
 *
 * If one voter sends a forged or corrupted term, the other voters therefore elect a leader without
 * that voter. If they cannot, they accept its term without proof. The term may be genuine, since
 * failed elections raise the term but produce no certificate. The term in a pre-vote is never
 * replaced, because nobody has adopted that term yet. term-ceiling.ts explains the ceiling.
 *
 * The other limits are `termStep` and `term` in LIMITS. term-fence.ts applies them to a
 * leader's messages outside the election. store.ts discards an impossible term at startup. Apart
 * from that, only a non-voter may lower its term: see {@link isInLeaderlessTerm}. A rollback of the
 * roster can lower any node's term: see {@link enterBranch}.
 *
 * | what operators see                            | when                                       |
 * | --------------------------------------------- | ------------------------------------------ |
 * | the event `election.refused`, a debug log     | a message was rejected                     |
 * | a warning in `bzzz status`                    | a voter's term is ignored for ten seconds  |
 * | a warning in the log at startup               | this node discarded an impossible term     |
 * @module
 */
import type { PeerId, Term } from '../../base/brands.ts';
import { isBehind, isImpossibleTerm, isNearTerm, knownTerm } from './rules.ts';
import {
  adoptTerm,
  depose,
  ignore,
  isVoter,
  loseLeader,
  NON_VOTER_TIMEOUTS,
  ownPosition,
  persist,
  STUCK_AFTER_FAILURES,
  type StepContext,
} from './step-context.ts';
import { isAboveCeiling } from './term-ceiling.ts';
import type { Message } from './types.ts';

/** Returns the message with its term adjusted as above, or undefined if it must be ignored. */
export function admitMessage(
  step: StepContext,
  from: PeerId,
  message: Message,
): Message | undefined {
  const term = effectiveTerm(step, from, message.type, message.term);
  if (term === undefined) {
    // The sender may prove its term with a leader certificate, and verifying that may need the
    // sender's newer roster.
    if ('epoch' in message && isBehind(ownPosition(step), message) && isVoter(step, from)) {
      step.effects.push({ type: 'exchange', with: from });
    }
    return undefined;
  }
  return term === message.term ? message : { ...message, term };
}

/** After a rollback, a node's term is at most this far above its roster's. */
export const ROLLBACK_TERMS = 65_536;

/**
 * Discards the state of the undone roster entries, once per completed rollback. This is safe because
 * the node has not voted or signed under any entry of the new branch. The term is kept if possible,
 * since it also orders records. But a faulty sole voter can put any term into an entry, and would
 * otherwise leave no terms for future elections.
 */
export function enterBranch(step: StepContext): void {
  const { state } = step;
  const { branch = 0, term: rosterTerm } = step.context.roster;
  if (branch <= (state.hard.branch ?? 0)) return;
  if (state.role === 'leader') depose(step, state, 'quorum');
  else loseLeader(step, 'quorum');
  const term = Math.min(state.hard.term, rosterTerm + ROLLBACK_TERMS) as Term;
  step.state = { ...step.state, seenVotes: new Map() };
  persist(step, { term, votedFor: state.hard.votedFor, accepted: null, branch });
}

/** Adopts `term` after a certificate has proved it, or a voter has insisted on it. */
export function onProven(step: StepContext, term: Term): void {
  const { hard } = step.state;
  if (!mayAdopt(step, term)) return;
  if (term > hard.term) adoptTerm(step, term, 'split-brain');
  else if (isInLeaderlessTerm(step)) persist(step, { ...hard, term, votedFor: null });
}

/**
 * Whether this node is a non-voter that is stuck in a term without a leader, because of disk
 * corruption or a lying peer. Such a node may go back to a lower term that has a leader.
 *
 * If the node is promoted later, it may vote a second time in some term. That is safe because the
 * two votes are cast under different rosters, and only one of those rosters can elect a leader. For
 * this to hold, the node's roster must have reached the highest epoch in which the node has voted
 * (`hard.ahead`). A voter never lowers its term, so a stuck voter must be demoted first.
 */
export function isInLeaderlessTerm(step: StepContext): boolean {
  const { leader, leaderHeardAt, hard } = step.state;
  const { now, timing, roster } = step.context;
  const silent = leader === null && now - leaderHeardAt > NON_VOTER_TIMEOUTS * timing.timeoutMs;
  return silent && !isVoter(step) && (hard.ahead ?? 0) <= roster.epoch;
}

/**
 * Handles the term of a leader's message from outside the election, such as a job assignment, like
 * the term of a heartbeat.
 */
export function admitTerm(step: StepContext, from: PeerId, claimed: Term): void {
  const term = effectiveTerm(step, from, 'beat', claimed);
  if (term !== undefined && term > step.state.hard.term) adoptTerm(step, term, 'split-brain');
}

function effectiveTerm(
  step: StepContext,
  from: PeerId,
  what: Message['type'],
  term: Term,
): Term | undefined {
  const { roster } = step.context;
  const { hard } = step.state;
  const known = knownTerm(hard, roster);
  if (!roster.members.has(from)) {
    ignore(step, from, what, 'the sender is not a member of the cluster');
    return undefined;
  }
  if (isImpossibleTerm(term, known)) {
    ignore(step, from, what, `term ${term} is too high to be valid`);
    return undefined;
  }
  if (term <= hard.term || what === 'pre-vote') return term;
  if (!isVoter(step, from)) return hard.term;
  if (mayAdopt(step, term) && (isNearTerm(term, known) || isStuck(step))) return term;
  ignore(step, from, what, `term ${term} is too far ahead of the current term ${hard.term}`);
  step.effects.push({ type: 'prove', by: from, term });
  return undefined;
}

const mayAdopt = ({ context }: StepContext, term: Term): boolean =>
  !isAboveCeiling(term, context.roster.term, context.wallMs);

/**
 * Whether to accept a term without proof. If elections keep failing, the quorum may need the voter
 * that is in that term.
 */
const isStuck = ({ state }: StepContext): boolean => state.failures >= STUCK_AFTER_FAILURES;
