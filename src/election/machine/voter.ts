/**
 * The voter's side of Raft leader election: handles pre-vote and vote requests. A node never votes
 * for two candidates in one term (E3), and persists its vote before sending it. Granting a pre-vote
 * only delays the node's own campaign. The first matching row decides the reply:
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
  answerTime,
  asFollower,
  countFailure,
  DOUBT_AFTER_FAILURES,
  isVoter,
  nextCandidacy,
  ownPosition,
  persist,
  send,
  type Turn,
  timeIn,
} from './turn.ts';
import type { Message, Refusal, RosterPosition } from './types.ts';

type Ask<T extends Message['type']> = Extract<Message, { type: T }>;

/** Replies whether this node would vote for the candidate. */
export function onPreVote(turn: Turn, from: PeerId, ask: Ask<'pre-vote'>): void {
  const { hard } = turn.state;
  const refusal =
    ask.term <= hard.term
      ? 'term'
      : (ineligibility(turn, from, ask) ?? competingLeader(turn, from, ask));
  if (refusal === null && !standsOn(turn, from, ask)) makeWay(turn);
  const term = refusal === null ? ask.term : hard.term;
  send(turn, from, { type: 'pre-vote-reply', term, refusal, ...ownPosition(turn) });
}

/** Grants or refuses a vote. A granted vote is persisted before the reply is sent. */
export function onVote(turn: Turn, from: PeerId, ask: Ask<'vote'>): void {
  const refusal = judge(turn, from, ask);
  if (refusal !== null) {
    const { term } = turn.state.hard;
    const nothing = { vote: null, accepted: null };
    send(turn, from, { type: 'vote-reply', term, refusal, ...nothing, ...ownPosition(turn) });
    return;
  }
  const { hard } = turn.state;
  // The new `ahead` is persisted below, together with the vote.
  const ahead = Math.max(ask.epoch, hard.ahead ?? 0) as Epoch;
  turn.state = { ...turn.state, hard: { ...hard, ahead } };
  if (ask.term > hard.term) handOver(turn, from, ask);
  grant(turn, from, ask);
}

function judge(turn: Turn, from: PeerId, ask: Ask<'vote'>): Refusal | null {
  const { hard } = turn.state;
  if (isStale(ask.term, hard)) return 'term';
  const refusal = ineligibility(turn, from, ask);
  if (refusal !== null) return refusal;
  if (ask.term > hard.term) return isLed(turn) && !ask.transfer ? 'led' : null;
  return hard.votedFor === null || hard.votedFor === from ? null : 'term';
}

function grant(turn: Turn, from: PeerId, ask: Ask<'vote'>): void {
  const { hard } = turn.state;
  if (hard.votedFor !== from) persist(turn, { ...hard, votedFor: from });
  const { term } = ask;
  const vote = turn.context.seals.sealVote({ term, epoch: ask.epoch, candidate: from });
  turn.state = { ...turn.state, candidacyAt: nextCandidacy(turn) };
  send(turn, from, {
    type: 'vote-reply',
    term,
    refusal: null,
    vote,
    accepted: turn.state.hard.accepted,
    ...ownPosition(turn),
  });
}

/** Adopts the higher term of a vote request, and completes any transfer to that candidate. */
function handOver(turn: Turn, from: PeerId, ask: Ask<'vote'>): void {
  const { state } = turn;
  if (state.role === 'leader' && state.transfer?.to === from) {
    turn.effects.push({ type: 'done', id: state.transfer.id, epoch: turn.context.roster.epoch });
    turn.state = { ...state, transfer: null };
  }
  // Term and vote go into a single write, because every failover waits for it.
  adoptTerm(turn, ask.term, ask.transfer ? 'transfer' : (state.lost ?? 'timeout'), from);
}

/** Returns the refusal that applies to this candidate regardless of the term, if any. */
function ineligibility(turn: Turn, from: PeerId, candidate: RosterPosition): Refusal | null {
  const own = ownPosition(turn);
  const eligible = isVoter(turn) && isVoter(turn, from);
  if (!eligible && isBehind(own, candidate)) turn.effects.push({ type: 'exchange', with: from });
  if (!eligible) return 'ineligible';
  return isBehind(candidate, own) ? 'behind' : null;
}

function competingLeader(turn: Turn, from: PeerId, ask: RosterPosition): Refusal | null {
  if (isLed(turn)) return 'led';
  const { role } = turn.state;
  if (role === 'candidate') return 'led';
  return role === 'pre-candidate' && goesFirst(turn, from, ask) ? 'led' : null;
}

/**
 * Breaks the tie between two simultaneous pre-candidates. Nodes may disagree about the ranking, so
 * the lower peer id has precedence, provided that its roster is recent enough to win. After several
 * failed elections a node stops claiming precedence, because it may be connected to too few voters
 * to ever win.
 */
const goesFirst = (turn: Turn, other: PeerId, theirs: RosterPosition): boolean =>
  turn.state.failures < DOUBT_AFTER_FAILURES && hasPrecedence(turn, other, theirs);

const hasPrecedence = (turn: Turn, other: PeerId, theirs: RosterPosition): boolean =>
  !isBehind(ownPosition(turn), theirs) && compareText(turn.context.self, other) < 0;

/**
 * Whether this node keeps campaigning although it grants the pre-vote. After several failed
 * elections both pre-candidates grant, and if both also yielded, neither would be elected.
 */
const standsOn = (turn: Turn, other: PeerId, theirs: RosterPosition): boolean =>
  turn.state.role === 'pre-candidate' && hasPrecedence(turn, other, theirs);

/** Whether this node still has a leader, and so must not help to replace it (E4). */
function isLed({ state, context }: Turn): boolean {
  if (state.role === 'leader') return true;
  return state.lost === null && context.now - state.leaderHeardAt < context.timing.timeoutMs;
}

/**
 * Delays this node's campaign long enough for the other candidate to collect its votes. The delay
 * is random, so that two nodes that yield to each other do not collide again. This alone is no
 * substitute for {@link claimsPrecedence}: at a 40 ms round trip, elections take six times as long
 * without the tie-break.
 */
function makeWay(turn: Turn): void {
  const { role, candidacyAt, failures } = turn.state;
  const until = timeIn(turn, answerTime(turn) * (1 + turn.context.chance()));
  countFailure(turn);
  const waits =
    role === 'pre-candidate' || (failures < DOUBT_AFTER_FAILURES && candidacyAt < until);
  turn.state = asFollower(turn, waits ? until : candidacyAt);
}
