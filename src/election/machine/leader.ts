/**
 * The leader role. The leader sends heartbeats, sends missing roster entries to members that lag
 * behind, and handles step-down and leadership transfer (Ongaro 2014, §3.10). It steps down when it
 * stops hearing from a majority (check-quorum, E4).
 *
 * | input                                    | next role | effects                             |
 * | ---------------------------------------- | --------- | ----------------------------------- |
 * | heartbeat interval elapsed               | leader    | heartbeats, resend pending proposal |
 * | reply from a member with an older roster | leader    | send the missing entries            |
 * | no majority replied within the timeout   | follower  | deposed (E4)                        |
 * | a higher term                            | follower  | persist, deposed                    |
 * | transfer request                         | leader    | send `stand` (Raft's TimeoutNow)    |
 * | the successor was not elected in time    | leader    | refuse the transfer request         |
 * | step-down request, or no longer a voter  | follower  | deposed                             |
 * @module
 */
import type { Millis, PeerId, Term } from '../../base/brands.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError } from '../../base/errors.ts';
import { majority } from '../../roster/entry.ts';
import { proposeNext, repeatProposal } from './roster-entries.ts';
import {
  adoptTerm,
  asFollower,
  depose,
  isOnlyVoter,
  isVoter,
  NEVER,
  ownPosition,
  refuse,
  send,
  setLeader,
  type Turn,
  timeIn,
} from './turn.ts';
import type { Ack, Candidate, ElectionInput, Leader, Message } from './types.ts';

type Reply<T extends Message['type']> = Extract<Message, { type: T }>;
type Input<T extends ElectionInput['type']> = Extract<ElectionInput, { type: T }>;

/** Number of recent heartbeat rounds whose send time is kept. */
const REMEMBERED_ROUNDS = 64;
/** Non-voters receive only every fifth heartbeat. */
const NON_VOTER_ROUNDS = 5;
/** Number of heartbeat rounds before missing entries are resent to a member. */
const OFFER_ROUNDS = 5;

/** Turns a candidate that has a majority of the votes into the leader. */
export function becomeLeader(turn: Turn, elect: Candidate): void {
  const { now, self } = turn.context;
  const { term } = elect.hard;
  const { trigger, epoch, inherited } = elect;
  // A vote counts as the reply to round 0.
  const vote = { round: 0, sentAt: now, offered: 0 };
  turn.state = {
    ...asFollower(turn, NEVER),
    role: 'leader',
    lost: null,
    failures: 0,
    leaderHeardAt: now,
    electedAt: now,
    round: 0,
    sent: new Map(),
    nextBeat: now,
    acks: new Map([...elect.current].map((peer) => [peer, { ...vote, epoch }])),
    gathering: null,
    inherited,
    pendingChanges: [],
    transfer: null,
  };
  const votes = [...elect.votes.values()];
  turn.effects.push({ type: 'elected', term, epoch, votes, trigger });
  setLeader(turn, { leader: self, term }, trigger);
  sendHeartbeats(turn);
  proposeNext(turn);
}

/** Sends a round of heartbeats and resends the pending proposal, if any. */
export function sendHeartbeats(turn: Turn): void {
  const { state, context } = turn;
  if (state.role !== 'leader') return;
  const { now, timing, roster, self } = context;
  const round = state.round + 1;
  const sent = new Map(state.sent).set(round, now);
  sent.delete(round - REMEMBERED_ROUNDS);
  const next: Leader = { ...state, round, sent, nextBeat: timeIn(turn, timing.heartbeatMs) };
  turn.state = next;
  const message = { type: 'beat', term: state.hard.term, round, ...ownPosition(turn) } as const;
  for (const peer of roster.members.keys()) {
    if (peer === self) continue;
    if (isVoter(turn, peer) || round % NON_VOTER_ROUNDS === 1) send(turn, peer, message);
  }
  repeatProposal(turn, next);
}

/** Records a member's acknowledgement and roster epoch, and sends it any entries that it lacks. */
export function onBeatReply(turn: Turn, from: PeerId, reply: Reply<'beat-reply'>): void {
  const { state, context } = turn;
  if (reply.term > state.hard.term) {
    adoptTerm(turn, reply.term, 'split-brain');
    return;
  }
  if (state.role !== 'leader' || reply.term < state.hard.term) return;
  const known = state.acks.get(from);
  const sentAt = state.sent.get(reply.round);
  const newer = sentAt !== undefined && reply.round > (known?.round ?? 0);
  if (!newer) return;
  const { epoch } = reply;
  const behind = epoch < context.roster.epoch;
  const due = known === undefined || state.round - known.offered >= OFFER_ROUNDS;
  const offered = behind && due ? state.round : (known?.offered ?? 0);
  const ack: Ack = { round: reply.round, sentAt, epoch, offered };
  turn.state = { ...state, acks: new Map(state.acks).set(from, ack) };
  if (behind && due) offer(turn, from, epoch + 1, state.hard.term);
  if (epoch > context.roster.epoch) turn.effects.push({ type: 'exchange', with: from });
  proposeNext(turn);
}

export const offer = (turn: Turn, to: PeerId, epoch: number, term: Term): void =>
  void turn.effects.push({ type: 'offer', to, epoch, term });

/** Checks the quorum, then expires an overdue transfer, then sends heartbeats if they are due. */
export function onLeaderTick(turn: Turn, state: Leader): void {
  const { now, timing } = turn.context;
  if (now - heardMajorityAt(turn, state) > timing.timeoutMs) {
    depose(turn, state, 'quorum');
    return;
  }
  if (state.transfer !== null && now >= state.transfer.until) {
    const { id, to } = state.transfer;
    refuse(turn, id, new BzzzError('TIMEOUT', `${to} did not take the lead over`));
    turn.state = { ...state, transfer: null };
  }
  if (now >= state.nextBeat) sendHeartbeats(turn);
}

