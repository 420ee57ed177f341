/**
 * The state machine of a signing session, with FROST (RFC 9591) or ECDSA (DKLs23). `stepSigning`
 * takes a state and an input and returns the next state and the effects for the caller to run. It
 * does no I/O. This file dispatches inputs to the handlers; types.ts has the transition table.
 *
 * The host that proposed the session is the first coordinator. If it stops making progress, the
 * holders (the hosts with key shares) take over in a fixed order, each when its takeover timer
 * fires. A signer that sends a signature share grants that coordinator a short lease, during which
 * it works for no other coordinator. The session ends with a result, a signed record that contains
 * the signature.
 * @module
 */

import type { PeerId } from '../../../../base/brands.ts';
import { assert, BzzzError, isBadMessage } from '../../../../base/errors.ts';
import type { KeyShare } from '../../../../threshold/types.ts';
import { checkMessageHash, checkProposalMatchesKey } from '../../../policy/request.ts';
import type { Supersession } from './arbiter.ts';
import { ChallengeNeeded, deferInput, recordChallenge } from './challenge.ts';
import { onCommitRequest, sendCommitment } from './commit.ts';
import {
  advanceCoordination,
  onCommitment,
  onCoordinatorTimer,
  onSignerGone,
  onSignerYielded,
  onSpent,
  startAttempt,
} from './coordinator.ts';
import { onReady } from './ecdsa-coordinator.ts';
import { EcdsaRounds } from './ecdsa-rounds.ts';
import {
  abortRoundsWith,
  advanceRounds,
  endFinishedRounds,
  onAbort,
  onReadyRequest,
  onRound,
  onRoundsTimer,
  onSigners,
  ROUNDS_TIMER_PREFIX,
  repeatReady,
} from './ecdsa-signer.ts';
import { onBlame } from './evidence.ts';
import { acceptResult, expire, fail, failIfTooFew, sendResult } from './finish.ts';
import { ABANDONED, discardIfPaused, endLease, LEASE_TIMER } from './lease.ts';
import type { Refusal } from './messages.ts';
import {
  openMessage,
  type Received,
  SESSION_OVER_REFUSAL,
  type SigningMessage,
  shortReason,
  shortRefusal,
  unpackResult,
} from './messages.ts';
import { rankHolders } from './rank.ts';
import { SessionNonces } from './session-nonces.ts';
import {
  AGGREGATE_TIMER_PREFIX,
  finishBlocked,
  onAggregateTimer,
  onPackage,
  onShare,
  onShareTimer,
  onSignOwn,
  SHARE_TIMER_PREFIX,
} from './share.ts';
import { NO_FAILURES } from './signer-choice.ts';
import {
  beginStep,
  clearTimer,
  emit,
  endStep,
  frostSuite,
  type StepContext,
  send,
  setTimer,
} from './step-context.ts';
import type {
  Session,
  SigningDeps,
  SigningInput,
  SigningStart,
  SigningState,
  SigningStep,
} from './types.ts';

/**
 * Returns the initial state. The first input must be `start`.
 * @throws BAD_MESSAGE if the proposal does not match the key or the message (invariant S2 in
 * src/INVARIANTS.md).
 */
export function openSigning(start: SigningStart, deps: SigningDeps): SigningState {
  checkStart(start, deps);
  const session = openSession(start, deps);
  return {
    session,
    phase: 'ready',
    takeoverRank: session.rank,
    sessionNonces: new SessionNonces((nonces) => frostSuite(deps).wipeNonces(nonces)),
    ecdsaRounds: new EcdsaRounds(),
    history: NO_FAILURES,
    readyRequests: new Map(),
    coordination: undefined,
    counter: 0,
    attempts: new Map(),
    packages: 0,
    earlyShares: new Map(),
    refused: new Map(),
    culprits: new Map(),
    silent: new Set(),
    misses: new Map(),
    skipped: new Set(),
    lostNonces: new Set(),
    yields: 0,
    timeouts: 0,
    wasPaused: false,
    supersededBy: undefined,
    leased: false,
    leasedTo: undefined,
    leasesGranted: new Set(),
    progress: new Map(),
    timers: new Set(),
    result: undefined,
    awaitingHash: new Map(),
    hashesByPeer: new Map(),
  };
}

