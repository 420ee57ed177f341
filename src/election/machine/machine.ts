/**
 * The election state machine: a pure function from (state, input) to (state, effects). It
 * implements Raft leader election and certifies entries of the roster, the cluster's membership
 * log. This file dispatches inputs and holds the logic that all roles share. The roles are in
 * candidate.ts, voter.ts and leader.ts, and certification is in roster-entries.ts.
 *
 * A leader's messages are handled according to their term:
 *
 * | message            | lower term          | current term       | higher term                |
 * | ------------------ | ------------------- | ------------------ | -------------------------- |
 * | beat (heartbeat)   | reply with own term | follow, reply      | persist, follow, reply     |
 * | propose            | reply with own term | follow, maybe sign | persist, follow, maybe sign|
 * | entry              | ignore              | append             | persist, append            |
 * | stand (TimeoutNow) | ignore              | start an election  | ignore                     |
 *
 * A term has at most one leader (E1), so messages from a second one are ignored. So are messages
 * from a member that the local roster does not list as a voter. Before any of this, terms.ts
 * filters out implausible terms.
 * @module
 */
import type { Millis, PeerId } from '../../base/brands.ts';
import {
  onPreVoteReply,
  onVoteReply,
  recordVotes,
  startElection,
  startPreVote,
} from './candidate.ts';
import {
  offer,
  onBeatReply,
  onLeaderTick,
  onStepDown,
  onTransfer,
  sendHeartbeats,
  sendHeartbeatTo,
  standLast,
  welcomeVoters,
} from './leader.ts';
import {
  finishRound,
  onAbandon,
  onChangeRequest,
  onPropose,
  onSignature,
  proposeNext,
} from './roster-entries.ts';
import { isBehind, isStale } from './rules.ts';
import { admitMessage, admitTerm, isInLeaderlessTerm, onProven } from './terms.ts';
import {
  adoptTerm,
  asFollower,
  countFailure,
  depose,
  followLeader,
  ignore,
  isVoter,
  loseLeader,
  NEVER,
  nextCandidacy,
  ownPosition,
  rankDelay,
  refuse,
  send,
  type Turn,
  timeIn,
} from './turn.ts';
import type {
  ElectionContext,
  ElectionInput,
  ElectionState,
  ElectionStep,
  HardState,
  Message,
  RosterPosition,
} from './types.ts';
import { onPreVote, onVote } from './voter.ts';

/**
 * Returns the state after a process start. A voter acts as if it had just heard from a leader, so
 * that a restart does not trigger an election. A sole voter campaigns at the first tick.
 * @param hard the persisted state, or `INITIAL_HARD_STATE` for a new node.
 */
export function beginElection(hard: HardState, context: ElectionContext): ElectionStep {
  const state: ElectionState = {
    role: 'follower',
    hard,
    lost: null,
    leader: null,
    leaderHeardAt: context.now,
    candidacyAt: NEVER,
    failures: 0,
    seenVotes: new Map(),
  };
  const turn: Turn = { state, context, effects: [] };
  turn.state = { ...state, candidacyAt: nextCandidacy(turn) };
  return { state: turn.state, effects: turn.effects };
}

/** Returns the time at which the caller must feed the next `tick`. */
export const wakeAt = (state: ElectionState): Millis =>
  state.role === 'leader' ? state.nextBeat : state.candidacyAt;

/** Applies one input. No message from another node can make it throw. */
export function stepElection(
  state: ElectionState,
  input: ElectionInput,
  context: ElectionContext,
): ElectionStep {
  const turn: Turn = { state, context, effects: [] };
  handleInput(turn, input);
  return { state: turn.state, effects: turn.effects };
}

function handleInput(turn: Turn, input: ElectionInput): void {
  switch (input.type) {
    case 'tick':
      onTick(turn);
      break;
    case 'message':
      onMessage(turn, input.from, input.message);
      break;
    case 'act':
      admitTerm(turn, input.from, input.term);
      break;
    case 'link':
      onLink(turn, input.peer, input.live);
      break;
    case 'roster':
      onRoster(turn);
      break;
    case 'append-failed':
      onAppendFailed(turn, input.error);
      break;
    case 'propose':
      onChangeRequest(turn, input);
      break;
    case 'abandon':
      onAbandon(turn, input.id);
      break;
    case 'transfer':
      onTransfer(turn, input);
      break;
    case 'step-down':
      onStepDown(turn, input.id);
      break;
    case 'votes':
      recordVotes(turn, input.votes);
      break;
    case 'proven':
      onProven(turn, input.term);
      break;
    case 'campaign':
      onCampaign(turn, input);
  }
}