/**
 * Returns the send time of the latest heartbeat that a majority, including this node, acknowledged.
 */
function heardMajorityAt({ context }: Turn, state: Leader): Millis {
  const { roster, self, now } = context;
  const times = roster.voters
    .map((voter) => (voter === self ? now : (state.acks.get(voter)?.sentAt ?? state.electedAt)))
    .sort((a, b) => b - a);
  // The times are sorted newest first, so a majority has reached this one and all that follow.
  const reached = times.slice(majority(times.length) - 1);
  return Math.max(state.electedAt, ...reached) as Millis;
}

/**
 * Treats newly promoted voters as just heard from, since they could not answer earlier heartbeats.
 */
export function welcomeVoters(turn: Turn, state: Leader): Leader {
  const { roster, self, now } = turn.context;
  const acks = new Map(state.acks);
  for (const voter of roster.voters) {
    if (voter === self || acks.has(voter)) continue;
    acks.set(voter, { round: 0, sentAt: now, epoch: 0 as Ack['epoch'], offered: 0 });
  }
  return { ...state, acks };
}

/** Starts a leadership transfer. Refuses the request if the target could not win the election. */
export function onTransfer(turn: Turn, input: Input<'transfer'>): void {
  const { state, context } = turn;
  const { id, force } = input;
  if (state.role !== 'leader') {
    refuse(turn, id, notLeading());
    return;
  }
  const error = transferObstacle(turn, state) ?? tooEarly(turn, state, force);
  if (error !== undefined) {
    refuse(turn, id, error);
    return;
  }
  const to = input.to ?? bestSuccessor(turn, state);
  if (to === undefined || !isReady(turn, state, to)) {
    refuse(turn, id, unfitTarget(turn, to));
    return;
  }
  turn.state = { ...state, transfer: { id, to, until: timeIn(turn, context.timing.timeoutMs) } };
  send(turn, to, { type: 'stand', term: state.hard.term });
}

/** Steps down without choosing a successor. */
export function onStepDown(turn: Turn, id: string): void {
  const { state, context } = turn;
  if (state.role !== 'leader') {
    refuse(turn, id, notLeading());
    return;
  }
  const error = transferObstacle(turn, state);
  if (error !== undefined) {
    refuse(turn, id, error);
    return;
  }
  depose(turn, state, 'manual');
  standLast(turn);
  turn.effects.push({ type: 'done', id, epoch: context.roster.epoch });
}

/** Delays this node's next campaign until all other voters have had a chance to win. */
export function standLast(turn: Turn): void {
  turn.state = { ...turn.state, candidacyAt: timeIn(turn, 2 * turn.context.timing.timeoutMs) };
}

/** Sends a heartbeat to a newly connected member, so that it learns the leader immediately. */
export function sendHeartbeatTo(turn: Turn, peer: PeerId): void {
  const { state } = turn;
  if (state.role !== 'leader') return;
  const { round } = state;
  send(turn, peer, { type: 'beat', term: state.hard.term, round, ...ownPosition(turn) });
}

const notLeading = (): BzzzError => new BzzzError('NOT_LEADER', 'this host does not lead');

/** Returns the error that prevents a transfer or step-down right now, if any. */
function transferObstacle(turn: Turn, state: Leader): BzzzError | undefined {
  if (isOnlyVoter(turn)) {
    return new BzzzError('REFUSED_BY_POLICY', 'this host is the only voter', {
      hint: 'promote another member first: `bzzz roster promote PEER`',
    });
  }
  if (state.transfer === null) return undefined;
  return new BzzzError('CONFLICT', `a transfer to ${state.transfer.to} is under way`, {
    hint: 'try again in a moment',
  });
}

function tooEarly({ context }: Turn, state: Leader, force: boolean): BzzzError | undefined {
  if (force) return undefined;
  const { minTermMs } = context.timing;
  const age = context.now - state.electedAt;
  if (age >= minTermMs) return undefined;
  return new BzzzError('CONFLICT', `this host leads for ${durationText(minTermMs)} at least`, {
    why: `it has led for ${durationText(age)}`,
    hint: `try again in ${durationText(minTermMs - age)}`,
  });
}

const bestSuccessor = (turn: Turn, state: Leader): PeerId | undefined =>
  turn.context.ranking.find((peer) => isReady(turn, state, peer));

/** A voter can take over if it has recently acknowledged a heartbeat and has the latest roster. */
function isReady({ context }: Turn, state: Leader, peer: PeerId): boolean {
  const { roster, self, now, timing } = context;
  const ack = state.acks.get(peer);
  if (peer === self || ack === undefined || !roster.voters.includes(peer)) return false;
  return ack.epoch >= roster.epoch && now - ack.sentAt < timing.timeoutMs;
}

function unfitTarget(turn: Turn, to: PeerId | undefined): BzzzError {
  if (to === turn.context.self)
    return new BzzzError('CONFLICT', 'this host leads already', {
      hint: 'nothing to do',
    });
  if (to !== undefined && !isVoter(turn, to)) {
    return new BzzzError('NOT_A_VOTER', `${to} is not a voter`, {
      hint: '`bzzz roster` lists the voters',
    });
  }
  const who = to === undefined ? 'no other voter can' : `${to} cannot`;
  return new BzzzError('PEER_UNREACHABLE', `${who} take the lead now`, {
    why: 'a voter must be connected and have the newest roster',
    hint: '`bzzz peers` shows who is connected and how far behind',
  });
}
