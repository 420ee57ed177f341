/**
 * The endings of a signing session: completion, failure and expiry. After a failure, only a valid
 * signature can change the outcome, and only to `completed` (invariant S1 in src/INVARIANTS.md).
 *
 * A result is a record that contains the finished signature. Its author is the holder (a host with
 * a share of the key) that aggregated the signature and signed the record.
 * @module
 */

import type { PeerId } from '../../../../base/brands.ts';
import { compareText, equalBytes } from '../../../../base/bytes.ts';
import { durationText } from '../../../../base/duration-text.ts';
import { BzzzError, type ErrorCode, type ErrorShape } from '../../../../base/errors.ts';
import { refusalHint } from '../../../request-errors.ts';
import type { Failure } from '../../../types.ts';
import { requireVerifiable } from './challenge.ts';
import { discardIfPaused } from './lease.ts';
import { packResult } from './messages.ts';
import {
  compareResults,
  openResult,
  resultRecord,
  signResult,
  toSignatureResult,
  type VerifiedResult,
  verifyResult,
} from './result.ts';
import {
  clearTimer,
  emit,
  hasResponded,
  type StepContext,
  sendSigned,
  signersOf,
  usableHolders,
} from './step-context.ts';
import type { Attempt, SigningState } from './types.ts';

/**
 * Verifies a result from any party and completes the session with it.
 * @throws BAD_MESSAGE unless it is a valid result for this request. If the request asked for a
 * fresh signature, which forbids reusing an earlier one, the result must come from this session.
 */
export function acceptResult(context: StepContext, envelope: Uint8Array): void {
  const { state, deps } = context;
  if (state.result !== undefined && equalBytes(state.result.envelope, envelope)) return;
  const { start, sid } = state.session;
  const { proposal } = start.signed;
  const opened = openResult(envelope, deps.clusterId, deps.open);
  if (opened.record.requestId !== proposal.requestId) {
    throw new BzzzError('BAD_MESSAGE', 'received a signature for a different request');
  }
  if (proposal.fresh && opened.record.sid !== sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      'received an existing signature, but a fresh signature was requested',
    );
  }
  requireVerifiable(start, deps.suite, opened.record.signature);
  // The key may have been reshared since this session began, and the new holders may have signed
  // the request. A fresh signature always comes from this session's own holders.
  const epochs = proposal.fresh ? [] : (deps.epochs?.() ?? []);
  const result = verifyResult(opened, { ...start, suite: deps.suite, epochs });
  if (state.result !== undefined && compareResults(result, state.result) >= 0) return;
  const first = state.phase !== 'completed';
  state.result = result;
  context.effects.push({ type: 'record', result });
  if (first) complete(context, result);
}

function complete(context: StepContext, result: VerifiedResult): void {
  const { state } = context;
  const others = forwardTargets(context, result);
  cleanUp(context);
  state.phase = 'completed';
  emit(context, 'result', { author: result.author, sid: result.record.sid });
  context.effects.push({
    type: 'done',
    outcome: {
      state: 'completed',
      result: toSignatureResult(result),
      record: result.envelope,
      attempts: Math.max(1, state.packages),
      culprits: culpritList(context),
    },
  });
  sendResult(context, others);
}

/**
 * Returns the hosts to which this party must forward a result. Normally the author broadcasts the
 * result. There are two exceptions, in which the other holders would otherwise wait for a timeout:
 *
 * - The author crashed while broadcasting. A coordinator that has taken over forwards the result.
 * - The result is from an earlier session, and only a coordinator or the proposer has found it. The
 *   proposer forwards it even if it has yielded, because the new coordinator does not ask a holder
 *   again once it has that holder's commitment.
 */
function forwardTargets(
  { state, deps }: StepContext,
  { author, record }: VerifiedResult,
): readonly PeerId[] {
  const { sid, rank, members, proposer } = state.session;
  const isCoordinator = state.coordination !== undefined;
  const mustForward =
    record.sid === sid
      ? isCoordinator && rank > 0 && author !== deps.self
      : isCoordinator || proposer === deps.self;
  return mustForward ? members : [];
}

/**
 * Wraps an aggregated signature in a signed result, completes the session and broadcasts the
 * result.
 */
export function releaseSignature(
  context: StepContext,
  attempt: Attempt,
  signature: Uint8Array,
): void {
  const { session } = context.state;
  const { clusterId, signer } = context.deps;
  const made = { sid: session.sid, signature, signers: signersOf(attempt) };
  const record = signResult(resultRecord(session.start, clusterId, made), signer);
  // Check again, because a pause can begin during the aggregation.
  if (attempt.slot.coordinator === context.deps.self && discardIfPaused(context)) return;
  acceptResult(context, record);
  sendResult(context, session.members);
}

