/**
 * A signer's second round (RFC 9591 §5.2 and §5.3): makes shares, collects them, and aggregates the
 * signature. No nonce pair serves two shares.
 *
 * A share goes to the driver first. The other signers get it only when the driver is silent for
 * `exchangeMs`; then any of them can finish. If all got it at once, the t² messages would each cost
 * a signature and its check, and only those to one recipient would be used. A driver that is not a
 * holder of the key cannot seal the result, so its signers exchange all shares at once.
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

/** Shares kept per party for packages that have not arrived yet. */
const EARLY_SHARES = 4;
const ATTEMPTS_PER_DRIVER = 2;

/**
 * Signs for a driver. The nonces leave the vault before the package is checked, so they serve at
 * most one share whatever the package contains (N1, N2).
 *
 * A pair that was exchanged ahead may be gone without a fault of the driver: after a restart, an
 * overflow of the stock, or when the holder gave one number twice. The driver is informed and
 * continues without this signer.
 * @throws BAD_MESSAGE: no unused commitment for it, or not this party's own commitment.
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
 * Signers of a package certainly know of the session; other holders may not. So the signers take
 * over first. Otherwise the two that know might be the ones with the longest wait.
 */
function turnAmong(ranked: readonly PeerId[], { slot, members }: Attempt, self: PeerId): number {
  const know = ranked.filter((peer) => members.some(({ author }) => author === peer));
  return know.filter((peer) => peer !== slot.driver).indexOf(self) + 1;
}

/** Removes and returns this party's nonces for a package, from the vault or the stock. */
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

/** No nonce pair is left for a package: it was used before, or lost. */
function onNothing(context: Context, { message, author }: Received<PackageMessage>): void {
  if (message.kind === 'package')
    throw refusal(
      `${author} asked for a signature with a one-time value that is used up (commitment)`,
    );
  const { boot, counter } = message;
  send(context, [author], { kind: 'spent', boot, counter });
}

/** Signs for this party's own package. */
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
  // A driver that can seal the result needs no other signer as long as it makes progress.
  if (driver !== deps.self) pledge(context, driver);
  const alone = state.session.holders.has(driver);
  if (!alone) releaseShare(context, attempt, [...signersOf(attempt), driver], bytes);
  else if (driver !== deps.self) releaseShare(context, attempt, [driver], bytes);
  if (alone) setTimer(context, shareTimer(attempt.id), deps.timing.exchangeMs);
  event(context, 'share', { attempt: attempt.id });
  addShare(context, attempt.id, own.index, { share: bytes });
}

/** Sends a share. From now on this party waits for the driver's signature. */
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
 * Timer of a signer that has seen no result since it signed: sends its share to the other signers
 * too. A driver's own share has not left it yet, and stays there while it stands back for another
 * session.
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

/** Takes a share; keeps it aside until its package arrives. @throws BAD_MESSAGE. */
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

/** Begins to collect shares for an attempt; older attempts of its driver are dropped. */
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

/** Adds a signer's first share; later ones change nothing. */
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
 * Whether a driver must wait: it has since sent its share to another session of the request, and
 * that session may still produce a signature (S6).
 */
const isHeld = (context: Context, attempt: Attempt): boolean =>
  (context.state.bound && attempt.slot.driver === context.deps.self) ||
  isPledgedElsewhere(context, attempt);

/** Finishes an attempt that waited for the driver to be free. @returns whether there was one. */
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
 * The parties that aggregate, in order: the driver if it is a holder, then the signers. A proposer
 * without a share cannot seal a result, so it leaves this to the signers.
 */
function finishers({ state }: Context, attempt: Attempt): readonly PeerId[] {
  const signers = signersOf(attempt);
  const { driver } = attempt.slot;
  if (!state.session.holders.has(driver)) return signers;
  return [driver, ...signers.filter((peer) => peer !== driver)];
}

/** Prefixes of the timers of {@link onShareTimer} and {@link onAggregateTimer}; an id follows. */
export const SHARE = 'share/';
export const AGGREGATE = 'aggregate/';

/** Name of the timer after which this party's share of an attempt goes to all signers. */
export const shareTimer = (id: string): string => SHARE + id;
const aggregateTimer = (id: string): string => AGGREGATE + id;

/** Timer of a later finisher: aggregates, because no earlier one has. */
export function onAggregateTimer(context: Context, id: string): void {
  const attempt = context.state.attempts.get(id);
  if (attempt === undefined || attempt.failed || isPledgedElsewhere(context, attempt)) return;
  aggregate(context, attempt);
}

/**
 * Aggregates a complete attempt. Another implementation verifies the signature before it leaves
 * (`Suite.verify`). If it is invalid, checking the single shares finds the culprits.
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