function onMessage(turn: Turn, from: PeerId, said: Message): void {
  const message = admitMessage(turn, from, said);
  if (message === undefined) return;
  switch (message.type) {
    case 'pre-vote':
      onPreVote(turn, from, message);
      break;
    case 'pre-vote-reply':
      onPreVoteReply(turn, from, message);
      break;
    case 'vote':
      onVote(turn, from, message);
      break;
    case 'vote-reply':
      onVoteReply(turn, from, message);
      break;
    case 'beat-reply':
      onBeatReply(turn, from, message);
      break;
    case 'propose-reply':
      onProposeReply(turn, from, message);
      break;
    default:
      onAct(turn, from, message);
  }
}

type Act = Extract<Message, { type: 'beat' | 'propose' | 'entry' | 'stand' }>;
type Of<T extends Message['type']> = Extract<Message, { type: T }>;

/** Handles the messages that only a leader sends, starting with a check of their term. */
function onAct(turn: Turn, from: PeerId, act: Act): void {
  if (isStale(act.term, turn.state.hard)) {
    ignore(turn, from, act.type, `term ${act.term} after ${turn.state.hard.term}`);
    replyOwnTerm(turn, from, act);
    if (act.type === 'beat' && isVoter(turn, from) && isInLeaderlessTerm(turn)) {
      turn.effects.push({ type: 'prove', by: from, term: act.term });
    }
    return;
  }
  if (act.type === 'stand') {
    onStand(turn, from, act);
    return;
  }
  if (act.type !== 'entry' && !mayLead(turn, from, act)) return;
  if (act.term > turn.state.hard.term) adoptTerm(turn, act.term, 'split-brain');
  if (act.type === 'entry') {
    turn.effects.push({ type: 'append', entry: act.entry });
    return;
  }
  followLeader(turn, from);
  if (act.type === 'propose') onPropose(turn, from, act);
  else onBeat(turn, from, act);
}

/** Whether the sender may be the leader of the term in its message. */
function mayLead(turn: Turn, from: PeerId, act: Of<'beat' | 'propose'>): boolean {
  const { state } = turn;
  if (!isVoter(turn, from)) {
    ignore(turn, from, act.type, 'it is no voter by the roster here');
    // Either side's roster may be outdated. After a sync, the next heartbeat can be accepted.
    if (act.type === 'beat') exchangeIfDifferent(turn, from, act);
    return false;
  }
  const led = state.leader?.term === act.term && state.leader.leader !== from;
  if (led || (state.role === 'leader' && act.term === state.hard.term)) {
    ignore(turn, from, act.type, `term ${act.term} has another leader`);
    return false;
  }
  return true;
}

function exchangeIfDifferent(turn: Turn, from: PeerId, theirs: RosterPosition): void {
  const own = ownPosition(turn);
  if (!isBehind(theirs, own) && !isBehind(own, theirs)) return;
  turn.effects.push({ type: 'exchange', with: from });
}

function onBeat(turn: Turn, from: PeerId, act: Of<'beat'>): void {
  const { round } = act;
  const { term } = turn.state.hard;
  if (act.epoch < turn.context.roster.epoch) offer(turn, from, act.epoch + 1, term);
  send(turn, from, { type: 'beat-reply', term, round, ...ownPosition(turn) });
}

/** Replies with this node's term, so that a stale leader learns that it was replaced. */
function replyOwnTerm(turn: Turn, from: PeerId, act: Act): void {
  const { term } = turn.state.hard;
  if (act.type === 'beat') {
    send(turn, from, { type: 'beat-reply', term, round: act.round, ...ownPosition(turn) });
  } else if (act.type === 'propose') {
    const hash = turn.context.seals.hash(act.body);
    const standing = ownPosition(turn);
    send(turn, from, { type: 'propose-reply', term, hash, signature: null, standing });
  }
}

/** Handles Raft's TimeoutNow: the leader is transferring leadership to this node. */
function onStand(turn: Turn, from: PeerId, act: Of<'stand'>): void {
  const { state } = turn;
  const leads = state.leader?.leader === from && state.leader.term === act.term;
  // A leader that was just demoted may not end a term. The voters elect a successor themselves.
  const theirs = leads && isVoter(turn, from);
  if (!theirs || !isVoter(turn)) {
    ignore(turn, from, act.type, theirs ? 'this host is no voter' : 'it does not lead');
    return;
  }
  loseLeader(turn, 'transfer');
  startElection(turn, 'transfer', 0, true);
}