function checkStart(start: SigningStart, deps: SigningDeps): void {
  const { signed, key, share } = start;
  const { proposal } = signed;
  const refuse = (problem: string): never => {
    throw new BzzzError('BAD_MESSAGE', `invalid signing request ${signed.sid}: ${problem}`);
  };
  if (proposal.clusterId !== deps.clusterId) refuse('the request is for a different cluster');
  if (deps.suite.name !== key.suite) refuse('the suite does not match the key');
  checkProposalMatchesKey(proposal, key);
  checkMessageHash(proposal, start);
  const index = key.parties.find(({ peerId }) => peerId === deps.self)?.index;
  if (share !== undefined && share.index !== index) refuse('the share belongs to another holder');
  if (index === undefined && proposal.proposer !== deps.self)
    refuse('this host is neither a holder nor the requester');
}

function openSession(start: SigningStart, { self }: SigningDeps): Session {
  const { proposer, requestId } = start.signed.proposal;
  const holders = new Map(start.key.parties.map(({ peerId, index }) => [peerId, index]));
  const ranked = rankHolders(requestId, proposer, holders.keys());
  const rank = self === proposer ? 0 : ranked.indexOf(self) + 1;
  const members = [...new Set([...holders.keys(), proposer])];
  return { sid: start.signed.sid, start, proposer, holders, members, ranked, rank };
}

/**
 * Processes one input. The old state is not modified, with one exception: the nonces and the ECDSA
 * secrets are shared between states, so a used nonce is gone from both the old and the new state.
 * The only other impurities are the injected ports, clock and randomness.
 */
export function stepSigning(
  state: SigningState,
  input: SigningInput,
  deps: SigningDeps,
): SigningStep {
  if (input.type === 'challenge') return onChallenge(state, input, deps);
  try {
    return stepOnce(state, input, deps);
  } catch (error) {
    if (!isBadMessage(error)) throw error;
    // Ignore the input without blaming anyone. The handler's changes are discarded.
    const from = input.type === 'message' || input.type === 'refused' ? input.from : deps.self;
    return { state, effects: [{ type: 'ignored', from, reason: error.message }] };
  }
}

/** @throws BAD_MESSAGE if the input is invalid. */
function stepOnce(state: SigningState, input: SigningInput, deps: SigningDeps): SigningStep {
  const context = beginStep(state, deps);
  try {
    discardIfPaused(context);
    handle(context, input);
    failIfTooFew(context);
    advanceCoordination(context);
    endFinishedRounds(context);
    return endStep(context);
  } catch (error) {
    if (error instanceof ChallengeNeeded) return deferInput(state, input, error);
    throw error;
  }
}

function onChallenge(
  state: SigningState,
  input: Extract<SigningInput, { readonly type: 'challenge' }>,
  deps: SigningDeps,
): SigningStep {
  const taken = recordChallenge(state, input);
  return taken.inputs.reduce<SigningStep>(
    (before, deferred) => {
      const next = stepSigning(before.state, deferred, deps);
      return { state: next.state, effects: [...before.effects, ...next.effects] };
    },
    { state: taken.state, effects: [] },
  );
}

function handle(context: StepContext, input: SigningInput): void {
  switch (input.type) {
    case 'start':
      onStart(context);
      break;
    case 'message':
      onMessage(context, input.from, input.envelope);
      break;
    case 'timer':
      onTimer(context, input.name);
      break;
    case 'signOwn':
      if (context.deps.suite.use === 'frost') onSignOwn(context, input.attempt);
      else advanceRounds(context, input.attempt);
      break;
    case 'setupsChanged':
      if (!leaveIfStale(context)) repeatReady(context);
      break;
    case 'gone':
      onGone(context, input.peer);
      break;
    case 'superseded':
      onSuperseded(context, input);
      break;
    case 'resumed':
      onResumed(context);
      break;
    case 'cancel':
      onCancel(context, input.by, input.reason);
      break;
    case 'withdraw':
      onWithdraw(context, input);
      break;
    case 'shareRestored':
      onShareRestored(context, input.share);
      break;
    case 'refused':
      onRefuse(context, input.from, input);
      break;
    case 'result':
      onExternalResult(context, input.record);
      break;
    // Signing has no `store` effects, and `stepSigning` handles `challenge` itself.
    case 'challenge':
    case 'stored':
    case 'storeFailed':
      break;
  }
}