/** Sends the result, if there is one. */
export function sendResult(context: StepContext, to: readonly PeerId[]): void {
  const { result } = context.state;
  if (result !== undefined) sendSigned(context, to, packResult(result.envelope));
}

/** Ends the session without a signature. */
export function fail(
  context: StepContext,
  state: Failure['state'],
  error: ErrorShape,
  silent: readonly PeerId[] = [],
): void {
  cleanUp(context);
  context.state.phase = state;
  const culprits = culpritList(context);
  context.effects.push({ type: 'done', outcome: { state, error, culprits, silent } });
}

/** Fails the session if fewer than `threshold` holders can still sign. */
export function failIfTooFew(context: StepContext): void {
  const { state } = context;
  const { key } = state.session.start;
  const left = usableHolders(context).length;
  if (state.phase !== 'running' || left >= key.threshold) return;
  const refused = [...state.refused].map(([peerId, refusal]) => ({ peerId, ...refusal }));
  const code: ErrorCode = refused.length > 0 ? 'REFUSED_BY_POLICY' : 'SESSION_FAILED';
  const reasons = refused.flatMap(({ peerId, reason }) =>
    reason === undefined ? [] : [`${peerId}: ${reason}`],
  );
  const [rule, ...rules] = new Set(refused.flatMap((entry) => entry.rule ?? []));
  const isMixed = rules.length > 0;
  const mixed = 'resolve the reasons above with the operators of those hosts, then try again';
  const error = new BzzzError(
    code,
    `not enough holders can sign (${left} of ${key.parties.length})`,
    {
      why: [
        `${key.threshold} required, ${refused.length} refused, ${state.culprits.size} violated the protocol`,
        ...reasons,
      ].join('; '),
      ...(isMixed ? { hint: mixed } : refusalHint(rule, key.name)),
      details: {
        refused,
        culprits: culpritList(context),
        ...(rule === undefined || isMixed ? {} : { rule }),
      },
    },
  );
  fail(context, 'failed', error.toShape());
}

/** Ends the session at its deadline, with an error that lists the parties that did not respond. */
export function expire(context: StepContext): void {
  const silent = silentParties(context.state, context.deps.self);
  const { proposal } = context.state.session.start.signed;
  const by = context.state.supersededBy;
  const error = new BzzzError(
    'SESSION_EXPIRED',
    `signing timed out after ${durationText(proposal.ttlMs)}`,
    {
      why:
        by === undefined
          ? silent.length === 0
            ? 'no pending responses'
            : `no response from ${silent.join(', ')}`
          : `superseded by session ${by}`,
      details: { silent },
    },
  );
  fail(context, 'expired', error.toShape(), silent);
}

/** Returns the parties whose response is missing. Culprits and refusals are reported separately. */
export function silentParties(state: SigningState, self: PeerId): readonly PeerId[] {
  const { coordination, session } = state;
  const silent = new Set(state.silent);
  if (coordination === undefined) {
    if (!state.progress.has(session.proposer)) silent.add(session.proposer);
  } else {
    const attempt = state.attempts.get(coordination.attempt ?? '');
    for (const [peer, index] of session.holders) {
      const member = attempt?.members.some((entry) => entry.author === peer) ?? false;
      const isMissing = attempt === undefined ? !hasResponded(session, coordination, peer) : member;
      if (isMissing && !(attempt?.shares.has(index) ?? false)) silent.add(peer);
    }
  }
  return [...silent]
    .filter((peer) => peer !== self && !state.culprits.has(peer) && !state.refused.has(peer))
    .sort(compareText);
}

const culpritList = ({ state }: StepContext): readonly PeerId[] =>
  [...state.culprits.keys()].sort(compareText);

/** Wipes the session's secrets, stops its timers and discards its attempts. */
function cleanUp(context: StepContext): void {
  const { state } = context;
  state.sessionNonces.wipe();
  state.ecdsaRounds.wipe();
  state.readyRequests.clear();
  for (const name of [...state.timers]) clearTimer(context, name);
  state.coordination = undefined;
  state.supersededBy = undefined;
  state.leased = false;
  state.leasedTo = undefined;
  state.attempts.clear();
  state.earlyShares.clear();
  state.progress.clear();
  state.silent.clear();
  state.misses.clear();
  state.skipped.clear();
}
