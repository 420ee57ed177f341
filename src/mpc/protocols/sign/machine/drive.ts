/**
 * Driving an attempt: asks for commitments, chooses the signers, and tries again. Several parties
 * may drive at once; each uses only commitments that were made for it.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { compareText } from '../../../../base/bytes.ts';
import { BzzzError } from '../../../../base/errors.ts';
import { makeCommitment } from './commit.ts';
import {
  type Context,
  canSign,
  clearTimer,
  event,
  send,
  sendSealed,
  setTimer,
  signersOf,
  usableHolders,
} from './draft.ts';
import { accuse } from './evidence.ts';
import { type Draftable, type MessageOf, messagePayload, type Received } from './messages.ts';
import { attemptId, readCommitment, slotOf } from './package.ts';
import { GAVE_UP } from './pledge.ts';
import { adoptAttempt, aggregate, shareTimer } from './share.ts';
import type { SigningTiming } from './timing.ts';
import type { Attempt, Commitment, Drive, SignedCommitment, SigningState } from './types.ts';
import type { Slot } from './vault.ts';
import { compareSlots } from './vault.ts';

/**
 * After more cut waits than this, a signer that stands back counts as silent: a bond to another
 * session would have run out.
 */
const CREDIBLE_YIELDS = 3;

/**
 * Begins this party's next attempt, with commitments that were exchanged ahead if there are any;
 * otherwise it asks for some.
 */
export function startAttempt(context: Context): void {
  const { state, deps } = context;
  const { boot, countFrom = 0 } = state.session.start;
  state.counter++;
  const counter = countFrom + state.counter;
  const slot = { driver: deps.self, boot, counter };
  clearTimer(context, 'takeover');
  event(context, 'driving', { attempt: state.counter });
  if (startPooled(context, slot)) return;
  const request = send(context, usableHolders(context), { kind: 'commitRequest', boot, counter });
  const own = canSign(context) ? makeCommitment(context, slot) : undefined;
  const commitments = new Map(own === undefined ? [] : [[own.author, own]]);
  const waitMs = deps.timing.askMs;
  state.drive = { slot, request, commitments, waitMs, attempt: undefined };
  setTimer(context, 'drive', waitMs);
}

/**
 * Starts with the package as the first message. @returns false without enough pooled commitments.
 */
function startPooled(context: Context, slot: Slot): boolean {
  const { state, deps } = context;
  if (deps.nonces === undefined || !canSign(context)) return false;
  const members = deps.nonces.draw(freeHolders(context));
  if (members === undefined) return false;
  const pairs = members.map(({ author, holderBoot, seq, hiding, binding }) => ({
    holder: author,
    boot: holderBoot,
    seq,
    hiding,
    binding,
  }));
  const { boot, counter } = slot;
  state.drive = { slot, request: undefined, commitments: new Map(), waitMs: 0, attempt: undefined };
  launch(context, state.drive, members, { kind: 'pooled', boot, counter, pairs });
  return true;
}

/** A signer lost the nonce pair that this party's package names. That is not a fault (N1). */
export function onSpent(context: Context, received: Received<MessageOf<'spent'>>): void {
  const { state, deps } = context;
  const slot = slotOf({ ...received, author: deps.self });
  const attempt = state.attempts.get(state.drive?.attempt ?? '');
  const member = attempt?.members.find(({ author }) => author === received.author);
  if (
    attempt === undefined ||
    member?.seq === undefined ||
    compareSlots(attempt.slot, slot) !== 0
  ) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${received.author} cannot sign in an attempt that is over here`,
    );
  }
  deps.nonces?.lost(received.author);
  startAttempt(context);
}

/** Holders that are expected to answer at once. */
const freeHolders = (context: Context): readonly PeerId[] => {
  const { silent, aside } = context.state;
  return usableHolders(context).filter((peer) => !silent.has(peer) && !aside.has(peer));
};

/**
 * A signer of the running attempt works on another session of the request, so others take its
 * place. If that session has the lower id, this party will yield to it as well and does not try
 * again. If too few holders are left, all are asked again soon, because such bonds are short. The
 * same when the signer works for another driver of this session; its id is this session's then.
 * @throws BAD_MESSAGE when this party waits for nothing from it.
 */
export function onStoodBack(context: Context, received: Received<MessageOf<'superseded'>>): void {
  const { state } = context;
  const { author, message } = received;
  const { sid, start } = state.session;
  if (!owesShare(state, author)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${author} withdrew in favour of session ${message.by}, without being asked`,
    );
  }
  if (state.aside.has(author)) return;
  state.aside.add(author);
  const goesOn = compareText(sid, message.by) < 0;
  const enough = freeHolders(context).length >= start.key.threshold;
  if (goesOn && enough) startAttempt(context);
  else if (state.drive !== undefined) {
    lookSoon(context, state.drive);
    if (message.by === sid) freeSigners(context, state.drive, author);
  }
}

