/**
 * The candidate's side of Raft leader election, with pre-vote (Ongaro 2014, §9.6). A pre-vote
 * changes no term, so a node that cannot win does not disrupt the cluster. Once a majority grants
 * its pre-vote, the node requests real votes in the next term.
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
import type { PeerId, Term } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { becomeLeader } from './leader.ts';
import { higherBallot, isBehind, isSignable, nextEpoch, nextTerm } from './rules.ts';
import {
  adoptTerm,
  answerTime,
  asFollower,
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
  sendVoters,
  type Turn,
  timeIn,
} from './turn.ts';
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
export function startPreVote(turn: Turn, trigger: Trigger, attempts: number): void {
  if (turn.state.lost === null) loseLeader(turn, trigger);
  if (!isVoter(turn)) {
    turn.state = asFollower(turn, NEVER);
    return;
  }
  if (isOnlyVoter(turn)) {
    startElection(turn, trigger, attempts, false);
    return;
  }
  const wait = Math.max(turn.context.timing.timeoutMs / 2, answerTime(turn)) + rankDelay(turn);
  const common = asFollower(turn, timeIn(turn, wait));
  const granted = new Set([turn.context.self]);
  turn.state = {
    ...common,
    role: 'pre-candidate',
    granted,
    trigger,
    attempts,
    refused: false,
  };
  const term = nextTerm(common.hard, turn.context.roster);
  sendVoters(turn, { type: 'pre-vote', term, ...ownPosition(turn) });
  if (attempts >= ATTEMPTS_BEFORE_EXCHANGE) exchangeWithOthers(turn, attempts);
}

/** After this many failed attempts, suspect that the local roster lists outdated voters. */
const ATTEMPTS_BEFORE_EXCHANGE = 3;
/** Number of members to sync the roster with per attempt. */
const EXCHANGES_AT_ONCE = 4;

/** Syncs the roster with a few members per attempt, round-robin, since any may have a newer one. */
function exchangeWithOthers(turn: Turn, attempts: number): void {
  const { roster, self } = turn.context;
  const others = [...roster.members.keys()].filter((peer) => peer !== self);
  const first =
    ((attempts - ATTEMPTS_BEFORE_EXCHANGE) * EXCHANGES_AT_ONCE) % Math.max(1, others.length);
  const inTurn = [...others.slice(first), ...others.slice(0, first)];
  for (const peer of inTurn.slice(0, EXCHANGES_AT_ONCE))
    turn.effects.push({ type: 'exchange', with: peer });
}

/** Counts a granted pre-vote, or schedules an early retry after a refusal. */
export function onPreVoteReply(turn: Turn, from: PeerId, reply: Reply<'pre-vote-reply'>): void {
  const { state } = turn;
  if (reply.refusal !== null && reply.term > state.hard.term) {
    adoptTerm(turn, reply.term, 'timeout');
    retrySoon(turn, 0);
    return;
  }
  if (state.role !== 'pre-candidate') return;
  if (reply.refusal !== null) {
    catchUp(turn, from, reply);
    turn.state = { ...state, refused: true };
    retrySoon(turn, state.attempts);
    return;
  }
  const asked = nextTerm(state.hard, turn.context.roster);
  if (reply.term !== asked || !isVoter(turn, from)) return;
  const granted = new Set(state.granted).add(from);
  turn.state = { ...state, granted };
  if (isMajority(turn, granted.size)) startElection(turn, state.trigger, state.attempts, false);
}

/**
 * Starts the election: this node votes for itself in the next term and asks the others for votes.
 */
export function startElection(
  turn: Turn,
  trigger: Trigger,
  attempts: number,
  transfer: boolean,
): void {
  const { self, roster, seals } = turn.context;
  const term = nextTerm(turn.state.hard, roster);
  const { accepted } = turn.state.hard;
  turn.state = { ...turn.state, seenVotes: new Map() };
  persist(turn, { ...turn.state.hard, term, votedFor: self });
  const vote = seals.sealVote({ term, epoch: roster.epoch, candidate: self });
  // After a split vote, the highest-ranked voter retries first.
  const wait = answerTime(turn) + rankDelay(turn);
  const elect: Candidate = {
    ...asFollower(turn, timeIn(turn, wait)),
    role: 'candidate',
    trigger,
    attempts,
    transfer,
    epoch: roster.epoch,
    votes: new Map([[self, vote]]),
    current: new Set(),
    inherited: usableProposal(turn.context, accepted, term),
  };
  turn.state = elect;
  sendVoters(turn, { type: 'vote', term, transfer, ...ownPosition(turn) });
  leadIfElected(turn, elect);
}

/**
 * Verifies and counts a vote. Also records the entry that the voter has accepted (Paxos phase 1b).
 */
