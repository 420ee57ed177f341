/**
 * The candidate's side of Raft leader election, with pre-vote (Ongaro 2014, §9.6). A pre-vote
 * changes no term, so a node that cannot win does not disrupt the cluster. Once a majority grants
 * its pre-vote, the node requests real votes in the next term. The roster is the cluster's
 * membership log. It lists the voters, and its version number is the epoch.
 *
 * | role          | input                          | next role     | effects                      |
 * | ------------- | ------------------------------ | ------------- | ---------------------------- |
 * | follower      | timeout, as the only voter     | leader        | persist, elected             |
 * | follower      | timeout                        | pre-candidate | request pre-votes            |
 * | pre-candidate | granted by a majority          | candidate     | persist, request votes       |
 * | pre-candidate | refused, voter's roster newer  | unchanged     | sync the roster, retry soon  |
 * | pre-candidate | refused for another reason     | unchanged     | retry with back-off          |
 * | candidate     | votes from a majority          | leader        | elected, send heartbeats     |
 * | candidate     | timeout (split vote)           | pre-candidate | request pre-votes            |
 * | any           | a higher term                  | follower      | persist                      |
 * @module
 */
import { backoff } from '../../base/backoff.ts';
import type { PeerId, Term } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { becomeLeader } from './leader.ts';
import {
  brokenRule,
  higherBallot,
  isBehind,
  isPlausibleAccepted,
  nextEpoch,
  nextTerm,
} from './rules.ts';
import {
  adoptTerm,
  asFollower,
  endRest,
  ignore,
  isMajority,
  isOnlyVoter,
  isVoter,
  loseLeader,
  NEVER,
  ownPosition,
  persist,
  rankDelay,
  rankOf,
  replyTimeout,
  type StepContext,
  sendVoters,
  timeAfter,
} from './step-context.ts';
import type {
  Accepted,
  Candidate,
  ElectionContext,
  Message,
  RosterPosition,
  Trigger,
  Vote,
} from './types.ts';

type Reply<T extends Message['type']> = Extract<Message, { type: T }>;

/** Asks all voters whether they would vote for this node. */
export function startPreVote(step: StepContext, trigger: Trigger, attempts: number): void {
  if (step.state.lost === null) loseLeader(step, trigger);
  if (!isVoter(step)) {
    step.state = asFollower(step, NEVER);
    return;
  }
  if (isOnlyVoter(step)) {
    startElection(step, trigger, attempts, false);
    return;
  }
  const wait = Math.max(step.context.timing.timeoutMs / 2, replyTimeout(step)) + rankDelay(step);
  const common = asFollower(step, timeAfter(step, wait));
  const granted = new Set([step.context.self]);
  step.state = {
    ...common,
    role: 'pre-candidate',
    granted,
    trigger,
    attempts,
    refused: false,
  };
  const term = nextTerm(common.hard, step.context.roster);
  sendVoters(step, { type: 'pre-vote', term, ...ownPosition(step) });
  if (attempts >= ATTEMPTS_BEFORE_EXCHANGE) exchangeWithOthers(step, attempts);
}

/** After this many failed attempts, suspect that the local roster lists outdated voters. */
const ATTEMPTS_BEFORE_EXCHANGE = 3;
/** Number of members to sync the roster with per attempt. */
const EXCHANGES_AT_ONCE = 4;

/**
 * Syncs the roster with a few members per attempt, round-robin, since any member may have a newer
 * roster.
 */
function exchangeWithOthers(step: StepContext, attempts: number): void {
  const { roster, self } = step.context;
  const others = [...roster.members.keys()].filter((peer) => peer !== self);
  const first =
    ((attempts - ATTEMPTS_BEFORE_EXCHANGE) * EXCHANGES_AT_ONCE) % Math.max(1, others.length);
  const rotated = [...others.slice(first), ...others.slice(0, first)];
  for (const peer of rotated.slice(0, EXCHANGES_AT_ONCE))
    step.effects.push({ type: 'exchange', with: peer });
}

/** Counts a granted pre-vote, or schedules an early retry after a refusal. */
export function onPreVoteReply(
  step: StepContext,
  from: PeerId,
  reply: Reply<'pre-vote-reply'>,
): void {
  const { state } = step;
  if (reply.refusal !== null && reply.term > state.hard.term) {
    adoptTerm(step, reply.term, 'timeout');
    retrySoon(step, 0);
    return;
  }
  if (state.role !== 'pre-candidate') return;
  if (reply.refusal !== null) {
    catchUp(step, from, reply);
    step.state = { ...state, refused: true };
    retrySoon(step, state.attempts);
    return;
  }
  const proposedTerm = nextTerm(state.hard, step.context.roster);
  if (reply.term !== proposedTerm || !isVoter(step, from)) return;
  const granted = new Set(state.granted).add(from);
  step.state = { ...state, granted };
  if (isMajority(step, granted)) startElection(step, state.trigger, state.attempts, false);
}

/**
 * Starts the election: this node votes for itself in the next term and asks the others for votes.
 */
export function startElection(
  step: StepContext,
  trigger: Trigger,
  attempts: number,
  transfer: boolean,
): void {
  const { self, roster, crypto } = step.context;
  const term = nextTerm(step.state.hard, roster);
  // A faulty voter's entry can have the largest term. Storing a higher one would keep the daemon
  // from starting, and so from rolling back that entry.
  if (!Number.isSafeInteger(term)) {
    step.state = asFollower(step, NEVER);
    return;
  }
  const { accepted } = step.state.hard;
  step.state = { ...step.state, seenVotes: new Map() };
  endRest(step);
  persist(step, { ...step.state.hard, term, votedFor: self });
  const vote = crypto.signVote({ term, epoch: roster.epoch, candidate: self });
  // After a split vote, the highest-ranked voter retries first.
  const wait = replyTimeout(step) + rankDelay(step);
  const candidacy: Candidate = {
    ...asFollower(step, timeAfter(step, wait)),
    role: 'candidate',
    trigger,
    attempts,
    transfer,
    epoch: roster.epoch,
    votes: new Map([[self, vote]]),
    upToDate: new Set(),
    inherited: usableProposal(step.context, accepted, term),
  };
  step.state = candidacy;
  sendVoters(step, { type: 'vote', term, transfer, ...ownPosition(step) });
  leadIfElected(step, candidacy);
}