/**
 * Gives up an attempt that a signer refused, and frees the others. Two drivers with half of the
 * signers each would otherwise keep them from each other. They try again one after the other.
 */
function freeSigners(context: Context, drive: Drive, refuser: PeerId): void {
  const { state, deps } = context;
  const { rank, members } = state.session;
  const attempt = state.attempts.get(drive.attempt ?? '');
  const signers = attempt === undefined ? [] : signersOf(attempt);
  // Only as long as this party's share has not left it, nobody else can complete the attempt.
  const isOurs = signers.includes(deps.self) && state.pledgedTo !== deps.self;
  if (attempt === undefined || !isOurs) return;
  clearTimer(context, shareTimer(attempt.id));
  state.attempts.delete(attempt.id);
  const others = signers.filter((peer) => peer !== refuser);
  send(context, others, { kind: 'superseded', by: GAVE_UP });
  const waitMs = deps.timing.sharesMs * (0.1 + (0.8 * rank) / members.length);
  state.drive = { ...drive, waitMs };
  setTimer(context, 'drive', waitMs);
}

/** Shortens the running wait: holders that stand back are free again before it is over. */
function lookSoon(context: Context, drive: Drive): void {
  const waitMs = context.deps.timing.sharesMs / 2;
  context.state.drive = { ...drive, waitMs };
  setTimer(context, 'drive', waitMs);
}

/** Whether a signer of the running attempt of this party has not answered. */
function owesShare({ attempts, drive }: Context['state'], peer: PeerId): boolean {
  const attempt = attempts.get(drive?.attempt ?? '');
  const owes = attempt?.members.some(
    ({ author, index }) => author === peer && !attempt.shares.has(index),
  );
  return owes === true;
}

/** A signer of the running attempt cannot be reached any more: others take its place at once. */
export function onSignerGone(context: Context, peer: PeerId): void {
  const { state } = context;
  if (!owesShare(state, peer)) return;
  state.silent.add(peer);
  startAttempt(context);
}

/**
 * Takes a commitment for the running attempt. A holder that restarted has lost the nonces of its
 * first commitment, so one from a later run replaces it.
 * @throws BAD_MESSAGE when it is late or for another driver.
 */
