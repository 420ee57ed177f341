/**
 * The voter's side of Raft leader election: handles pre-vote and vote requests. A node never votes
 * for two candidates in one term (invariant E3 in src/INVARIANTS.md), and persists its vote before
 * sending it. Granting a pre-vote only delays the node's own campaign. The roster is the cluster's
 * membership log, and takes the place of Raft's log when candidates are compared. The first
 * matching row decides the reply:
 *
 * | condition                                                | reply               |
 * | -------------------------------------------------------- | ------------------- |
 * | the term is lower (for a pre-vote: not higher)           | refuse: term        |
 * | either side is not a voter in the local roster           | refuse: ineligible  |
 * | the candidate's roster is older                          | refuse: behind      |
 * | this node has a leader, and this is not a transfer       | refuse: led         |
 * | pre-vote: this node is campaigning and has precedence    | refuse: led         |
 * | vote: it has voted for another candidate in this term    | refuse: term        |
 * | otherwise                                                | grant               |
 * @module
 */
import type { Epoch, PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { isBehind, isStale } from './rules.ts';
import {
  adoptTerm,
  asFollower,
  countFailure,
  isVoter,
  later,
  nextCampaignAt,
  ownPosition,
  persist,
  replyTimeout,
  STUCK_AFTER_FAILURES,
  type StepContext,
  send,
  timeAfter,
} from './step-context.ts';
import type { Message, Refusal, RosterPosition } from './types.ts';

type Request<T extends Message['type']> = Extract<Message, { type: T }>;

/** Replies whether this node would vote for the candidate. */
export function onPreVote(step: StepContext, from: PeerId, request: Request<'pre-vote'>): void {
  const { hard } = step.state;
  const refusal =
    request.term <= hard.term
      ? 'term'
      : (ineligibility(step, from, request) ?? competingLeader(step, from, request));
  if (refusal === null && !keepsCampaigning(step, from, request)) yieldToCandidate(step);
  const term = refusal === null ? request.term : hard.term;
  send(step, from, { type: 'pre-vote-reply', term, refusal, ...ownPosition(step) });
}

/** Grants or refuses a vote. A granted vote is persisted before the reply is sent. */
export function onVote(step: StepContext, from: PeerId, request: Request<'vote'>): void {
  const refusal = voteRefusal(step, from, request);
  if (refusal !== null) {
    const { term } = step.state.hard;
    const nothing = { vote: null, accepted: null };
    send(step, from, { type: 'vote-reply', term, refusal, ...nothing, ...ownPosition(step) });
    return;
  }
  const { hard } = step.state;
  // `ahead` is the newest roster version (epoch) under which this node has voted. It is persisted
  // below, together with the vote.
  const ahead = Math.max(request.epoch, hard.ahead ?? 0) as Epoch;
  step.state = { ...step.state, hard: { ...hard, ahead } };
  if (request.term > hard.term) adoptCandidateTerm(step, from, request);
  grant(step, from, request);
}

function voteRefusal(step: StepContext, from: PeerId, request: Request<'vote'>): Refusal | null {
  const { hard } = step.state;
  if (isStale(request.term, hard)) return 'term';
  const refusal = ineligibility(step, from, request);
  if (refusal !== null) return refusal;
  if (request.term > hard.term) return hasLiveLeader(step) && !request.transfer ? 'led' : null;
  return hard.votedFor === null || hard.votedFor === from ? null : 'term';
}

function grant(step: StepContext, from: PeerId, request: Request<'vote'>): void {
  const { hard } = step.state;
  if (hard.votedFor !== from) persist(step, { ...hard, votedFor: from });
  const { term } = request;
  const vote = step.context.crypto.signVote({ term, epoch: request.epoch, candidate: from });
  step.state = { ...step.state, campaignAt: nextCampaignAt(step) };
  send(step, from, {
    type: 'vote-reply',
    term,
    refusal: null,
    vote,
    accepted: step.state.hard.accepted,
    ...ownPosition(step),
  });
}

/**
 * Adopts the higher term of a vote request. If this node was transferring leadership to that
 * candidate, reports the transfer as done.
 */
function adoptCandidateTerm(step: StepContext, from: PeerId, request: Request<'vote'>): void {
  const { state } = step;
  if (state.role === 'leader' && state.transfer?.to === from) {
    step.effects.push({ type: 'done', id: state.transfer.id, epoch: step.context.roster.epoch });
    step.state = { ...state, transfer: null };
  }
  // Term and vote go into a single write, because every failover waits for the disk here.
  adoptTerm(step, request.term, request.transfer ? 'transfer' : (state.lost ?? 'timeout'), from);
}

/** Returns the refusal that applies to this candidate regardless of the term, if any. */
function ineligibility(step: StepContext, from: PeerId, candidate: RosterPosition): Refusal | null {
  const own = ownPosition(step);
  const eligible = isVoter(step) && isVoter(step, from);
  if (!eligible && isBehind(own, candidate)) step.effects.push({ type: 'exchange', with: from });
  if (!eligible) return 'ineligible';
  return isBehind(candidate, own) ? 'behind' : null;
}

function competingLeader(step: StepContext, from: PeerId, request: RosterPosition): Refusal | null {
  if (hasLiveLeader(step)) return 'led';
  const { role } = step.state;
  if (role === 'candidate') return 'led';
  return role === 'pre-candidate' && claimsPrecedence(step, from, request) ? 'led' : null;
}

/**
 * Breaks the tie between two simultaneous pre-candidates. Nodes may disagree about the ranking, so
 * the lower peer id has precedence, provided that its roster is recent enough to win. After several
 * failed elections a node stops claiming precedence, because it may be connected to too few voters
 * to ever win.
 */
const claimsPrecedence = (
  step: StepContext,
  other: PeerId,
  otherPosition: RosterPosition,
): boolean =>
  step.state.failures < STUCK_AFTER_FAILURES && hasPrecedence(step, other, otherPosition);

const hasPrecedence = (step: StepContext, other: PeerId, otherPosition: RosterPosition): boolean =>
  !isBehind(ownPosition(step), otherPosition) && compareText(step.context.self, other) < 0;

/**
 * Whether this node keeps campaigning although it grants the pre-vote. After several failed
 * elections, two competing pre-candidates grant each other's pre-votes. If both also stopped
 * campaigning, neither would be elected.
 */
const keepsCampaigning = (
  step: StepContext,
  other: PeerId,
  otherPosition: RosterPosition,
): boolean => step.state.role === 'pre-candidate' && hasPrecedence(step, other, otherPosition);

/**
 * Whether this node still has a leader, and so must not help to replace that leader (invariant E4).
 */
function hasLiveLeader({ state, context }: StepContext): boolean {
  if (state.role === 'leader') return true;
  const silentMs = context.now - later(state.leaderHeardAt, state.restUntil);
  return state.lost === null && silentMs < context.timing.timeoutMs;
}

/**
 * Delays this node's campaign long enough for the other candidate to collect its votes. The delay
 * is random, so that two nodes that yield to each other do not collide again. The tie-break in
 * {@link claimsPrecedence} is still needed: without it, elections take six times as long at a 40 ms
 * round trip.
 */
function yieldToCandidate(step: StepContext): void {
  const { role, campaignAt, failures } = step.state;
  const until = timeAfter(step, replyTimeout(step) * (1 + step.context.random()));
  countFailure(step);
  const waits = role === 'pre-candidate' || (failures < STUCK_AFTER_FAILURES && campaignAt < until);
  step.state = asFollower(step, waits ? until : campaignAt);
}