/**
 * Verifies and counts a vote. The reply doubles as Paxos phase 1b: it carries the roster entry that
 * the voter accepted last, which the winner may have to propose again.
 */
export function onVoteReply(step: StepContext, from: PeerId, reply: Reply<'vote-reply'>): void {
  const { state } = step;
  if (reply.term > state.hard.term) {
    adoptTerm(step, reply.term, 'timeout');
    retrySoon(step, 0);
    return;
  }
  if (state.role !== 'candidate' || reply.term !== state.hard.term) return;
  if (reply.refusal !== null) catchUp(step, from, reply);
  if (reply.refusal !== null || reply.vote === null) return;
  const reason = voteError(step, state, from, reply.vote);
  if (reason !== undefined) {
    ignore(step, from, reply.type, reason);
    return;
  }
  const isCurrent = reply.epoch >= state.epoch;
  const candidacy: Candidate = {
    ...state,
    votes: new Map(state.votes).set(from, reply.vote),
    upToDate: isCurrent ? new Set(state.upToDate).add(from) : state.upToDate,
    inherited: higherBallot(
      state.inherited,
      usableProposal(step.context, reply.accepted, reply.term),
      nextEpoch(state.epoch),
    ),
  };
  step.state = candidacy;
  recordVotes(step, [reply.vote]);
  leadIfElected(step, candidacy);
}

/**
 * Fetches the roster of a voter that refused, if that roster is newer. It may show that this node
 * or the refusing peer is no longer a voter. Without the newer roster, this node would retry
 * forever.
 */
function catchUp(step: StepContext, from: PeerId, voter: RosterPosition): void {
  if (isBehind(ownPosition(step), voter)) step.effects.push({ type: 'exchange', with: from });
}

/** Remembers the votes of this term, to detect a voter that voted for two candidates. */
export function recordVotes(step: StepContext, votes: readonly Uint8Array[]): void {
  const { crypto, roster } = step.context;
  for (const signed of votes) {
    let vote: Vote & { readonly voter: PeerId };
    try {
      vote = crypto.openVote(signed);
    } catch (thrown) {
      if (thrown instanceof BzzzError) continue; // an invalid vote proves nothing
      throw thrown;
    }
    if (vote.term !== step.state.hard.term || !roster.members.has(vote.voter)) continue;
    const known = step.state.seenVotes.get(vote.voter);
    if (known === undefined) {
      const seenVotes = new Map(step.state.seenVotes).set(vote.voter, signed);
      step.state = { ...step.state, seenVotes };
      continue;
    }
    // Two votes in one term are legal if their epochs differ. A demoted voter may return to a lower
    // term and vote in it again after a promotion (`isInLeaderlessTerm` in terms.ts).
    const { candidate, epoch } = crypto.openVote(known);
    if (candidate === vote.candidate || epoch !== vote.epoch) continue;
    step.effects.push({ type: 'evidence', voter: vote.voter, votes: [known, signed] });
  }
}

function leadIfElected(step: StepContext, candidacy: Candidate): void {
  if (isMajority(step, candidacy.votes)) becomeLeader(step, candidacy);
}

/** Returns the reason why a vote is invalid for this candidacy, or undefined if it is valid. */
function voteError(
  { context }: StepContext,
  state: Candidate,
  from: PeerId,
  signed: Uint8Array,
): string | undefined {
  if (!context.roster.voters.includes(from)) return 'the sender is not a voter';
  let vote: Vote & { readonly voter: PeerId };
  try {
    vote = context.crypto.openVote(signed);
  } catch (thrown) {
    if (thrown instanceof BzzzError) return thrown.message;
    throw thrown;
  }
  if (vote.voter !== from) return `the vote is signed by a different host (${vote.voter})`;
  if (vote.term !== state.hard.term) return `the vote is for a different term (${vote.term})`;
  if (vote.epoch !== state.epoch) return `the vote is for a different roster epoch (${vote.epoch})`;
  if (vote.candidate !== context.self)
    return `the vote is for a different candidate (${vote.candidate})`;
  return undefined;
}

/** Returns the accepted entry if it can be the next entry of the local roster, and null otherwise. */
function usableProposal(
  { roster }: ElectionContext,
  accepted: Accepted | null,
  term: Term,
): Accepted | null {
  if (accepted === null || accepted.body.epoch !== nextEpoch(roster.epoch)) return null;
  if (!isPlausibleAccepted(accepted, term)) return null;
  // Only a lying voter reports such an entry. It can never be certified, so every later leader would
  // inherit it and propose nothing else.
  if (brokenRule(roster, accepted.body) !== undefined) return null;
  return equalBytes(accepted.body.prev, roster.head) ? accepted : null;
}

/** Schedules a retry with exponential back-off, because a voter may still be following a leader. */
function retrySoon(step: StepContext, attempts: number): void {
  const { retryMs, timeoutMs } = step.context.timing;
  const pause = backoff(attempts, retryMs, timeoutMs / 2);
  const campaignAt = timeAfter(step, pause + step.context.random() * retryMs * (1 + rankOf(step)));
  if (!isVoter(step) || campaignAt >= step.state.campaignAt) return;
  step.state = { ...step.state, campaignAt };
}