function onStart(context: StepContext): void {
  const { state } = context;
  const { start, rank } = state.session;
  if (state.phase !== 'ready') return;
  state.phase = 'running';
  emit(context, 'started', { rank });
  if (start.result !== undefined && tryStoredResult(context, start.result)) return;
  setTimer(context, 'deadline', start.signed.proposal.ttlMs);
  if (!leaveIfStale(context) && state.supersededBy === undefined) coordinateOrWait(context);
}

/**
 * How long a holder stays in an ECDSA session whose shares were replaced. Meanwhile, running
 * attempts finish and the proposer normally learns of the new shares.
 */
const STALE_GRACE_MS = 1_000;
const STALE: Refusal = { code: 'STALE_EPOCH', reason: 'the shares of the key have been replaced' };

/**
 * Ends an ECDSA session whose shares were replaced, because it can start no more attempts. The
 * proposer cancels at once, so that its request restarts with the new shares.
 * @returns true if the shares were replaced.
 */
function leaveIfStale(context: StepContext): boolean {
  const { state, deps } = context;
  if (state.phase !== 'running' || deps.ot?.isStale() !== true) return false;
  if (state.session.rank === 0) onWithdraw(context, STALE);
  else if (!state.timers.has('stale')) setTimer(context, 'stale', STALE_GRACE_MS);
  return true;
}

/**
 * Tries to complete the session with a locally stored result. Returns false if the result is
 * invalid.
 */
function tryStoredResult(context: StepContext, record: Uint8Array): boolean {
  try {
    onExternalResult(context, record);
    return true;
  } catch (error) {
    if (!isBadMessage(error)) throw error;
    context.effects.push({ type: 'ignored', from: context.deps.self, reason: error.message });
    return false;
  }
}

/** The proposer coordinates immediately. The others start their takeover timers. */
function coordinateOrWait(context: StepContext): void {
  const { session, takeoverRank } = context.state;
  if (session.rank === 0) startAttempt(context);
  else setTimer(context, 'takeover', takeoverRank * context.deps.timing.takeoverMs);
}

function onMessage(context: StepContext, from: PeerId, envelope: Uint8Array): void {
  const { state, deps } = context;
  if (!state.session.members.includes(from)) {
    throw new BzzzError('BAD_MESSAGE', `${from} is not a participant in this signing session`);
  }
  if (state.phase === 'ready') {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${from} sent a message before the session started on this host`,
    );
  }
  const record = unpackResult(envelope);
  if (record !== undefined) {
    acceptResult(context, record);
    return;
  }
  const received = openMessage(state.session.sid, envelope, deps);
  if (received.author !== from) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${from} forwarded a message that only its author, ${received.author}, may send`,
    );
  }
  const { kind } = received.message;
  if ((PROTOCOL_OF[kind] ?? deps.suite.use) !== deps.suite.use) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${from} sent a ${kind} message, which this key's suite does not use`,
    );
  }
  if (state.phase === 'running') onRunning(context, received);
  else onEnded(context, received);
}

/** The messages that only one of the two protocols has. */
const PROTOCOL_OF: Partial<Record<SigningMessage['kind'], SigningDeps['suite']['use']>> = {
  commitment: 'frost',
  package: 'frost',
  pooled: 'frost',
  spent: 'frost',
  share: 'frost',
  blame: 'frost',
  ready: 'ecdsa',
  signers: 'ecdsa',
  round: 'ecdsa',
  fragment: 'ecdsa',
  abort: 'ecdsa',
};