function onProposeReply(turn: Turn, from: PeerId, reply: Of<'propose-reply'>): void {
  const { state, context } = turn;
  if (reply.term > state.hard.term) {
    adoptTerm(turn, reply.term, 'split-brain');
    return;
  }
  onSignature(turn, from, reply);
  const { epoch } = reply.standing;
  if (turn.state.role === 'leader' && epoch > context.roster.epoch) {
    turn.effects.push({ type: 'exchange', with: from });
  }
}

function onTick(turn: Turn): void {
  const { state, context } = turn;
  if (state.role === 'leader') {
    onLeaderTick(turn, state);
    return;
  }
  if (context.now < state.candidacyAt) return;
  if (state.role === 'follower') {
    startPreVote(turn, state.lost ?? silence(turn), 0);
    return;
  }
  if (state.role === 'candidate' || !state.refused) {
    countFailure(turn);
    turn.effects.push({ type: 'no-winner' });
  }
  startPreVote(turn, state.trigger, state.attempts + 1);
}

const silence = ({ state }: Turn): 'start' | 'timeout' =>
  state.leader === null ? 'start' : 'timeout';

/** Handles a connection change. A closed connection reveals a dead leader sooner than a timeout. */
function onLink(turn: Turn, peer: PeerId, live: boolean): void {
  const { state } = turn;
  if (live) {
    sendHeartbeatTo(turn, peer);
    if (isVoter(turn, peer)) retryWithVoter(turn);
  } else if (state.role === 'follower' && state.leader?.leader === peer) {
    const candidacyAt = isVoter(turn) ? timeIn(turn, rankDelay(turn)) : NEVER;
    loseLeader(turn, 'closed');
    turn.state = { ...turn.state, candidacyAt };
  }
}

/** Resets the back-off when a voter connects, because an election may now succeed. */
function retryWithVoter(turn: Turn): void {
  if (turn.state.failures === 0) return;
  turn.state = { ...turn.state, failures: 0 };
  const soon = timeIn(turn, turn.context.timing.timeoutMs / 2 + rankDelay(turn));
  turn.state = { ...turn.state, candidacyAt: Math.min(turn.state.candidacyAt, soon) as Millis };
}

function onRoster(turn: Turn): void {
  const { term } = turn.context.roster;
  // E1: majorities that are two epochs apart need not overlap, so they could elect two leaders in
  // one term. A node must therefore never campaign in a term below that of its roster.
  if (term > turn.state.hard.term) adoptTerm(turn, term, 'quorum');
  const { state } = turn;
  if (state.role === 'leader') {
    onLeaderRoster(turn, welcomeVoters(turn, state));
    return;
  }
  const { leader } = state;
  // A roster that predates the leader's election may not list it as a voter yet.
  const newer = leader !== null && term >= leader.term;
  if (newer && !isVoter(turn, leader.leader)) loseLeader(turn, 'quorum');
  // A roster change cancels any candidacy. A voter without a leader campaigns again soon.
  const soon = turn.state.lost !== null && isVoter(turn);
  const standAt = soon ? timeIn(turn, rankDelay(turn)) : nextCandidacy(turn);
  turn.state = asFollower(turn, standAt);
}

function onLeaderRoster(turn: Turn, state: typeof turn.state & { role: 'leader' }): void {
  const { context } = turn;
  const next = finishRound(turn, state);
  turn.state = next;
  for (const peer of context.roster.members.keys()) {
    if (peer !== context.self) offer(turn, peer, context.roster.epoch, state.hard.term);
  }
  if (!isVoter(turn)) depose(turn, next, 'quorum');
  sendHeartbeats(turn);
  proposeNext(turn);
}

function onAppendFailed(
  turn: Turn,
  error: Extract<ElectionInput, { type: 'append-failed' }>['error'],
): void {
  const { state } = turn;
  if (state.role !== 'leader' || state.gathering?.certified !== true) return;
  const { id } = state.gathering;
  if (id !== undefined) refuse(turn, id, error);
  // A leader that cannot store entries steps down, so that a voter with a working disk can take
  // over. A sole voter also waits before it campaigns again.
  depose(turn, { ...state, gathering: null }, 'manual');
  standLast(turn);
}

function onCampaign(turn: Turn, input: Extract<ElectionInput, { type: 'campaign' }>): void {
  if (turn.state.role !== 'follower' || !isVoter(turn)) return;
  const { candidacyAt } = turn.state;
  const soon = Math.min(candidacyAt, timeIn(turn, rankDelay(turn))) as Millis;
  turn.state = { ...turn.state, lost: input.trigger, candidacyAt: soon };
}
