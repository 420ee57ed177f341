/**
 * FROST round two and aggregation (RFC 9591 §5.2 and §5.3). A signer creates its signature share,
 * collects the other shares and aggregates them. A nonce pair is never used for two shares.
 *
 * A share is first sent only to the coordinator. If no result arrives within `exchangeMs`, it is
 * also sent to the other signers, so that any of them can finish. Broadcasting at once would take
 * t² signed messages, most of them unused. The exception is a coordinator that holds no key share:
 * it cannot sign the result record, so its signers exchange their shares immediately.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { equalBytes, fromHex, toHex } from '../../../../base/bytes.ts';
import { BzzzError } from '../../../../base/errors.ts';
import type { NonceCommitment } from '../../../suites/types.ts';
import type { TakenPair } from '../nonces/types.ts';
import { requireChallenge } from './challenge.ts';
import { noteProgress } from './commit.ts';
import { type Context, canSign, clearTimer, event, send, setTimer, signersOf } from './draft.ts';
import { accuse } from './evidence.ts';
import { releaseSignature } from './finish.ts';
import type { MessageOf, PackageMessage, Received } from './messages.ts';
import { packageId, readPackage, slotOf } from './package.ts';
import { giveWay, isPledgedElsewhere, isTaken, pledge } from './pledge.ts';
import type { Attempt, SignedShare } from './types.ts';
import type { Slot } from './vault.ts';
import { compareSlots } from './vault.ts';

/** Maximum number of shares buffered per party for packages that have not arrived yet. */
const EARLY_SHARES = 4;
const ATTEMPTS_PER_DRIVER = 2;

/**
 * Handles a signing package. The nonce pair is removed from its store before the package is
 * validated, so it yields at most one share whatever the package contains (N1, N2).
 *
 * A preprocessed pair can be missing through no fault of the coordinator: after a restart, after
 * eviction from the nonce store, or if the holder reused a sequence number. The coordinator then
 * gets a `spent` reply and continues without this signer.
 * @throws BAD_MESSAGE if there is no unused nonce pair for the package, or it lacks our commitment.
 */
export function onPackage(context: Context, received: Received<PackageMessage>): void {
  const { state, deps } = context;
  const slot = slotOf(received);
  if (state.supersededBy !== undefined) {
    send(context, [received.author], { kind: 'superseded', by: state.supersededBy });
    return;
  }
  if (isTaken(context, slot.driver)) {
    send(context, [received.author], { kind: 'superseded', by: state.session.sid });
    return;
  }
  const { start } = state.session;
  if (!(start.message instanceof Uint8Array)) {
    const early = readPackage(state.session, deps, received);
    if (early.ok) requireChallenge(start, deps.suite, early.attempt.members);
  }
  const entry = takeNonces(context, slot, received);
  const known = [...state.attempts.values()].find(
    (one) => one.slot.driver === slot.driver && compareSlots(one.slot, slot) === 0,
  );
  if (known !== undefined) {
    if (entry !== undefined) deps.suite.wipeNonces(entry.nonces);
    if (known.id === packageId(received)) throw refusal('the same signing package came twice');
    accuse(context, { fault: 'twoPackages', first: known.envelope, second: received.envelope });
    return;
  }
  const reading = readPackage(state.session, deps, received);
  if (!reading.ok) {
    if (entry !== undefined) deps.suite.wipeNonces(entry.nonces);
    accuse(context, { fault: 'badPackage', package: received.envelope });
    return;
  }
  if (entry === undefined) {
    onNothing(context, received);
    return;
  }
  giveWay(context, slot.driver);
  adoptAttempt(context, reading.attempt);
  state.turn = turnAmong(state.session.ranked, reading.attempt, deps.self);
  noteProgress(context, slot, 'package');
  signShare(context, reading.attempt, entry);
}

/**
 * Returns this party's takeover rank among the signers of a package. Signers take over before other
 * holders, because only they are sure to know about the session. Otherwise the only holders that
 * know might be those with the longest timers.
 */
function turnAmong(ranked: readonly PeerId[], { slot, members }: Attempt, self: PeerId): number {
  const know = ranked.filter((peer) => members.some(({ author }) => author === peer));
  return know.filter((peer) => peer !== slot.driver).indexOf(self) + 1;
}

/**
 * Removes and returns our nonce pair for a package, from the session's nonces or the preprocessed
 * ones.
 */
function takeNonces(
  { state, deps }: Context,
  slot: Slot,
  { message }: Received<PackageMessage>,
): TakenPair | undefined {
  if (message.kind === 'package') return state.vault.take(slot);
  const own = message.pairs.find(({ holder }) => holder === deps.self);
  const mine = own !== undefined && own.boot === state.session.start.boot;
  return mine ? deps.nonces?.take(slot.driver, own.seq) : undefined;
}

