/**
 * The endings of a signing session and its items: completion, failure and expiry. After a failure,
 * only a valid signature can change an outcome, and only to `completed` (invariant S1 in
 * src/INVARIANTS.md).
 *
 * A result is a record that contains a finished signature. Its author is the holder (a host with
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
import {
  itemAt,
  listItems,
  requestOf,
  unfinishedItems,
  updateItem,
  usableHolders,
} from './items.ts';
import { discardIfPaused } from './lease.ts';
import { badMessage, packResults, SESSION_OVER } from './messages.ts';
import {
  compareResults,
  openResult,
  ownResult,
  resultRecord,
  toSignatureResult,
  type VerifiedResult,
  verifyResult,
} from './result.ts';
import {
  clearTimer,
  emit,
  hasResponded,
  ignoreIfInvalid,
  type StepContext,
  send,
  sendSigned,
  signersOf,
} from './step-context.ts';
import type { Attempt, Items, SigningOutcome, SigningState } from './types.ts';

/** Verified results, by item. */
type Results = ReadonlyMap<number, VerifiedResult>;

/**
 * Verifies results from any party, and completes their items. An invalid one is ignored. Even an
 * honest party may send one, if it knows a later epoch of the key.
 * @returns the items whose result has changed.
 * @throws BAD_MESSAGE if there are more results than items.
 */
export function acceptResults(
  context: StepContext,
  from: PeerId,
  envelopes: readonly Uint8Array[],
): Items {
  const { state, deps } = context;
  const { session } = state;
  const { fresh } = session.start.signed.proposal;
  if (envelopes.length > session.items.length)
    throw badMessage('received more signatures than were requested');
  // The key may have been reshared since this session began, and the new holders may have signed
  // the request. A fresh signature always comes from this session's own holders.
  const epochs = fresh ? [] : (deps.epochs?.() ?? []);
  const results = new Map<number, VerifiedResult>();
  const accept = (envelope: Uint8Array): void => {
    const opened = openResult(envelope, deps.clusterId, deps.open);
    const item = session.itemOf.get(opened.record.requestId);
    if (item === undefined || results.has(item)) {
      throw badMessage('received a signature for a different request');
    }
    const known = itemAt(state, item).result;
    if (known !== undefined && equalBytes(known.envelope, envelope)) return;
    if (fresh && opened.record.sid !== session.sid) {
      throw badMessage('received an existing signature, but a fresh signature was requested');
    }
    const request = requestOf(session, item);
    requireVerifiable(request, deps.suite, opened.record.signature);
    results.set(item, verifyResult(opened, { ...request, suite: deps.suite, epochs }));
  };
  for (const envelope of envelopes) ignoreIfInvalid(context, from, () => accept(envelope));
  return adoptResults(context, results);
}

/** Keeps each result unless its item has a better one. Returns the items whose result has changed. */
function adoptResults(context: StepContext, results: Results): Items {
  const { state } = context;
  const changed: number[] = [];
  const forwarded: number[] = [];
  let first: VerifiedResult | undefined;
  for (const [item, result] of results) {
    const known = itemAt(state, item).result;
    if (known !== undefined && compareResults(result, known) >= 0) continue;
    changed.push(item);
    updateItem(context, item, { result });
    context.effects.push({ type: 'record', item, result });
    if (known !== undefined) continue;
    first ??= result;
    if (mustForward(context, result)) forwarded.push(item);
    endItem(context, item, {
      state: 'completed',
      result: toSignatureResult(result),
      record: result.envelope,
      attempts: Math.max(1, state.packages),
      culprits: culpritList(context),
    });
  }
  if (first !== undefined) emit(context, 'result', { author: first.author, sid: first.record.sid });
  endIfFinished(context);
  sendResults(context, state.session.members, forwarded);
  return changed;
}

