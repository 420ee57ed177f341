/**
 * The leader role of the Raft election. The leader sends heartbeats and handles step-down and
 * leadership transfer (Ongaro 2014, §3.10). It also proposes new entries of the roster (the
 * cluster's membership log, whose version number is the epoch), and sends missing entries to
 * members that lag behind. It steps down when it stops hearing from a majority (check-quorum,
 * invariant E4 in src/INVARIANTS.md). rest.ts decides when it slows its heartbeats.
 *
 * | input                                    | next role | effects                             |
 * | ---------------------------------------- | --------- | ----------------------------------- |
 * | heartbeat interval elapsed               | leader    | heartbeats, resend pending proposal |
 * | reply from a member with an older roster | leader    | send the missing entries            |
 * | no majority replied within the timeout   | follower  | deposed (invariant E4)              |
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
import { idlePeriod, pauseHeartbeats, wakeLeader } from './rest.ts';
import { proposeNext, resendProposal } from './roster-entries.ts';
import {
  adoptTerm,
  asFollower,
  depose,
  earlier,
  isOnlyVoter,
  isVoter,
  later,
  NEVER,
  ownPosition,
  refuse,
  type StepContext,
  send,
  setLeader,
  timeAfter,
} from './step-context.ts';
import type { Ack, Candidate, ElectionInput, Leader, Message } from './types.ts';

type Reply<T extends Message['type']> = Extract<Message, { type: T }>;
type Input<T extends ElectionInput['type']> = Extract<ElectionInput, { type: T }>;

/** Number of recent heartbeat rounds whose send time is kept. */
const REMEMBERED_ROUNDS = 64;
/** Non-voters receive only every fifth heartbeat, and the first one of each idle period. */
const NON_VOTER_ROUNDS = 5;
/** Number of heartbeat rounds before missing entries are resent to a member. */
const RESEND_ROUNDS = 5;

/** Turns a candidate that has a majority of the votes into the leader. */
export function becomeLeader(step: StepContext, candidacy: Candidate): void {
  const { now, self } = step.context;
  const { term } = candidacy.hard;
  const { trigger, epoch, inherited } = candidacy;
  // A vote counts as the reply to round 0.
  const vote = { round: 0, sentAt: now, entriesSentRound: 0 };
  step.state = {
    ...asFollower(step, NEVER),
    role: 'leader',
    lost: null,
    failures: 0,
    leaderHeardAt: now,
    electedAt: now,
    round: 0,
    sent: new Map(),
    nextHeartbeatAt: now,
    idle: null,
    acks: new Map([...candidacy.upToDate].map((peer) => [peer, { ...vote, epoch }])),
    proposal: null,
    inherited,
    pendingChanges: [],
    transfer: null,
  };
  const votes = [...candidacy.votes.values()];
  step.effects.push({ type: 'elected', term, epoch, votes, trigger });
  setLeader(step, { leader: self, term }, trigger);
  sendHeartbeats(step);
  proposeNext(step);
}

/** Sends a round of heartbeats and resends the pending proposal, if any. */
export function sendHeartbeats(step: StepContext): void {
  const { state, context } = step;
  if (state.role !== 'leader') return;
  const { now, timing, roster, self, rest } = context;
  const round = state.round + 1;
  const sent = new Map(state.sent).set(round, now);
  sent.delete(round - REMEMBERED_ROUNDS);
  const idle = idlePeriod(step, state, quorumAt(step, state));
  const nextHeartbeatAt = earlier(timeAfter(step, timing.heartbeatMs), idle?.until ?? NEVER);
  const next: Leader = { ...state, round, sent, idle, nextHeartbeatAt };
  step.state = next;
  const message = { type: 'beat', term: state.hard.term, round, ...ownPosition(step) } as const;
  const idleMessage = idle === null ? null : { ...message, next: Math.ceil(idle.until - now) };
  const toAll = round % NON_VOTER_ROUNDS === 1 || idle?.since === now;
  for (const peer of roster.members.keys()) {
    if (peer === self || !(toAll || isVoter(step, peer))) continue;
    send(step, peer, idleMessage !== null && rest?.supports(peer) ? idleMessage : message);
  }
  resendProposal(step, next);
  // A sole voter is a majority by itself.
  if (idle !== null) pauseHeartbeats(step, next, heardMajorityAt(step, next));
}

