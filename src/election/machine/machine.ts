/**
 * The election state machine: a pure function from (state, input) to (state, effects). It
 * implements Raft leader election and certifies entries of the roster, the cluster's membership
 * log, by collecting the signatures of a majority of the voters. This file dispatches inputs and
 * holds the logic that all roles share. The roles are in candidate.ts, voter.ts and leader.ts,
 * certification is in roster-entries.ts, and the slow heartbeats of an idle cluster are in rest.ts.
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
 * A term has at most one leader (invariant E1 in src/INVARIANTS.md), so messages from a second
 * leader are ignored. So are messages from a member that the local roster does not list as a voter.
 * Before any of this, terms.ts filters out implausible terms.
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
  campaignLast,
  onHeartbeatReply,
  onLeaderTick,
  onStepDown,
  onTransfer,
  sendEntries,
  sendHeartbeats,
  sendHeartbeatTo,
  trackNewVoters,
} from './leader.ts';
import { acceptRest, onWake, wakeLeader } from './rest.ts';
import {
  finishProposal,
  onAbandon,
  onChangeRequest,
  onPropose,
  onSignature,
  proposeNext,
} from './roster-entries.ts';
import { isBehind, isStale } from './rules.ts';
import {
  adoptTerm,
  asFollower,
  countFailure,
  depose,
  extendDeadline,
  followLeader,
  ignore,
  isVoter,
  loseLeader,
  NEVER,
  nextCampaignAt,
  ownPosition,
  rankDelay,
  refuse,
  type StepContext,
  send,
  timeAfter,
} from './step-context.ts';
import { admitMessage, admitTerm, enterBranch, isInLeaderlessTerm, onProven } from './terms.ts';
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
    restUntil: context.now,
    wokenAt: Number.NEGATIVE_INFINITY as Millis,
    campaignAt: NEVER,
    failures: 0,
    seenVotes: new Map(),
  };
  const step: StepContext = { state, context, effects: [] };
  enterBranch(step);
  step.state = { ...step.state, campaignAt: nextCampaignAt(step) };
  return { state: step.state, effects: step.effects };
}

/** Returns the time at which the caller must feed the next `tick`. */
export const wakeAt = (state: ElectionState): Millis =>
  state.role === 'leader' ? state.nextHeartbeatAt : state.campaignAt;

/** Applies one input. No message from another node can make it throw. */
export function stepElection(
  state: ElectionState,
  input: ElectionInput,
  context: ElectionContext,
): ElectionStep {
  const step: StepContext = { state, context, effects: [] };
  handleInput(step, input);
  return { state: step.state, effects: step.effects };
}

/** The inputs that end a leader's rest, besides `wake` and some messages. */
const WAKING_INPUTS: ReadonlySet<ElectionInput['type']> = new Set([
  'link',
  'roster',
  'propose',
  'transfer',
]);

function handleInput(step: StepContext, input: ElectionInput): void {
  if (WAKING_INPUTS.has(input.type)) wakeLeader(step);
  switch (input.type) {
    case 'wake':
      onWake(step, 'local');
      break;
    case 'tick':
      onTick(step);
      break;
    case 'message':
      onMessage(step, input.from, input.message);
      break;
    case 'act':
      admitTerm(step, input.from, input.term);
      break;
    case 'link':
      onLink(step, input.peer, input.live);
      break;
    case 'roster':
      onRoster(step);
      break;
    case 'append-failed':
      onAppendFailed(step, input.error);
      break;
    case 'propose':
      onChangeRequest(step, input);
      break;
    case 'abandon':
      onAbandon(step, input.id);
      break;
    case 'transfer':
      onTransfer(step, input);
      break;
    case 'step-down':
      onStepDown(step, input.id);
      break;
    case 'votes':
      recordVotes(step, input.votes);
      break;
    case 'proven':
      onProven(step, input.term);
      break;
    case 'campaign':
      onCampaign(step, input);
  }
}

function onMessage(step: StepContext, from: PeerId, reported: Message): void {
  const message = admitMessage(step, from, reported);
  if (message === undefined) return;
  switch (message.type) {
    case 'wake':
      onWake(step, 'member');
      break;
    case 'pre-vote':
      // The sender has missed heartbeats.
      wakeLeader(step);
      onPreVote(step, from, message);
      break;
    case 'pre-vote-reply':
      onPreVoteReply(step, from, message);
      break;
    case 'vote':
      onVote(step, from, message);
      break;
    case 'vote-reply':
      onVoteReply(step, from, message);
      break;
    case 'beat-reply':
      onHeartbeatReply(step, from, message);
      break;
    case 'propose-reply':
      onProposeReply(step, from, message);
      break;
    default:
      onLeaderMessage(step, from, message);
  }
}