export function onVoteReply(turn: Turn, from: PeerId, reply: Reply<'vote-reply'>): void {
  const { state } = turn;
  if (reply.term > state.hard.term) {
    adoptTerm(turn, reply.term, 'timeout');
    retrySoon(turn, 0);
    return;
  }
  if (state.role !== 'candidate' || reply.term !== state.hard.term) return;
  if (reply.refusal !== null) catchUp(turn, from, reply);
  if (reply.refusal !== null || reply.vote === null) return;
  const reason = voteError(turn, state, from, reply.vote);
  if (reason !== undefined) {
    ignore(turn, from, reply.type, reason);
    return;
  }
  const isCurrent = reply.epoch >= state.epoch;
  const elect: Candidate = {
    ...state,
    votes: new Map(state.votes).set(from, reply.vote),
    current: isCurrent ? new Set(state.current).add(from) : state.current,
    inherited: higherBallot(
      state.inherited,
      usableProposal(turn.context, reply.accepted, reply.term),
      nextEpoch(state.epoch),
    ),
  };
  turn.state = elect;
  recordVotes(turn, [reply.vote]);
  leadIfElected(turn, elect);
}

/**
 * Fetches the roster of a voter that refused, if it is newer. It may show that this node or that
 * peer is no longer a voter. Without it, this node would retry forever.
 */
function catchUp(turn: Turn, from: PeerId, elector: RosterPosition): void {
  if (isBehind(ownPosition(turn), elector)) turn.effects.push({ type: 'exchange', with: from });
}

/** Remembers the votes of this term, to detect a voter that voted for two candidates. */
export function recordVotes(turn: Turn, votes: readonly Uint8Array[]): void {
  const { seals, roster } = turn.context;
  for (const sealed of votes) {
    let vote: Vote & { readonly voter: PeerId };
    try {
      vote = seals.openVote(sealed);
    } catch (thrown) {
      if (thrown instanceof BzzzError) continue; // an invalid vote proves nothing
      throw thrown;
    }
    if (vote.term !== turn.state.hard.term || !roster.members.has(vote.voter)) continue;
    const known = turn.state.seenVotes.get(vote.voter);
    if (known === undefined) {
      const seenVotes = new Map(turn.state.seenVotes).set(vote.voter, sealed);
      turn.state = { ...turn.state, seenVotes };
      continue;
    }
    // Two votes in one term are legal if their epochs differ: see `isInLeaderlessTerm`.
    const { candidate, epoch } = seals.openVote(known);
    if (candidate === vote.candidate || epoch !== vote.epoch) continue;
    turn.effects.push({ type: 'evidence', voter: vote.voter, votes: [known, sealed] });
  }
}

function leadIfElected(turn: Turn, elect: Candidate): void {
  if (isMajority(turn, elect.votes.size)) becomeLeader(turn, elect);
}

/** Returns the reason why a vote is invalid for this candidacy, or undefined if it is valid. */
function voteError(
  { context }: Turn,
  state: Candidate,
  from: PeerId,
  sealed: Uint8Array,
): string | undefined {
  if (!context.roster.voters.includes(from)) return 'not a voter';
  let vote: Vote & { readonly voter: PeerId };
  try {
    vote = context.seals.openVote(sealed);
  } catch (thrown) {
    if (thrown instanceof BzzzError) return thrown.message;
    throw thrown;
  }
  if (vote.voter !== from) return `a vote of ${vote.voter}`;
  if (vote.term !== state.hard.term) return `a vote of term ${vote.term}`;
  if (vote.epoch !== state.epoch) return `a vote of epoch ${vote.epoch}`;
  if (vote.candidate !== context.self) return `a vote for ${vote.candidate}`;
  return undefined;
}

/** Returns the accepted entry if it directly extends the local roster, and null otherwise. */
function usableProposal(
  { roster }: ElectionContext,
  accepted: Accepted | null,
  term: Term,
): Accepted | null {
  if (accepted === null || accepted.body.epoch !== nextEpoch(roster.epoch)) return null;
  if (!isSignable(accepted, term)) return null;
  return equalBytes(accepted.body.prev, roster.head) ? accepted : null;
}

/** Schedules a retry with exponential back-off, because a voter may still be following a leader. */
function retrySoon(turn: Turn, attempts: number): void {
  const { retryMs, timeoutMs } = turn.context.timing;
  const pause = Math.min(retryMs * 2 ** attempts, timeoutMs / 2);
  const candidacyAt = timeIn(turn, pause + turn.context.chance() * retryMs * (1 + rankOf(turn)));
  if (!isVoter(turn) || candidacyAt >= turn.state.candidacyAt) return;
  turn.state = { ...turn.state, candidacyAt };
}