/** Records a member's acknowledgement and roster epoch, and sends it any entries that it lacks. */
export function onHeartbeatReply(
  step: StepContext,
  from: PeerId,
  reply: Reply<'beat-reply'>,
): void {
  const { state, context } = step;
  if (reply.term > state.hard.term) {
    adoptTerm(step, reply.term, 'split-brain');
    return;
  }
  if (state.role !== 'leader' || reply.term < state.hard.term) return;
  const known = state.acks.get(from);
  const sentAt = state.sent.get(reply.round);
  const newer = sentAt !== undefined && reply.round > (known?.round ?? 0);
  if (!newer) return;
  const { epoch } = reply;
  const behind = epoch < context.roster.epoch;
  const due = known === undefined || state.round - known.entriesSentRound >= RESEND_ROUNDS;
  const offered = behind && due ? state.round : (known?.entriesSentRound ?? 0);
  const ack: Ack = { round: reply.round, sentAt, epoch, entriesSentRound: offered };
  const next: Leader = { ...state, acks: new Map(state.acks).set(from, ack) };
  step.state = next;
  if (epoch !== context.roster.epoch) wakeLeader(step);
  else if (next.idle !== null) pauseHeartbeats(step, next, heardMajorityAt(step, next));
  if (behind && due) sendEntries(step, from, epoch + 1, state.hard.term);
  if (epoch > context.roster.epoch) step.effects.push({ type: 'exchange', with: from });
  proposeNext(step);
}

export const sendEntries = (step: StepContext, to: PeerId, epoch: number, term: Term): void =>
  void step.effects.push({ type: 'offer', to, epoch, term });

/** Checks the quorum, then expires an overdue transfer, then sends heartbeats if they are due. */
export function onLeaderTick(step: StepContext, state: Leader): void {
  const { now, timing, graceMs } = step.context;
  if (now - quorumAt(step, state) > timing.timeoutMs + graceMs) {
    depose(step, state, 'quorum');
    return;
  }
  if (state.transfer !== null && now >= state.transfer.until) {
    const { id, to } = state.transfer;
    refuse(step, id, new BzzzError('TIMEOUT', `leadership transfer to ${to} timed out`));
    step.state = { ...state, transfer: null };
  }
  if (now >= state.nextHeartbeatAt) sendHeartbeats(step);
}

/** Returns the time from which the silence of the majority counts. */
const quorumAt = (step: StepContext, state: Leader): Millis =>
  later(heardMajorityAt(step, state), state.restUntil);

/**
 * Returns the send time of the latest heartbeat that a majority, including this node, acknowledged.
 */
function heardMajorityAt({ context }: StepContext, state: Leader): Millis {
  const { roster, self, now } = context;
  const times = roster.voters
    .map((voter) => (voter === self ? now : (state.acks.get(voter)?.sentAt ?? state.electedAt)))
    .sort((a, b) => b - a);
  // The times are sorted newest first, so a majority has reached every time in this slice.
  const reached = times.slice(majority(times.length) - 1);
  return Math.max(state.electedAt, ...reached) as Millis;
}

/**
 * Treats newly promoted voters as just heard from, since they could not answer earlier heartbeats.
 */
export function trackNewVoters(step: StepContext, state: Leader): Leader {
  const { roster, self, now } = step.context;
  const acks = new Map(state.acks);
  for (const voter of roster.voters) {
    if (voter === self || acks.has(voter)) continue;
    acks.set(voter, { round: 0, sentAt: now, epoch: 0 as Ack['epoch'], entriesSentRound: 0 });
  }
  return { ...state, acks };
}

/** Starts a leadership transfer. Refuses the request if the target could not win the election. */
export function onTransfer(step: StepContext, input: Input<'transfer'>): void {
  const { state, context } = step;
  const { id, force } = input;
  if (state.role !== 'leader') {
    refuse(step, id, notLeaderError());
    return;
  }
  const error = transferError(step, state) ?? minTermError(step, state, force);
  if (error !== undefined) {
    refuse(step, id, error);
    return;
  }
  const to = input.to ?? bestSuccessor(step, state);
  if (to === undefined || !isReady(step, state, to)) {
    refuse(step, id, invalidTargetError(step, to));
    return;
  }
  step.state = { ...state, transfer: { id, to, until: timeAfter(step, context.timing.timeoutMs) } };
  send(step, to, { type: 'stand', term: state.hard.term });
}