/**
 * Whether this party must forward a result to the other members. Normally the author broadcasts the
 * result. There are two exceptions, in which the other holders would otherwise wait for a timeout:
 *
 * - The author crashed while broadcasting. A coordinator that has taken over forwards the result.
 * - The result is from an earlier session, and only a coordinator or the proposer has found it. The
 *   proposer forwards it even if it has yielded, because the new coordinator does not ask a holder
 *   again once it has that holder's commitment.
 */
function mustForward({ state, deps }: StepContext, { author, record }: VerifiedResult): boolean {
  const { sid, rank, proposer } = state.session;
  const isCoordinator = state.coordination !== undefined;
  return record.sid === sid
    ? isCoordinator && rank > 0 && author !== deps.self
    : isCoordinator || proposer === deps.self;
}

/**
 * Wraps an attempt's signatures in signed results, completes their items and broadcasts the results.
 * @param signatures by item. An independent implementation must have verified them.
 */
export function releaseSignatures(
  context: StepContext,
  attempt: Attempt,
  signatures: ReadonlyMap<number, Uint8Array>,
): void {
  const { session } = context.state;
  const { clusterId, signer, self } = context.deps;
  if (signatures.size === 0 || !session.holders.has(self)) return;
  const [sid, signers] = [session.sid, signersOf(attempt)];
  const results = new Map<number, VerifiedResult>();
  for (const [item, signature] of signatures) {
    const record = resultRecord(requestOf(session, item), clusterId, { sid, signature, signers });
    results.set(item, ownResult(record, signer));
  }
  // Check again, because a pause can begin during the aggregation.
  if (attempt.slot.coordinator === self && discardIfPaused(context)) return;
  sendResults(context, session.members, adoptResults(context, results));
}

/** Sends the results that these items have. */
export function sendResults(context: StepContext, to: readonly PeerId[], items: Items): void {
  const records = items.flatMap((item) => itemAt(context.state, item).result?.envelope ?? []);
  for (const message of packResults(records)) sendSigned(context, to, message);
}

/**
 * Sends a coordinator the results or refusals of the items that have ended here. Without a reply, it
 * would wait until its deadline and delay any retry of the requests (invariant S4).
 * @returns the other items.
 */
export function reportFinished(context: StepContext, coordinator: PeerId, items: Items): Items {
  const { state } = context;
  const unfinished = unfinishedItems(state, items);
  if (unfinished.length === items.length) return items;
  sendResults(context, [coordinator], items);
  const failed = items.filter((item) => !unfinished.includes(item) && !itemAt(state, item).result);
  const byReason = Map.groupBy(failed, (item) => itemAt(state, item).ownRefusal ?? SESSION_OVER);
  for (const [refusal, alike] of byReason)
    send(context, [coordinator], {
      kind: 'refuse',
      ...refusal,
      ...listItems(state.session, alike),
    });
  return unfinished;
}

function endItem(context: StepContext, item: number, outcome: SigningOutcome): void {
  updateItem(context, item, { outcome, supersession: undefined });
  context.effects.push({ type: 'itemDone', item, outcome });
}

/** Ends the session once every item has an outcome, and again if a late result completes it. */
export function endIfFinished(context: StepContext): void {
  const { state } = context;
  const outcomes = state.items.map(({ outcome }) => outcome);
  const outcome = outcomes.find((one) => one?.state === 'completed') ?? outcomes[0];
  if (outcome === undefined || outcomes.includes(undefined) || outcome.state === state.phase)
    return;
  cleanUp(context);
  state.phase = outcome.state;
  context.effects.push({ type: 'done', outcome });
}

/** Ends unfinished items without a signature. */
export function fail(
  context: StepContext,
  items: Items,
  state: Failure['state'],
  error: ErrorShape,
  silent: readonly PeerId[] = [],
): void {
  const outcome = { state, error, culprits: culpritList(context), silent };
  for (const item of items) endItem(context, item, outcome);
}

/** Fails the items that fewer than `threshold` holders can still sign. */
export function failIfTooFew(context: StepContext): void {
  const { state } = context;
  if (state.phase !== 'running') return;
  for (const item of unfinishedItems(state)) {
    if (state.culprits.size + itemAt(state, item).refused.size === 0) continue;
    const left = usableHolders(state, [item]).length;
    if (left < state.session.start.key.threshold)
      fail(context, [item], 'failed', tooFewError(context, item, left).toShape());
  }
}