/** Handles a package whose nonce pair was already used or was lost. */
function onNothing(context: Context, { message, author }: Received<PackageMessage>): void {
  if (message.kind === 'package')
    throw refusal(
      `${author} asked for a signature with a one-time value that is used up (commitment)`,
    );
  const { boot, counter } = message;
  send(context, [author], { kind: 'spent', boot, counter });
}

/** Creates this party's share for an attempt that it coordinates. */
export function onSignOwn(context: Context, id: string): void {
  const { state, deps } = context;
  const attempt = state.attempts.get(id);
  if (attempt === undefined || !canSign(context)) return;
  requireChallenge(state.session.start, deps.suite, attempt.members);
  const seq = attempt.members.find(({ author }) => author === deps.self)?.seq;
  if (seq === undefined) {
    const entry = state.vault.take(attempt.slot);
    if (entry !== undefined) signShare(context, attempt, entry);
    return;
  }
  const pair = deps.nonces?.take(deps.self, seq);
  if (pair !== undefined) signShare(context, attempt, pair);
}

function signShare(context: Context, attempt: Attempt, entry: TakenPair): void {
  const { state, deps } = context;
  const { key, share, message } = state.session.start;
  const own = attempt.members.find(({ author }) => author === deps.self);
  const exact = own !== undefined && isSame(own, entry.commitment);
  if (!exact || share === undefined || !canSign(context)) {
    deps.suite.wipeNonces(entry.nonces);
    throw refusal('the signing package lacks the commitment of this host');
  }
  const bytes = deps.suite.signShare(key, share, entry.nonces, attempt.members, message);
  const { driver } = attempt.slot;
  // A coordinator that is a holder can sign the result record, so at first only it needs the share.
  if (driver !== deps.self) pledge(context, driver);
  const alone = state.session.holders.has(driver);
  if (!alone) releaseShare(context, attempt, [...signersOf(attempt), driver], bytes);
  else if (driver !== deps.self) releaseShare(context, attempt, [driver], bytes);
  if (alone) setTimer(context, shareTimer(attempt.id), deps.timing.exchangeMs);
  event(context, 'share', { attempt: attempt.id });
  addShare(context, attempt.id, own.index, { share: bytes });
}

/** Sends a share and reports the lease to the arbiter. */
function releaseShare(
  context: Context,
  { id, slot }: Pick<Attempt, 'id' | 'slot'>,
  to: readonly PeerId[],
  share: Uint8Array,
): void {
  const { bindsMs } = context.deps.timing;
  context.effects.push({ type: 'released', driver: slot.driver, bindsMs });
  send(context, to, { kind: 'share', attempt: idBytes(id), share });
}

/**
 * Sends our share to the other signers, because no result has arrived since we signed. A
 * coordinator sends its own share here for the first time, unless it has yielded to another session
 * or coordinator.
 */
export function onShareTimer(context: Context, id: string): void {
  const { state, deps } = context;
  const attempt = state.attempts.get(id);
  const own = attempt?.members.find(({ author }) => author === deps.self);
  const signed = attempt?.shares.get(own?.index ?? 0);
  if (attempt === undefined || attempt.failed || signed === undefined) return;
  const { driver } = attempt.slot;
  const isElsewhere = state.supersededBy !== undefined || isPledgedElsewhere(context, attempt);
  if (driver === deps.self) {
    if (isElsewhere) return;
    pledge(context, driver);
  }
  const others = signersOf(attempt).filter((peer) => peer !== driver);
  releaseShare(context, attempt, others, signed.share);
}

const isSame = (a: NonceCommitment, b: NonceCommitment): boolean =>
  equalBytes(a.hiding, b.hiding) && equalBytes(a.binding, b.binding);

/**
 * Records a share, or buffers it until its package arrives.
 * @throws BAD_MESSAGE.
 */
export function onShare(context: Context, received: Received<MessageOf<'share'>>): void {
  const { state } = context;
  const { author, message, envelope } = received;
  if (!state.session.holders.has(author)) {
    throw refusal(`${author} signs without a share of the key`);
  }
  const id = toHex(message.attempt);
  const signed = { share: message.share, envelope };
  const attempt = state.attempts.get(id);
  if (attempt === undefined) {
    const early = state.early.get(author) ?? [];
    state.early.set(author, [...early, { ...signed, attempt: id }].slice(-EARLY_SHARES));
    return;
  }
  const member = attempt.members.find((one) => one.author === author);
  if (member === undefined) throw refusal(`${author} signs, and was not asked to`);
  addShare(context, id, member.index, signed);
}

