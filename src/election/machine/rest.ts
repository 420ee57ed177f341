/**
 * Quiescence for the Raft election. A leader with nothing pending *rests*: it sends one *idle
 * heartbeat* per election timeout, whose field `next` announces when the following one is due. The
 * leader and its followers then count silence from the announced time. A host that needs the leader
 * *wakes* the voters, and silence counts from that moment again.
 *
 * | role     | input                                   | action                                  |
 * | -------- | --------------------------------------- | --------------------------------------- |
 * | leader   | not woken for three election timeouts   | send idle heartbeats at the normal rate |
 * | leader   | a majority acknowledged one of them     | pause until the announced time          |
 * | leader   | `wake`, a request, a pre-vote, a member | resume normal heartbeats at once        |
 * |          | that connects, disconnects or lags      |                                         |
 * | follower | an idle heartbeat                       | postpone the election deadline          |
 * | follower | the same, within a timeout of a wake-up | send `wake` to the leader instead       |
 * | follower | a local request                         | stop resting, send `wake` to the voters |
 * | follower | `wake`, while resting                   | stop resting, relay it to the voters    |
 *
 * Voters must time out on a silent leader together, because a resting voter refuses to vote.
 * Relaying achieves that even if some `wake` messages are lost. It also means that a faulty member
 * cannot wake the followers without waking the leader.
 *
 * Faults have a bounded effect:
 *
 * - If the leader announces a long pause, followers accept at most one timeout, and none for one
 *   timeout after a wake-up.
 * - If a member floods `wake`, the leader sends its normal heartbeats, and followers relay only when
 *   they stop resting.
 * - If every `wake` is lost, the voters start an election one timeout after the announced heartbeat.
 * @module
 */
import type { Millis, PeerId } from '../../base/brands.ts';
import { nextEpoch } from './rules.ts';
import {
  earlier,
  endRest,
  later,
  nextCampaignAt,
  type StepContext,
  send,
  timeAfter,
} from './step-context.ts';
import type { ElectionState, IdlePeriod, Leader } from './types.ts';

/** A leader rests after this many election timeouts without a wake-up. */
const TIMEOUTS_BEFORE_REST = 3;

/** Whether the leader's last heartbeat was an idle one, and nothing has woken this node since. */
export function isResting(state: ElectionState): boolean {
  if (state.role === 'leader') return state.idle !== null;
  return state.leader !== null && state.restUntil > later(state.leaderHeardAt, state.wokenAt);
}

// -- leader

/**
 * Returns the idle period that the next heartbeat announces, or null if the leader must not rest.
 * Periods end on multiples of the election timeout. With the default timeout, those are the ticks
 * of base/coarse-clock.ts, so the heartbeat needs no wake-up of its own.
 * @param quorumAt the time from which the majority's silence counts.
 */
export function idlePeriod(step: StepContext, state: Leader, quorumAt: Millis): IdlePeriod | null {
  const { now, timing, rest } = step.context;
  const { timeoutMs } = timing;
  if (now - later(state.electedAt, state.wokenAt) < TIMEOUTS_BEFORE_REST * timeoutMs) return null;
  // A leader that is about to lose its quorum must not delay the election of its successor.
  if (now - quorumAt > timeoutMs / 2) return null;
  if (hasPendingWork(step, state) || rest?.allConnected() !== true) return null;
  if (state.idle !== null && state.idle.until > now) return state.idle;
  return { since: now, until: ((Math.floor(now / timeoutMs) + 1) * timeoutMs) as Millis };
}

const hasPendingWork = ({ context }: StepContext, state: Leader): boolean =>
  state.proposal !== null ||
  state.transfer !== null ||
  state.pendingChanges.length > 0 ||
  state.inherited?.body.epoch === nextEpoch(context.roster.epoch);

/**
 * Pauses the heartbeats once a majority knows of the idle period. Until then they continue at the
 * normal rate, so that one lost message does not cost the leader its quorum.
 * @param acknowledgedAt the send time of the latest heartbeat that a majority acknowledged.
 */
export function pauseHeartbeats(step: StepContext, state: Leader, acknowledgedAt: Millis): void {
  const { idle } = state;
  if (idle === null || acknowledgedAt < idle.since) return;
  step.state = { ...state, restUntil: idle.until, nextHeartbeatAt: idle.until };
}

/** Keeps a leader from resting for a while. Does nothing in other roles. */
export function wakeLeader(step: StepContext): void {
  const { state, context } = step;
  if (state.role !== 'leader') return;
  const nextHeartbeatAt = state.idle === null ? state.nextHeartbeatAt : context.now;
  step.state = { ...state, idle: null, nextHeartbeatAt, wokenAt: context.now };
  endRest(step);
}

// -- follower

/**
 * Handles the field `next` of a heartbeat, and returns the time from which the leader's silence
 * counts. A faulty leader can gain at most one election timeout, and none while it is needed.
 */
export function acceptRest(step: StepContext, leader: PeerId, next: number | undefined): Millis {
  const { state, context } = step;
  const { now, timing, rest } = context;
  if (next === undefined || rest === undefined) return now;
  if (now - state.wokenAt < timing.timeoutMs) {
    // The wake-up was lost, or was still in flight when the leader sent this heartbeat.
    sendWake(step, [leader]);
    return now;
  }
  return later(state.restUntil, timeAfter(step, Math.min(next, timing.timeoutMs)));
}

/** Handles a local request that needs the leader, or a member's `wake` message. */
export function onWake(step: StepContext, source: 'local' | 'member'): void {
  const { state, context } = step;
  const { now, timing, roster, rest } = context;
  if (state.role === 'leader') {
    wakeLeader(step);
    return;
  }
  if (rest === undefined || now - state.wokenAt < timing.heartbeatMs) return;
  const wasResting = isResting(state);
  step.state = { ...state, wokenAt: now };
  endRest(step);
  if (wasResting) {
    step.state = { ...step.state, campaignAt: earlier(state.campaignAt, nextCampaignAt(step)) };
  }
  // The other voters may rest even if this node does not, so a local request always wakes them.
  if (wasResting || source === 'local') sendWake(step, roster.voters);
}

function sendWake(step: StepContext, to: readonly PeerId[]): void {
  const { self, rest } = step.context;
  const message = { type: 'wake', term: step.state.hard.term } as const;
  for (const peer of to) if (peer !== self && rest?.supports(peer)) send(step, peer, message);
}