/** Whether a holder refused only because it is overloaded or shutting down. */
export const isBusy = ({ code }: { readonly code?: unknown }): boolean =>
  code === 'BUSY' || code === 'DRAINING';

function tooFewError(context: StepContext, item: number, left: number): BzzzError {
  const { state } = context;
  const { key } = state.session.start;
  const refused = [...itemAt(state, item).refused].map(([peerId, refusal]) => ({
    peerId,
    ...refusal,
  }));
  const code: ErrorCode = refused.length > 0 ? 'REFUSED_BY_POLICY' : 'SESSION_FAILED';
  const reasons = refused.flatMap(({ peerId, reason }) =>
    reason === undefined ? [] : [`${peerId}: ${reason}`],
  );
  const message = `not enough holders can sign (${left} of ${key.parties.length})`;
  const why = [
    `${key.threshold} required, ${refused.length} refused, ${state.culprits.size} violated the protocol`,
    ...reasons,
  ].join('; ');
  const details = { refused, culprits: culpritList(context) };
  // If the busy holders would complete the threshold, the request can succeed later.
  const busy = refused.filter((one) => isBusy(one) && !state.culprits.has(one.peerId));
  if (left + busy.length >= key.threshold) return new BzzzError('BUSY', message, { why, details });
  const [rule, ...rules] = new Set(refused.flatMap((entry) => entry.rule ?? []));
  const isMixed = rules.length > 0;
  const mixed = 'resolve the reasons above with the operators of those hosts, then try again';
  return new BzzzError(code, message, {
    why,
    ...(isMixed ? { hint: mixed } : refusalHint(rule, key.name)),
    details: { ...details, ...(rule === undefined || isMixed ? {} : { rule }) },
  });
}

/** Ends the items at the deadline, each with an error that lists the parties that did not respond. */
export function expire(context: StepContext): void {
  const { state, deps } = context;
  const { proposal } = state.session.start.signed;
  for (const item of unfinishedItems(state)) {
    const silent = silentParties(state, deps.self, item);
    const by = itemAt(state, item).supersession?.by;
    const waitedFor =
      silent.length === 0 ? 'no pending responses' : `no response from ${silent.join(', ')}`;
    const error = new BzzzError(
      'SESSION_EXPIRED',
      `signing timed out after ${durationText(proposal.ttlMs)}`,
      { why: by === undefined ? waitedFor : `superseded by session ${by}`, details: { silent } },
    );
    fail(context, [item], 'expired', error.toShape(), silent);
  }
}

/**
 * Returns the parties whose response for an item is missing. Culprits and refusals are reported
 * separately.
 */
export function silentParties(state: SigningState, self: PeerId, item: number): readonly PeerId[] {
  const { coordination, session } = state;
  const silent = new Set(state.silent);
  if (coordination === undefined) {
    if (!state.progress.has(session.proposer)) silent.add(session.proposer);
  } else {
    const attempt = state.attempts.get(coordination.attempt ?? '');
    for (const [peer, index] of session.holders) {
      const member = attempt?.members.some((entry) => entry.author === peer) ?? false;
      const isMissing = attempt === undefined ? !hasResponded(session, coordination, peer) : member;
      if (isMissing && !attempt?.shares.get(index)?.has(item)) silent.add(peer);
    }
  }
  const { refused } = itemAt(state, item);
  return [...silent]
    .filter((peer) => peer !== self && !state.culprits.has(peer) && !refused.has(peer))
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
  state.deferredRequests.clear();
  for (const name of [...state.timers]) clearTimer(context, name);
  state.coordination = undefined;
  state.leasedTo = undefined;
  state.attempts.clear();
  state.earlyShares.clear();
  state.progress.clear();
  state.silent.clear();
  state.misses.clear();
  state.skipped.clear();
}