/** Starts collecting shares for an attempt. Keeps only the latest attempts of each coordinator. */
export function adoptAttempt(context: Context, attempt: Attempt): void {
  const { state } = context;
  const { driver } = attempt.slot;
  state.packages++;
  state.attempts.set(attempt.id, attempt);
  event(context, 'package', {
    attempt: attempt.id,
    driver,
    signers: signersOf(attempt),
  });
  const ofDriver = [...state.attempts.values()]
    .filter(({ slot }) => slot.driver === driver)
    .sort((a, b) => compareSlots(a.slot, b.slot));
  for (const { id } of ofDriver.slice(0, -ATTEMPTS_PER_DRIVER)) {
    state.attempts.delete(id);
    clearTimer(context, shareTimer(id));
    clearTimer(context, aggregateTimer(id));
  }
  for (const { author, index } of attempt.members) {
    const early = state.early.get(author)?.find((one) => one.attempt === attempt.id);
    if (early !== undefined) addShare(context, attempt.id, index, early);
  }
}

/**
 * Records a signer's first share and ignores later ones. Aggregates or sets a timer once all have
 * arrived.
 */
function addShare(context: Context, id: string, index: number, signed: SignedShare): void {
  const { state, deps } = context;
  const attempt = state.attempts.get(id);
  if (attempt === undefined || attempt.failed || attempt.shares.has(index)) return;
  const shares = new Map(attempt.shares).set(index, signed);
  const next: Attempt = { ...attempt, shares };
  state.attempts.set(id, next);
  const member = attempt.members.find((one) => one.index === index);
  if (member !== undefined) state.silent.delete(member.author);
  if (shares.size < attempt.members.length) return;
  event(context, 'gathered', { attempt: id });
  const place = finishers(context, attempt).indexOf(deps.self);
  if (place === 0 && !isHeld(context, next)) aggregate(context, next);
  else if (place > 0) setTimer(context, aggregateTimer(id), place * deps.timing.aggregateMs);
}

/**
 * True if aggregation must wait, because we have since sent a share to another session or
 * coordinator that may still produce a signature (S6).
 */
const isHeld = (context: Context, attempt: Attempt): boolean =>
  (context.state.bound && attempt.slot.driver === context.deps.self) ||
  isPledgedElsewhere(context, attempt);

/** Aggregates an attempt that a lease had blocked. Returns true if that ended the session. */
export function finishHeld(context: Context): boolean {
  const { state, deps } = context;
  const complete = [...state.attempts.values()].find(
    (one) =>
      one.slot.driver === deps.self &&
      !one.failed &&
      one.shares.size === one.members.length &&
      !isHeld(context, one),
  );
  if (complete !== undefined) aggregate(context, complete);
  return complete !== undefined && state.phase !== 'running';
}

/**
 * Returns the parties that may aggregate, in order: the coordinator, then the signers. A
 * coordinator without a key share is left out, because it cannot sign the result record.
 */
function finishers({ state }: Context, attempt: Attempt): readonly PeerId[] {
  const signers = signersOf(attempt);
  const { driver } = attempt.slot;
  if (!state.session.holders.has(driver)) return signers;
  return [driver, ...signers.filter((peer) => peer !== driver)];
}

/**
 * Name prefixes of the timers for {@link onShareTimer} and {@link onAggregateTimer}. The attempt id
 * follows.
 */
export const SHARE = 'share/';
export const AGGREGATE = 'aggregate/';

/** Names the timer after which our share is sent to all signers. */
export const shareTimer = (id: string): string => SHARE + id;
const aggregateTimer = (id: string): string => AGGREGATE + id;

/** Aggregates as a fallback, because no earlier party has delivered a result. */
export function onAggregateTimer(context: Context, id: string): void {
  const attempt = context.state.attempts.get(id);
  if (attempt === undefined || attempt.failed || isPledgedElsewhere(context, attempt)) return;
  aggregate(context, attempt);
}

/**
 * Aggregates the shares of an attempt. An independent implementation (`Suite.verify`) checks the
 * signature before it is released. If it is invalid, the shares are verified one by one to find the
 * culprits.
 */
export function aggregate(context: Context, attempt: Attempt): void {
  const { state, deps } = context;
  const { key, message } = state.session.start;
  requireChallenge(state.session.start, deps.suite, attempt.members);
  const shares = new Map([...attempt.shares].map(([index, { share }]) => [index, share]));
  const sum = deps.suite.aggregate(key, attempt.members, message, shares);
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

const idBytes = (id: string): Uint8Array => {
  const bytes = fromHex(id);
  if (bytes === undefined) throw new BzzzError('INTERNAL', `not an attempt id: ${id}`);
  return bytes;
};

const refusal = (reason: string): BzzzError => new BzzzError('BAD_MESSAGE', reason);