/** Steps down without choosing a successor. */
export function onStepDown(step: StepContext, id: string): void {
  const { state, context } = step;
  if (state.role !== 'leader') {
    refuse(step, id, notLeaderError());
    return;
  }
  const error = transferError(step, state);
  if (error !== undefined) {
    refuse(step, id, error);
    return;
  }
  depose(step, state, 'manual');
  campaignLast(step);
  step.effects.push({ type: 'done', id, epoch: context.roster.epoch });
}

/** Delays this node's next campaign until all other voters have had a chance to win. */
export function campaignLast(step: StepContext): void {
  step.state = { ...step.state, campaignAt: timeAfter(step, 2 * step.context.timing.timeoutMs) };
}

/** Sends a heartbeat to a newly connected member, so that it learns the leader immediately. */
export function sendHeartbeatTo(step: StepContext, peer: PeerId): void {
  const { state } = step;
  if (state.role !== 'leader') return;
  const { round } = state;
  send(step, peer, { type: 'beat', term: state.hard.term, round, ...ownPosition(step) });
}

const notLeaderError = (): BzzzError => new BzzzError('NOT_LEADER', 'this host is not the leader');

/** Returns the error that prevents a transfer or step-down right now, if any. */
function transferError(step: StepContext, state: Leader): BzzzError | undefined {
  if (isOnlyVoter(step)) {
    return new BzzzError('REFUSED_BY_POLICY', 'this host is the only voter', {
      hint: 'promote another host first with `bzzz roster promote HOST`',
    });
  }
  if (state.transfer === null) return undefined;
  return new BzzzError(
    'CONFLICT',
    `a leadership transfer to ${state.transfer.to} is already in progress`,
    {
      hint: 'try again in a moment',
    },
  );
}

function minTermError(
  { context }: StepContext,
  state: Leader,
  force: boolean,
): BzzzError | undefined {
  if (force) return undefined;
  const { minTermMs } = context.timing;
  const age = context.now - state.electedAt;
  if (age >= minTermMs) return undefined;
  return new BzzzError(
    'CONFLICT',
    `this host must remain the leader for at least ${durationText(minTermMs)}`,
    {
      why: `this host was elected ${durationText(age)} ago`,
      hint: `try again in ${durationText(minTermMs - age)}`,
    },
  );
}

const bestSuccessor = (step: StepContext, state: Leader): PeerId | undefined =>
  step.context.ranking.find((peer) => isReady(step, state, peer));

/** A voter can take over if it has recently acknowledged a heartbeat and has the latest roster. */
function isReady({ context }: StepContext, state: Leader, peer: PeerId): boolean {
  const { roster, self, now, timing } = context;
  const ack = state.acks.get(peer);
  if (peer === self || ack === undefined || !roster.voters.includes(peer)) return false;
  // At rest, a voter has nothing to acknowledge for up to one election timeout.
  const silentSince = Math.max(
    ack.sentAt,
    Math.min(state.restUntil, ack.sentAt + timing.timeoutMs),
  );
  return ack.epoch >= roster.epoch && now - silentSince < timing.timeoutMs;
}

function invalidTargetError(step: StepContext, to: PeerId | undefined): BzzzError {
  if (to === step.context.self)
    return new BzzzError('CONFLICT', 'this host is already the leader', {
      hint: 'no action is needed',
    });
  if (to !== undefined && !isVoter(step, to)) {
    return new BzzzError('NOT_A_VOTER', `${to} is not a voter`, {
      hint: 'run `bzzz roster` to list the voters',
    });
  }
  const who = to === undefined ? 'no other voter can' : `${to} cannot`;
  return new BzzzError('PEER_UNREACHABLE', `${who} take over as leader right now`, {
    why: 'the new leader must be connected and have the latest roster',
    hint: 'run `bzzz peers` to see which hosts are connected and up to date',
  });
}