function onRunning(context: StepContext, received: Received): void {
  const { state } = context;
  const { author, message } = received;
  // A `blame` message carries evidence that can be verified on its own, so accept it even from a
  // party that is proven faulty.
  if (message.kind !== 'blame' && state.culprits.has(author)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `ignored ${message.kind} message from ${author}, which violated the protocol in this session`,
    );
  }
  switch (message.kind) {
    case 'blame':
      onBlame(context, message);
      break;
    case 'commitRequest': {
      const respond = context.deps.suite.use === 'frost' ? sendCommitment : onReadyRequest;
      onCommitRequest(context, { ...received, message }, respond);
      break;
    }
    case 'commitment':
      onCommitment(context, { ...received, message });
      break;
    case 'package':
    case 'pooled':
      onPackage(context, { ...received, message });
      break;
    case 'spent':
      onSpent(context, { ...received, message });
      break;
    case 'ready':
      onReady(context, { ...received, message });
      break;
    case 'signers':
      onSigners(context, { ...received, message });
      break;
    case 'round':
      onRound(context, { ...received, message });
      break;
    case 'abort':
      onAbort(context, { ...received, message });
      break;
    case 'share':
    case 'fragment':
      onShare(context, { ...received, message });
      break;
    case 'refuse':
      onRefuse(context, author, message);
      break;
    case 'cancel':
      onCancel(context, author, message.reason);
      break;
    case 'superseded':
      if (message.by === ABANDONED) onAbandoned(context, author);
      else onSignerYielded(context, { ...received, message });
      break;
  }
}

/**
 * Handles a message after the session has ended. Evidence of cheating is still accepted. A
 * coordinator that missed the end is sent the result or a refusal. Without a reply, it would wait
 * until its deadline and delay any retry of the request (invariant S4).
 */
function onEnded(context: StepContext, { author, message }: Received): void {
  if (message.kind === 'blame') onBlame(context, message);
  else if (!isCoordinatorRequest(message.kind)) return;
  else if (context.state.phase === 'completed') sendResult(context, [author]);
  else send(context, [author], SESSION_OVER_REFUSAL);
}

/** True for the messages with which a coordinator starts a round. */
export const isCoordinatorRequest = (kind: SigningMessage['kind']): boolean =>
  kind === 'commitRequest' || kind === 'package' || kind === 'pooled' || kind === 'signers';

function onTimer(context: StepContext, name: string): void {
  const { state } = context;
  // Ignore a timer that had already fired when it was cleared.
  if (state.phase !== 'running' || !state.timers.delete(name)) return;
  if (name === 'deadline') expire(context);
  else if (name === 'coordinator') onCoordinatorTimer(context);
  else if (name === 'takeover') onTakeover(context);
  else if (name === LEASE_TIMER) onLeaseEnded(context);
  else if (name === 'stale') onWithdraw(context, STALE);
  else if (name.startsWith(ROUNDS_TIMER_PREFIX))
    onRoundsTimer(context, name.slice(ROUNDS_TIMER_PREFIX.length));
  else if (name.startsWith(SHARE_TIMER_PREFIX))
    onShareTimer(context, name.slice(SHARE_TIMER_PREFIX.length));
  else if (name.startsWith(AGGREGATE_TIMER_PREFIX))
    onAggregateTimer(context, name.slice(AGGREGATE_TIMER_PREFIX.length));
}

/**
 * Ends the lease because it expired or its coordinator left. Then aggregates any attempt that had
 * to wait for the lease.
 * @returns true if that ended the session.
 */
function onLeaseEnded(context: StepContext): boolean {
  endLease(context);
  return finishBlocked(context);
}

/** Ends the lease of a coordinator that abandoned its attempt. */
function onAbandoned(context: StepContext, coordinator: PeerId): void {
  if (context.state.leasedTo === coordinator) onLeaseEnded(context);
}

function onTakeover(context: StepContext): void {
  const { state, deps } = context;
  const idle = state.coordination === undefined && state.supersededBy === undefined;
  // A holder without a share leaves coordination to those that can sign.
  const able = state.session.start.share !== undefined || deps.self === state.session.proposer;
  if (!idle || !able || state.culprits.has(deps.self)) return;
  if (state.leasedTo !== undefined) {
    setTimer(context, 'takeover', state.takeoverRank * deps.timing.fastTakeoverMs);
    return;
  }
  // The earlier coordinators are silent or slow, so prefer other holders as signers.
  for (const peer of [state.session.proposer, ...state.progress.keys()]) state.skipped.add(peer);
  startAttempt(context);
}

/**
 * Handles a disconnect. A lost signer is replaced at once, and a lost coordinator shortens the
 * takeover timer.
 */
function onGone(context: StepContext, peer: PeerId): void {
  const { state, deps } = context;
  if (state.phase !== 'running') return;
  if (state.leasedTo === peer && onLeaseEnded(context)) return;
  abortRoundsWith(context, peer);
  if (state.coordination !== undefined) {
    onSignerGone(context, peer);
    return;
  }
  const wasCoordinator = peer === state.session.proposer || state.progress.has(peer);
  if (!wasCoordinator || !state.timers.has('takeover')) return;
  setTimer(context, 'takeover', state.takeoverRank * deps.timing.fastTakeoverMs);
}

