/**
 * FROST round two and aggregation (RFC 9591 §5.2 and §5.3). A signer creates its signature share,
 * collects the other shares and aggregates them. A nonce pair is never used for two shares. The
 * host that aggregates signs a result record with the signature, and only a holder (a host with a
 * key share) may do so.
 *
 * A share is first sent only to the coordinator. If no result arrives within `exchangeMs`, the
 * share is also sent to the other signers, so that any of them can finish. Broadcasting at once
 * would take t² signed messages, most of them unused. If the coordinator is not a holder, it cannot
 * finish, so its signers exchange their shares immediately.
 *
 * Sending a share grants the coordinator a short lease, during which the signer works for no other
 * coordinator. This avoids two different signatures for one request.
 *
 * Everything from {@link submitShare} onward also handles the fragments of an ECDSA attempt.
 * @module
 */

import type { PeerId } from '../../../../base/brands.ts';
import { equalBytes, toHex } from '../../../../base/bytes.ts';
import { BzzzError } from '../../../../base/errors.ts';
import { Abort } from '../../../../threshold/dkls/abort.ts';
import type { NonceCommitment } from '../../../../threshold/types.ts';
import type { TakenPair } from '../nonces/types.ts';
import { requireChallenge } from './challenge.ts';
import { noteProgress } from './commit.ts';
import { combineFragments } from './ecdsa-attempt.ts';
import { failAttempt } from './ecdsa-coordinator.ts';
import { accuse } from './evidence.ts';
import { releaseSignature } from './finish.ts';
import { declineIfBusy, grantLease, isLeasedElsewhere, yieldToCoordinator } from './lease.ts';
import type { MessageOf, PackageMessage, Received } from './messages.ts';
import { attemptIdBytes, packageId, readPackage, slotOf } from './package.ts';
import type { Slot } from './session-nonces.ts';
import { compareSlots } from './session-nonces.ts';
import {
  canSign,
  clearTimer,
  emit,
  frostKey,
  frostSuite,
  type StepContext,
  send,
  setTimer,
  signersOf,
} from './step-context.ts';
import type { Attempt, EcdsaAttempt, FrostAttempt, SignedShare } from './types.ts';

/** Maximum number of shares buffered per party for packages that have not arrived yet. */
const EARLY_SHARES = 4;
const ATTEMPTS_PER_COORDINATOR = 2;

/**
 * Handles a signing package. The nonce pair is removed from its store before the package is
 * validated, so it yields at most one share whatever the package contains (invariants N1 and N2 in
 * src/INVARIANTS.md).
 *
 * A preprocessed pair, whose commitment was sent in advance, can be missing through no fault of the
 * coordinator: after a restart, after eviction from the nonce store, or if the holder reused a
 * sequence number. The coordinator then gets a `spent` reply and continues without this signer.
 * @throws BAD_MESSAGE if there is no unused nonce pair for the package, or the package lacks our
 * commitment.
 */
export function onPackage(context: StepContext, received: Received<PackageMessage>): void {
  const { state, deps } = context;
  const slot = slotOf(received);
  if (declineIfBusy(context, slot.coordinator)) return;
  const { start } = state.session;
  if (!(start.message instanceof Uint8Array)) {
    const early = readPackage(state.session, deps, received);
    if (early.ok) requireChallenge(start, frostSuite(deps), early.attempt.members);
  }
  const entry = takeNonces(context, slot, received);
  const known = [...state.attempts.values()].find(
    (item) => item.slot.coordinator === slot.coordinator && compareSlots(item.slot, slot) === 0,
  );
  if (known !== undefined) {
    if (entry !== undefined) frostSuite(deps).wipeNonces(entry.nonces);
    if (known.id === packageId(received)) throw badMessage('duplicate signing package');
    accuse(context, { fault: 'twoPackages', first: known.envelope, second: received.envelope });
    return;
  }
  const parsed = readPackage(state.session, deps, received);
  if (!parsed.ok) {
    if (entry !== undefined) frostSuite(deps).wipeNonces(entry.nonces);
    accuse(context, { fault: 'badPackage', package: received.envelope });
    return;
  }
  if (entry === undefined) {
    onMissingNonces(context, received);
    return;
  }
  yieldToCoordinator(context, slot.coordinator);
  adoptAttempt(context, parsed.attempt);
  state.takeoverRank = rankAmongSigners(state.session.ranked, parsed.attempt, deps.self);
  noteProgress(context, slot, 'package');
  signShare(context, parsed.attempt, entry);
}

