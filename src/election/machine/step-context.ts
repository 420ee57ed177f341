/**
 * The mutable context of one step of the Raft election state machine, and helpers that all roles
 * use. Handlers replace `state` and append to `effects`. The context lives for a single step, so
 * the step is a pure function to its caller.
 * @module
 */

import { backoff } from '../../base/backoff.ts';
import type { Millis, PeerId, Term } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { hasMajority } from '../../roster/tally.ts';
import type {
  ElectionContext,
  ElectionEffect,
  ElectionState,
  Follower,
  HardState,
  Leader,
  Leadership,
  Message,
  RosterPosition,
  Trigger,
} from './types.ts';

export interface StepContext {
  readonly context: ElectionContext;
  readonly effects: ElectionEffect[];
  state: ElectionState;
}

/** The `campaignAt` of a node that will not campaign. */
export const NEVER = Number.POSITIVE_INFINITY as Millis;

export const send = (step: StepContext, to: PeerId, message: Message): void =>
  void step.effects.push({ type: 'send', to, message });

/** Sends to all other voters. */
export function sendVoters(step: StepContext, message: Message): void {
  for (const voter of step.context.roster.voters) {
    if (voter !== step.context.self) send(step, voter, message);
  }
}

/** Persists the hard state. The caller runs later effects only after the write is durable. */
export function persist(step: StepContext, known: HardState): void {
  const { ahead = 0, ...settled } = known;
  const hard = ahead > step.context.roster.epoch ? known : settled;
  step.state = { ...step.state, hard };
  step.effects.push({ type: 'persist', hard });
}

export const ignore = (
  step: StepContext,
  from: PeerId,
  what: Message['type'],
  reason: string,
): void => void step.effects.push({ type: 'ignored', from, what, reason });

export const refuse = (step: StepContext, id: string, error: BzzzError): void =>
  void step.effects.push({ type: 'refused', id, error });

export const ownPosition = ({ context: { roster } }: StepContext): RosterPosition => ({
  rosterTerm: roster.term,
  epoch: roster.epoch,
});

export const isVoter = ({ context }: StepContext, peer: PeerId = context.self): boolean =>
  context.roster.voters.includes(peer);

export const isOnlyVoter = ({ context: { roster, self } }: StepContext): boolean =>
  roster.voters.length === 1 && roster.voters[0] === self;

/** Whether `hosts` include a majority of the voters. */
export const isMajority = (
  { context }: StepContext,
  hosts: Pick<ReadonlySet<PeerId>, 'has'>,
): boolean => hasMajority(context.roster.voters, hosts);

/**
 * Returns this node's zero-based position in the order in which voters campaign, not counting the
 * known leader.
 */
export function rankOf({ context, state }: StepContext): number {
  const leader = state.leader?.leader;
  const left = context.ranking.filter(
    (peer) => peer !== leader && context.roster.voters.includes(peer),
  );
  const index = left.indexOf(context.self);
  return index < 0 ? left.length : index;
}

export const timeAfter = ({ context }: StepContext, ms: number): Millis =>
  (context.now + ms) as Millis;

export const earlier = (a: Millis, b: Millis): Millis => (a < b ? a : b);
export const later = (a: Millis, b: Millis): Millis => (a > b ? a : b);

/** Ends an announced pause, so that silence counts toward the election timeout again. */
export function endRest(step: StepContext): void {
  const { state, context } = step;
  if (state.restUntil > context.now) step.state = { ...state, restUntil: context.now };
}

/** Non-voters get fewer heartbeats, so they wait this many election timeouts for the leader. */
export const NON_VOTER_TIMEOUTS = 3;

/** Returns the election deadline, at which a voter campaigns and a non-voter forgets its leader. */
export function nextCampaignAt(step: StepContext): Millis {
  const { timeoutMs } = step.context.timing;
  if (isOnlyVoter(step)) return step.context.now;
  const from = later(step.context.now, step.state.restUntil);
  if (isVoter(step)) return (from + (timeoutMs + rankDelay(step))) as Millis;
  return step.state.leader === null ? NEVER : ((from + NON_VOTER_TIMEOUTS * timeoutMs) as Millis);
}

/**
 * Postpones a follower's expired election deadline while its grace period lasts, and returns whether
 * it did. The period can shrink, so the follower checks again after one election timeout.
 */