export function onCommitment(context: Context, received: Received<MessageOf<'commitment'>>): void {
  const { state, deps } = context;
  const { drive, session } = state;
  const { slot, commitment, points } = readCommitment(session, deps, received);
  if (
    drive === undefined ||
    drive.attempt !== undefined ||
    slot.driver !== deps.self ||
    compareSlots(slot, drive.slot) !== 0
  ) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${received.author} sent a commitment for which no attempt waits here`,
    );
  }
  if (points !== undefined) {
    accuse(context, { fault: 'badCommitment', commitment: received.envelope });
    return;
  }
  const known = drive.commitments.get(commitment.author);
  if (known !== undefined && known.holderBoot >= commitment.holderBoot) return;
  const commitments = new Map(drive.commitments);
  commitments.delete(commitment.author);
  commitments.set(commitment.author, commitment);
  state.drive = { ...drive, commitments };
}

/**
 * Goes on without an input: sends the package when there are enough commitments, and begins another
 * attempt after a fault.
 */
export function pursue(context: Context): void {
  const { state } = context;
  if (state.phase !== 'running' || state.drive === undefined) return;
  const attempt = state.attempts.get(state.drive.attempt ?? '');
  if (attempt !== undefined && isLost(context, attempt)) startAttempt(context);
  if (state.drive.attempt !== undefined) return;
  const { threshold } = state.session.start.key;
  const ready = candidates(context, state.drive).filter(({ author }) => !state.silent.has(author));
  if (ready.length >= threshold) sendPackage(context, state.drive, ready);
}

const isLost = ({ state }: Context, attempt: Attempt): boolean =>
  attempt.failed || attempt.members.some(({ author }) => state.culprits.has(author));

/** The usable commitments, those of silent parties last. */
function candidates(context: Context, drive: Drive): readonly SignedCommitment[] {
  const usable = new Set(usableHolders(context));
  const all = [...drive.commitments.values()].filter(({ author }) => usable.has(author));
  const { silent } = context.state;
  return [
    ...all.filter(({ author }) => !silent.has(author)),
    ...all.filter(({ author }) => silent.has(author)),
  ];
}

/** Sends a package of the first threshold-many commitments to their authors. */
function sendPackage(context: Context, drive: Drive, from: readonly SignedCommitment[]): void {
  const { threshold } = context.state.session.start.key;
  const members = from.slice(0, threshold).sort((a, b) => a.index - b.index);
  const { boot, counter } = drive.slot;
  const commitments = members.map(({ envelope }) => envelope);
  launch(context, drive, members, { kind: 'package', boot, counter, commitments });
}

/** Sends a package to its signers, and waits for their shares. */
function launch(
  context: Context,
  drive: Drive,
  members: readonly Commitment[],
  body: Extract<Draftable, { readonly kind: 'package' | 'pooled' }>,
): void {
  const { state, deps } = context;
  const { session } = state;
  const signers = signersOf({ members });
  const envelope = send(context, signers, body);
  const id = attemptId(session.sid, deps.self, messagePayload(session.sid, body));
  const { slot } = drive;
  adoptAttempt(context, { id, slot, envelope, members, shares: new Map(), failed: false });
  const { sharesMs, retryMaxMs } = deps.timing;
  const waitMs = Math.min(retryMaxMs, sharesMs * 1.5 ** state.waits);
  state.drive = { ...drive, waitMs, attempt: id };
  setTimer(context, 'drive', waitMs);
  // Our own share comes last, so that the others compute theirs at the same time.
  if (signers.includes(deps.self)) context.effects.push({ type: 'signOwn', attempt: id });
}

/**
 * The driver's timer ran out: it asks again, uses the commitments it has, or begins another
 * attempt.
 */
export function onDriveTimer(context: Context): void {
  const { state, deps } = context;
  const { drive } = state;
  if (drive === undefined) return;
  if (state.pledgedTo !== undefined && state.pledgedTo !== deps.self) {
    setTimer(context, 'drive', deps.timing.sharesMs / 2);
    return;
  }
  if (drive.attempt === undefined) {
    const enough = candidates(context, drive);
    if (enough.length >= state.session.start.key.threshold) sendPackage(context, drive, enough);
    else askAgain(context, drive);
    return;
  }
  const attempt = state.attempts.get(drive.attempt);
  const missing = signersOf({
    members: attempt?.members.filter(({ index }) => !attempt.shares.has(index)) ?? [],
  });
  noteSilence(context, drive, missing);
  // All shares are here and no signer aggregated: find out whether one of them is bad.
  if (attempt !== undefined && missing.length === 0) aggregate(context, attempt);
  if (state.phase === 'running') startAttempt(context);
}

/**
 * A party that owes a share after a whole wait is silent, and is chosen last. After a shortened
 * wait nobody is silent. Standing back is an excuse only for as long as a bond lasts; after that it
 * counts as silence.
 */
function noteSilence(context: Context, { waitMs }: Drive, missing: readonly PeerId[]): void {
  const { state, deps } = context;
  const cut = waitMs < deps.timing.sharesMs;
  if (cut) state.yields++;
  const credible = state.yields <= CREDIBLE_YIELDS;
  const silent = missing.filter((peer) => {
    const excused = credible && (cut || state.aside.has(peer));
    return peer !== deps.self && !excused;
  });
  for (const peer of silent) {
    state.silent.add(peer);
    deps.nonces?.slow(peer);
  }
  if (silent.length > 0) state.waits++;
  state.aside.clear();
}

/** Holders that did not answer this party for a whole wait. */
export function unanswering(
  { session, drive, silent }: SigningState,
  { askMs }: SigningTiming,
): ReadonlySet<PeerId> {
  const asks = drive !== undefined && drive.attempt === undefined && drive.waitMs > askMs;
  const missing = [...session.holders.keys()].filter((peer) => !drive?.commitments.has(peer));
  return new Set([...silent, ...(asks ? missing : [])]);
}

function askAgain(context: Context, drive: Drive): void {
  const missing = usableHolders(context).filter((peer) => !drive.commitments.has(peer));
  if (drive.request !== undefined) sendSealed(context, missing, drive.request);
  const waitMs = Math.min(context.deps.timing.retryMaxMs, drive.waitMs * 2);
  context.state.drive = { ...drive, waitMs };
  setTimer(context, 'drive', waitMs);
}