/**
 * Returns this party's position among the signers of a package, which determines how soon it takes
 * over if the coordinator fails. Signers take over before other holders, because only the signers
 * are sure to know about the session. If all holders were ranked together, the signers might come
 * last and wait for hosts that never heard of the session.
 */
export function rankAmongSigners(
  ranked: readonly PeerId[],
  { slot, members }: Attempt,
  self: PeerId,
): number {
  const signers = ranked.filter((peer) => members.some(({ author }) => author === peer));
  return signers.filter((peer) => peer !== slot.coordinator).indexOf(self) + 1;
}

/**
 * Removes and returns our nonce pair for a package, from the session's nonces or the preprocessed
 * ones.
 */
function takeNonces(
  { state, deps }: StepContext,
  slot: Slot,
  { message }: Received<PackageMessage>,
): TakenPair | undefined {
  if (message.kind === 'package') return state.sessionNonces.take(slot);
  const own = message.pairs.find(({ holder }) => holder === deps.self);
  const isFromThisRun = own !== undefined && own.boot === state.session.start.boot;
  return isFromThisRun ? deps.nonces?.take(slot.coordinator, own.seq) : undefined;
}

/** Handles a package whose nonce pair was already used or was lost. */
function onMissingNonces(
  context: StepContext,
  { message, author }: Received<PackageMessage>,
): void {
  if (message.kind === 'package')
    throw badMessage(
      `${author} sent a signing package with a nonce commitment that was already used`,
    );
  const { boot, counter } = message;
  send(context, [author], { kind: 'spent', boot, counter });
}

/** Creates this party's share for an attempt that it coordinates. */
export function onSignOwn(context: StepContext, id: string): void {
  const { state, deps } = context;
  const attempt = state.attempts.get(id);
  if (attempt?.use !== 'frost' || !canSign(context)) return;
  requireChallenge(state.session.start, frostSuite(deps), attempt.members);
  const seq = attempt.members.find(({ author }) => author === deps.self)?.seq;
  if (seq === undefined) {
    const entry = state.sessionNonces.take(attempt.slot);
    if (entry !== undefined) signShare(context, attempt, entry);
    return;
  }
  const pair = deps.nonces?.take(deps.self, seq);
  if (pair !== undefined) signShare(context, attempt, pair);
}

function signShare(context: StepContext, attempt: FrostAttempt, entry: TakenPair): void {
  const { state, deps } = context;
  const { derived, share, message } = state.session.start;
  const own = attempt.members.find(({ author }) => author === deps.self);
  const exact = own !== undefined && isSame(own, entry.commitment);
  if (!exact || share === undefined || !canSign(context)) {
    frostSuite(deps).wipeNonces(entry.nonces);
    throw badMessage("the signing package does not contain this host's commitment");
  }
  const child = frostSuite(deps).deriveShare(share, derived);
  using _secret = child.signingShare;
  const key = frostKey(state.session, deps);
  const bytes = frostSuite(deps).sign(key, child, entry.nonces, attempt.members, message);
  submitShare(context, attempt, own.index, bytes);
}

/** Records this party's share, and sends it unless this party is the coordinator. */
export function submitShare(
  context: StepContext,
  attempt: Attempt,
  index: number,
  bytes: Uint8Array,
): void {
  const { state, deps } = context;
  const { coordinator } = attempt.slot;
  // Grant the lease before sending. If the coordinator is a holder, it can sign the result record,
  // so at first only the coordinator needs the share.
  if (coordinator !== deps.self) grantLease(context, coordinator);
  const coordinatorIsHolder = state.session.holders.has(coordinator);
  if (!coordinatorIsHolder)
    releaseShare(context, attempt, [...signersOf(attempt), coordinator], bytes);
  else if (coordinator !== deps.self) releaseShare(context, attempt, [coordinator], bytes);
  if (coordinatorIsHolder) setTimer(context, shareTimer(attempt.id), deps.timing.exchangeMs);
  emit(context, 'share', { attempt: attempt.id });
  addShare(context, attempt.id, index, { share: bytes });
}

/**
 * Sends a share. The `released` effect reports the lease to the arbiter, which chooses between
 * several sessions of one request.
 */