export function extendDeadline(step: StepContext): boolean {
  const { state, context } = step;
  const { now, timing, graceMs } = context;
  if (graceMs === 0 || state.leader === null || state.lost !== null) return false;
  const allowedMs = (isVoter(step) ? 1 : NON_VOTER_TIMEOUTS) * timing.timeoutMs + graceMs;
  const leftMs = later(state.leaderHeardAt, state.restUntil) + allowedMs - now;
  if (leftMs <= 0) return false;
  const waitMs = Math.min(leftMs + rankDelay(step), timing.timeoutMs);
  step.state = { ...state, campaignAt: timeAfter(step, waitMs) };
  return true;
}

/** Returns the delay in ms that staggers campaigns by rank, with jitter. */
export function rankDelay(step: StepContext): number {
  const { staggerMs } = step.context.timing;
  return staggerMs * (rankOf(step) + step.context.random() / 2);
}

/**
 * Returns how long to wait for replies to a vote request, in ms. It is at least twice the measured
 * round-trip time and doubles after each failure, so that elections succeed on slow networks.
 */
export function replyTimeout({ context, state }: StepContext): number {
  const { timing, roundTripMs, graceMs } = context;
  const backedOff = backoff(state.failures, timing.timeoutMs / 4, 2 * timing.timeoutMs);
  return Math.max(backedOff, 2 * roundTripMs, graceMs / 4);
}

/**
 * After this many consecutive failed elections, a node no longer delays its own campaign for other
 * candidates. It also accepts a much higher term without proof that a leader was elected in that
 * term.
 */
export const STUCK_AFTER_FAILURES = 2;

export function countFailure(step: StepContext): void {
  step.state = { ...step.state, failures: step.state.failures + 1 };
}

/** Sets the known leader, and emits a `leader` effect if it changed. */
export function setLeader(
  step: StepContext,
  leadership: Leadership | null,
  trigger: Trigger,
): void {
  const known = step.state.leader;
  if (known?.leader === leadership?.leader && known?.term === leadership?.term) return;
  step.state = { ...step.state, leader: leadership };
  step.effects.push({ type: 'leader', leadership, trigger });
}

/** Returns the current state converted to a follower's. Emits no effects. */
export function asFollower(step: StepContext, campaignAt: Millis): Follower {
  const { hard, lost, leader, leaderHeardAt, restUntil, wokenAt, failures, seenVotes } = step.state;
  return {
    role: 'follower',
    hard,
    lost,
    leader,
    leaderHeardAt,
    restUntil,
    wokenAt,
    campaignAt,
    failures,
    seenVotes,
  };
}

/** Forgets the leader, which allows this node to vote for another candidate. */
export function loseLeader(step: StepContext, trigger: Trigger): void {
  step.state = { ...step.state, lost: trigger };
  endRest(step);
  setLeader(step, null, trigger);
}

/** Ends this node's leadership. Refuses all pending requests, so that callers retry elsewhere. */
export function depose(step: StepContext, leader: Leader, trigger: Trigger): void {
  const { proposal, pendingChanges, transfer, hard } = leader;
  if (proposal?.id !== undefined) {
    const message = 'leadership was lost before the change was committed';
    refuse(step, proposal.id, new BzzzError('LEADERSHIP_LOST', message));
  }
  for (const { id } of pendingChanges) {
    refuse(step, id, new BzzzError('NOT_LEADER', 'this host is no longer the leader'));
  }
  if (transfer !== null) {
    const message = `leadership was lost before the transfer to ${transfer.to} completed`;
    refuse(step, transfer.id, new BzzzError('LEADERSHIP_LOST', message));
  }
  step.state = asFollower(step, NEVER);
  step.effects.push({ type: 'deposed', term: hard.term, trigger });
  loseLeader(step, trigger);
  step.state = { ...step.state, campaignAt: nextCampaignAt(step) };
}

/** Adopts and persists a higher term, and becomes a follower. */
export function adoptTerm(
  step: StepContext,
  term: Term,
  trigger: Trigger,
  votedFor: PeerId | null = null,
): void {
  const { state } = step;
  if (state.role === 'leader') depose(step, state, trigger);
  else if (state.role !== 'follower') step.state = asFollower(step, nextCampaignAt(step));
  step.state = { ...step.state, seenVotes: new Map() };
  endRest(step);
  persist(step, { ...step.state.hard, term, votedFor });
}

/**
 * Follows `from` after a valid message from it as leader of the current term.
 * @param restUntil the time from which its silence counts.
 */
export function followLeader(step: StepContext, from: PeerId, restUntil: Millis): void {
  const { hard, lost } = step.state;
  const { now } = step.context;
  step.state = {
    ...asFollower(step, NEVER),
    leaderHeardAt: now,
    restUntil,
    lost: null,
    failures: 0,
  };
  setLeader(step, { leader: from, term: hard.term }, lost ?? 'start');
  step.state = { ...step.state, campaignAt: nextCampaignAt(step) };
}