/**
 * Yields to another session of the same request: stops coordinating and declines other
 * coordinators. Nonces that were already committed to stay unused.
 */
function onSuperseded(context: StepContext, { by, leased }: Supersession): void {
  const { state } = context;
  if (state.phase !== 'ready' && state.phase !== 'running') return;
  state.leased = leased;
  if (!leased && finishBlocked(context)) return;
  if (state.supersededBy === by) return;
  state.supersededBy = by;
  state.coordination = undefined;
  clearTimer(context, 'coordinator');
  clearTimer(context, 'takeover');
  emit(context, 'superseded', { by });
}

/** Resumes after the session that this one yielded to has ended without a result. */
function onResumed(context: StepContext): void {
  const { state } = context;
  if (state.supersededBy === undefined) return;
  state.supersededBy = undefined;
  state.leased = false;
  emit(context, 'resumed');
  if (state.phase === 'running' && !finishBlocked(context)) coordinateOrWait(context);
}

/**
 * Only the proposer can cancel the session. A local cancellation on another node withdraws that
 * node.
 */
function onCancel(context: StepContext, by: PeerId, reason: string): void {
  const { state, deps } = context;
  const { proposer, members, sid } = state.session;
  if (state.phase !== 'running') return;
  if (by === deps.self && by !== proposer) {
    onWithdraw(context, { code: 'CANCELLED' });
    return;
  }
  if (by !== proposer) {
    throw new BzzzError('BAD_MESSAGE', `${by} cannot cancel a session that another host started`);
  }
  if (by === deps.self) send(context, members, { kind: 'cancel', reason: shortReason(reason) });
  const error = new BzzzError('CANCELLED', `session ${sid} was canceled by the requester`, {
    why: shortReason(reason),
  });
  fail(context, 'cancelled', error.toShape());
}

/** Leaves the session and broadcasts the refusal. */
function onWithdraw(context: StepContext, refusal: Refusal): void {
  const { state, deps } = context;
  const { proposer, members, sid } = state.session;
  if (state.phase !== 'running' && state.phase !== 'ready') return;
  const { code, rule, reason } = shortRefusal(refusal);
  if (deps.self === proposer) {
    onCancel(context, proposer, `withdrawn: ${reason ?? code}`);
    return;
  }
  send(context, members, { kind: 'refuse', ...shortRefusal(refusal) });
  const error = new BzzzError(code, `this host withdrew from session ${sid}`, {
    ...(reason === undefined ? {} : { why: reason }),
    ...(rule === undefined ? {} : { details: { rule } }),
  });
  fail(context, 'failed', error.toShape());
}

/**
 * Starts signing with a share that was repaired during the session. It may be the last one needed,
 * so the holder coordinates at once instead of waiting for another coordinator to repeat its request.
 */
function onShareRestored(context: StepContext, share: KeyShare): void {
  const { state, deps } = context;
  const { session, phase } = state;
  if ((phase !== 'ready' && phase !== 'running') || session.start.share !== undefined) return;
  assert(session.holders.get(deps.self) === share.index, 'share must belong to this host');
  state.session = { ...session, start: { ...session.start, share } };
  if (phase !== 'running' || state.supersededBy !== undefined) return;
  clearTimer(context, 'coordinator');
  startAttempt(context);
}

function onRefuse(context: StepContext, from: PeerId, refusal: Refusal): void {
  const { state, deps } = context;
  if (!state.session.holders.has(from) || from === deps.self) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `unexpected refusal from ${from}, which was not asked to sign`,
    );
  }
  if (state.phase !== 'running' || state.refused.has(from)) return;
  state.refused.set(from, shortRefusal(refusal));
  emit(context, 'refused', { peerId: from, ...shortRefusal(refusal) });
}

/**
 * Accepts a result from another session or from storage, and forwards it to the proposer, which may
 * have no other way to get it.
 */
function onExternalResult(context: StepContext, record: Uint8Array): void {
  const { state } = context;
  const before = state.result;
  acceptResult(context, record);
  if (state.result !== before) sendResult(context, [state.session.proposer]);
}