function releaseShare(
  context: StepContext,
  { use, id, slot }: Attempt,
  to: readonly PeerId[],
  share: Uint8Array,
): void {
  const { leaseMs } = context.deps.timing;
  context.effects.push({ type: 'released', coordinator: slot.coordinator, leaseMs });
  const kind = use === 'frost' ? 'share' : 'fragment';
  send(context, to, { kind, attempt: attemptIdBytes(id), share });
}

/**
 * Sends our share to the other signers, because no result has arrived since we signed. A
 * coordinator has not sent its own share before this point. It keeps that share unsent if it has
 * yielded to another session or coordinator.
 */
export function onShareTimer(context: StepContext, id: string): void {
  const { state, deps } = context;
  const attempt = state.attempts.get(id);
  const own = attempt?.members.find(({ author }) => author === deps.self);
  const signed = attempt?.shares.get(own?.index ?? 0);
  if (attempt === undefined || attempt.failed || signed === undefined) return;
  const { coordinator } = attempt.slot;
  const hasYielded = state.supersededBy !== undefined || isLeasedElsewhere(context, attempt);
  if (coordinator === deps.self) {
    if (hasYielded) return;
    grantLease(context, coordinator);
  }
  const others = signersOf(attempt).filter((peer) => peer !== coordinator);
  releaseShare(context, attempt, others, signed.share);
}

const isSame = (a: NonceCommitment, b: NonceCommitment): boolean =>
  equalBytes(a.hiding, b.hiding) && equalBytes(a.binding, b.binding);

/**
 * Records a share, or buffers it until its package arrives.
 * @throws BAD_MESSAGE.
 */
export function onShare(
  context: StepContext,
  received: Received<MessageOf<'share' | 'fragment'>>,
): void {
  const { state } = context;
  const { author, message, envelope } = received;
  if (!state.session.holders.has(author)) {
    throw badMessage(`${author} sent a signature share but is not a holder of the key`);
  }
  const id = toHex(message.attempt);
  const signed = { share: message.share, envelope };
  const attempt = state.attempts.get(id);
  if (attempt === undefined) {
    const early = state.earlyShares.get(author) ?? [];
    state.earlyShares.set(author, [...early, { ...signed, attempt: id }].slice(-EARLY_SHARES));
    return;
  }
  const member = attempt.members.find((item) => item.author === author);
  if (member === undefined)
    throw badMessage(`${author} sent a signature share but is not a signer in this attempt`);
  addShare(context, id, member.index, signed);
}

/** Starts collecting shares for an attempt. Keeps only the latest attempts of each coordinator. */
export function adoptAttempt(context: StepContext, attempt: Attempt): void {
  const { state } = context;
  const { coordinator } = attempt.slot;
  state.packages++;
  state.attempts.set(attempt.id, attempt);
  emit(context, 'package', {
    attempt: attempt.id,
    driver: coordinator,
    signers: signersOf(attempt),
  });
  const sameCoordinator = [...state.attempts.values()]
    .filter(({ slot }) => slot.coordinator === coordinator)
    .sort((a, b) => compareSlots(a.slot, b.slot));
  for (const { id } of sameCoordinator.slice(0, -ATTEMPTS_PER_COORDINATOR)) {
    state.attempts.delete(id);
    clearTimer(context, shareTimer(id));
    clearTimer(context, aggregateTimer(id));
  }
  for (const { author, index } of attempt.members) {
    const early = state.earlyShares.get(author)?.find((item) => item.attempt === attempt.id);
    if (early !== undefined) addShare(context, attempt.id, index, early);
  }
}

/**
 * Records a signer's first share and ignores later ones. Aggregates or sets a timer once all have
 * arrived.
 */
function addShare(context: StepContext, id: string, index: number, signed: SignedShare): void {
  const { state, deps } = context;
  const attempt = state.attempts.get(id);
  if (attempt === undefined || attempt.failed || attempt.shares.has(index)) return;
  const shares = new Map(attempt.shares).set(index, signed);
  const next: Attempt = { ...attempt, shares };
  state.attempts.set(id, next);
  const member = attempt.members.find((item) => item.index === index);
  if (member !== undefined) state.silent.delete(member.author);
  if (shares.size < attempt.members.length) return;
  emit(context, 'gathered', { attempt: id });
  const position = aggregators(context, attempt).indexOf(deps.self);
  if (position === 0 && !isBlockedByLease(context, next)) aggregate(context, next);
  else if (position > 0) setTimer(context, aggregateTimer(id), position * deps.timing.aggregateMs);
}