type LeaderMessage = Extract<Message, { type: 'beat' | 'propose' | 'entry' | 'stand' }>;
type MessageOf<T extends Message['type']> = Extract<Message, { type: T }>;

/** Handles the messages that only a leader sends, starting with a check of their term. */
function onLeaderMessage(step: StepContext, from: PeerId, message: LeaderMessage): void {
  if (isStale(message.term, step.state.hard)) {
    ignore(
      step,
      from,
      message.type,
      `stale term ${message.term} (the current term is ${step.state.hard.term})`,
    );
    replyOwnTerm(step, from, message);
    if (message.type === 'beat' && isVoter(step, from) && isInLeaderlessTerm(step)) {
      step.effects.push({ type: 'prove', by: from, term: message.term });
    }
    return;
  }
  if (message.type === 'stand') {
    onTimeoutNow(step, from, message);
    return;
  }
  if (message.type !== 'entry' && !mayLead(step, from, message)) return;
  if (message.term > step.state.hard.term) adoptTerm(step, message.term, 'split-brain');
  if (message.type === 'entry') {
    step.effects.push({ type: 'append', entry: message.entry });
    return;
  }
  const next = message.type === 'beat' ? message.next : undefined;
  followLeader(step, from, acceptRest(step, from, next));
  if (message.type === 'propose') onPropose(step, from, message);
  else onHeartbeat(step, from, message);
}

/** Whether the sender may be the leader of the term in its message. */
function mayLead(step: StepContext, from: PeerId, message: MessageOf<'beat' | 'propose'>): boolean {
  const { state } = step;
  if (!isVoter(step, from)) {
    ignore(step, from, message.type, "the sender is not a voter in this host's roster");
    // The sender's roster or this node's may be outdated. After a sync, the next heartbeat can be
    // accepted.
    if (message.type === 'beat') exchangeIfDifferent(step, from, message);
    return false;
  }
  const led = state.leader?.term === message.term && state.leader.leader !== from;
  if (led || (state.role === 'leader' && message.term === state.hard.term)) {
    ignore(step, from, message.type, `term ${message.term} has a different leader`);
    return false;
  }
  return true;
}

function exchangeIfDifferent(step: StepContext, from: PeerId, other: RosterPosition): void {
  const own = ownPosition(step);
  if (!isBehind(other, own) && !isBehind(own, other)) return;
  step.effects.push({ type: 'exchange', with: from });
}

function onHeartbeat(step: StepContext, from: PeerId, message: MessageOf<'beat'>): void {
  const { round } = message;
  const { term } = step.state.hard;
  if (message.epoch < step.context.roster.epoch) sendEntries(step, from, message.epoch + 1, term);
  send(step, from, { type: 'beat-reply', term, round, ...ownPosition(step) });
}

/** Replies with this node's term, so that a stale leader learns that it was replaced. */
function replyOwnTerm(step: StepContext, from: PeerId, message: LeaderMessage): void {
  const { term } = step.state.hard;
  if (message.type === 'beat') {
    send(step, from, { type: 'beat-reply', term, round: message.round, ...ownPosition(step) });
  } else if (message.type === 'propose') {
    const hash = step.context.crypto.hash(message.body);
    const position = ownPosition(step);
    send(step, from, { type: 'propose-reply', term, hash, signature: null, standing: position });
  }
}

/** Handles Raft's TimeoutNow: the leader is transferring leadership to this node. */
function onTimeoutNow(step: StepContext, from: PeerId, message: MessageOf<'stand'>): void {
  const { state } = step;
  const leads = state.leader?.leader === from && state.leader.term === message.term;
  // A leader that is no longer a voter may not start a transfer. The voters elect a successor
  // themselves.
  const other = leads && isVoter(step, from);
  if (!other || !isVoter(step)) {
    ignore(
      step,
      from,
      message.type,
      other ? 'this host is not a voter' : 'the sender is not the leader',
    );
    return;
  }
  loseLeader(step, 'transfer');
  startElection(step, 'transfer', 0, true);
}

function onProposeReply(step: StepContext, from: PeerId, reply: MessageOf<'propose-reply'>): void {
  const { state, context } = step;
  if (reply.term > state.hard.term) {
    adoptTerm(step, reply.term, 'split-brain');
    return;
  }
  onSignature(step, from, reply);
  const { epoch } = reply.standing;
  if (step.state.role === 'leader' && epoch > context.roster.epoch) {
    step.effects.push({ type: 'exchange', with: from });
  }
}

function onTick(step: StepContext): void {
  const { state, context } = step;
  if (state.role === 'leader') {
    onLeaderTick(step, state);
    return;
  }
  if (context.now < state.campaignAt) return;
  if (state.role === 'follower') {
    if (!extendDeadline(step)) startPreVote(step, state.lost ?? timeoutTrigger(step), 0);
    return;
  }
  if (state.role === 'candidate' || !state.refused) {
    countFailure(step);
    step.effects.push({ type: 'no-winner' });
  }
  startPreVote(step, state.trigger, state.attempts + 1);
}

const timeoutTrigger = ({ state }: StepContext): 'start' | 'timeout' =>
  state.leader === null ? 'start' : 'timeout';

/** Handles a connection change. A closed connection reveals a dead leader sooner than a timeout. */
function onLink(step: StepContext, peer: PeerId, live: boolean): void {
  const { state } = step;
  if (live) {
    sendHeartbeatTo(step, peer);
    if (isVoter(step, peer)) retryWithVoter(step);
  } else if (state.role === 'follower' && state.leader?.leader === peer) {
    const campaignAt = isVoter(step) ? timeAfter(step, rankDelay(step)) : NEVER;
    loseLeader(step, 'closed');
    step.state = { ...step.state, campaignAt };
  }
}

/** Resets the back-off when a voter connects, because an election may now succeed. */
function retryWithVoter(step: StepContext): void {
  if (step.state.failures === 0) return;
  step.state = { ...step.state, failures: 0 };
  const soon = timeAfter(step, step.context.timing.timeoutMs / 2 + rankDelay(step));
  step.state = { ...step.state, campaignAt: Math.min(step.state.campaignAt, soon) as Millis };
}

function onRoster(step: StepContext): void {
  enterBranch(step);
  const { term } = step.context.roster;
  // Majorities of rosters that are two entries apart need not overlap, so they could elect two
  // leaders in one term (invariant E1). A node must therefore never campaign in a term below that
  // of its newest roster entry.
  if (term > step.state.hard.term) adoptTerm(step, term, 'quorum');
  const { state } = step;
  if (state.role === 'leader') {
    onLeaderRoster(step, trackNewVoters(step, state));
    return;
  }
  const { leader } = state;
  // Drop a leader that the roster does not list as a voter. A roster from before the leader's term
  // is ignored here, because it may lack the leader's promotion.
  const newer = leader !== null && term >= leader.term;
  if (newer && !isVoter(step, leader.leader)) loseLeader(step, 'quorum');
  // A roster change cancels any candidacy. A voter without a leader campaigns again soon.
  const soon = step.state.lost !== null && isVoter(step);
  const deadline = soon ? timeAfter(step, rankDelay(step)) : nextCampaignAt(step);
  step.state = asFollower(step, deadline);
}

function onLeaderRoster(step: StepContext, state: typeof step.state & { role: 'leader' }): void {
  const { context } = step;
  const next = finishProposal(step, state);
  step.state = next;
  for (const peer of context.roster.members.keys()) {
    if (peer !== context.self) sendEntries(step, peer, context.roster.epoch, state.hard.term);
  }
  if (!isVoter(step)) depose(step, next, 'quorum');
  sendHeartbeats(step);
  proposeNext(step);
}

function onAppendFailed(
  step: StepContext,
  error: Extract<ElectionInput, { type: 'append-failed' }>['error'],
): void {
  const { state } = step;
  if (state.role !== 'leader' || state.proposal?.certified !== true) return;
  const { id } = state.proposal;
  if (id !== undefined) refuse(step, id, error);
  // A leader that cannot store entries steps down, so that a voter with a working disk can take
  // over. It then delays its next campaign, even if it is the only voter.
  depose(step, { ...state, proposal: null }, 'manual');
  campaignLast(step);
}

function onCampaign(step: StepContext, input: Extract<ElectionInput, { type: 'campaign' }>): void {
  if (step.state.role !== 'follower' || !isVoter(step)) return;
  const { campaignAt } = step.state;
  const soon = Math.min(campaignAt, timeAfter(step, rankDelay(step))) as Millis;
  step.state = { ...step.state, lost: input.trigger, campaignAt: soon };
}