/**
 * True if aggregation must wait. That is the case if we have sent a share to another session or
 * coordinator, which may still produce a signature (invariant S6).
 */
const isBlockedByLease = (context: StepContext, attempt: Attempt): boolean =>
  (context.state.leased && attempt.slot.coordinator === context.deps.self) ||
  isLeasedElsewhere(context, attempt);

/** Aggregates an attempt that a lease had blocked. Returns true if that ended the session. */
export function finishBlocked(context: StepContext): boolean {
  const { state, deps } = context;
  const complete = [...state.attempts.values()].find(
    (item) =>
      item.slot.coordinator === deps.self &&
      !item.failed &&
      item.shares.size === item.members.length &&
      !isBlockedByLease(context, item),
  );
  if (complete !== undefined) aggregate(context, complete);
  return complete !== undefined && state.phase !== 'running';
}

/**
 * Returns the parties that may aggregate, in order: the coordinator, then the signers. A
 * coordinator without a key share is left out, because it cannot sign the result record.
 */
function aggregators({ state }: StepContext, attempt: Attempt): readonly PeerId[] {
  const signers = signersOf(attempt);
  const { coordinator } = attempt.slot;
  if (!state.session.holders.has(coordinator)) return signers;
  return [coordinator, ...signers.filter((peer) => peer !== coordinator)];
}

/**
 * Name prefixes of the timers for {@link onShareTimer} and {@link onAggregateTimer}. The attempt id
 * follows.
 */
export const SHARE_TIMER_PREFIX = 'share/';
export const AGGREGATE_TIMER_PREFIX = 'aggregate/';

/** Names the timer after which our share is sent to all signers. */
export const shareTimer = (id: string): string => SHARE_TIMER_PREFIX + id;
const aggregateTimer = (id: string): string => AGGREGATE_TIMER_PREFIX + id;

/**
 * Aggregates as a fallback, because no party that is earlier in {@link aggregators} has delivered a
 * result.
 */
export function onAggregateTimer(context: StepContext, id: string): void {
  const attempt = context.state.attempts.get(id);
  if (attempt === undefined || attempt.failed || isLeasedElsewhere(context, attempt)) return;
  aggregate(context, attempt);
}

/** Aggregates the shares of an attempt, and releases the signature or marks the attempt as failed. */
export function aggregate(context: StepContext, attempt: Attempt): void {
  if (attempt.use === 'frost') aggregateFrost(context, attempt);
  else aggregateEcdsa(context, attempt);
}

/** `releaseSignature` checks the signature again, with an independent implementation. */
function aggregateEcdsa(context: StepContext, attempt: EcdsaAttempt): void {
  const { state, deps } = context;
  const outcome = combineFragments(state.session, attempt);
  if (outcome instanceof Abort) failAttempt(context, attempt, deps.self, { check: outcome.check });
  else if (state.session.holders.has(deps.self)) releaseSignature(context, attempt, outcome);
}

/**
 * An independent implementation (`FrostSuite.verify`) checks the
 * signature before it is released. If it is invalid, the shares are verified one by one to find the
 * culprits.
 */
function aggregateFrost(context: StepContext, attempt: FrostAttempt): void {
  const { state, deps } = context;
  const [key, message] = [frostKey(state.session, deps), state.session.start.message];
  requireChallenge(state.session.start, frostSuite(deps), attempt.members);
  const shares = new Map([...attempt.shares].map(([index, { share }]) => [index, share]));
  const sum = frostSuite(deps).aggregate(key, attempt.members, message, shares);
  if (sum.ok) {
    if (state.session.holders.has(deps.self)) releaseSignature(context, attempt, sum.signature);
    return;
  }
  state.attempts.set(attempt.id, { ...attempt, failed: true });
  for (const index of sum.culprits) {
    const share = attempt.shares.get(index)?.envelope;
    if (share !== undefined) {
      accuse(context, { fault: 'badShare', package: attempt.envelope, share });
    }
  }
}

const badMessage = (reason: string): BzzzError => new BzzzError('BAD_MESSAGE', reason);
