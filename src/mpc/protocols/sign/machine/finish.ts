/**
 * How a session ends. After a failure, only a verifying signature changes the end, and only to
 * `completed` (S1).
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { compareText, equalBytes } from '../../../../base/bytes.ts';
import { durationText } from '../../../../base/duration-text.ts';
import { BzzzError, ERRORS, type ErrorCode, type ErrorShape } from '../../../../base/errors.ts';
import { refusalHint } from '../../../request-errors.ts';
import type { Failure } from '../../../types.ts';
import { requireVerifiable } from './challenge.ts';
import { type Context, clearTimer, event, sendSealed, signersOf, usableHolders } from './draft.ts';
import { packResult } from './messages.ts';
import {
  compareResults,
  openResult,
  sealResult,
  toSignatureResult,
  type VerifiedResult,
  verifyResultOfAny,
} from './result.ts';
import type { Attempt, SigningState } from './types.ts';

/**
 * Takes a sealed result from any party.
 * @throws BAD_MESSAGE unless it is a valid result of this request; for a request that asked for a
 * fresh signature, of this very session.
 */
export function acceptResult(context: Context, envelope: Uint8Array): void {
  const { state, deps } = context;
  if (state.result !== undefined && equalBytes(state.result.envelope, envelope)) return;
  const { start, sid } = state.session;
  const { proposal } = start.sealed;
  const opened = openResult(envelope, deps.clusterId, deps.open);
  if (opened.record.requestId !== proposal.requestId) {
    throw new BzzzError('BAD_MESSAGE', 'the signature that came is of another request');
  }
  if (proposal.fresh && opened.record.sid !== sid) {
    throw new BzzzError('BAD_MESSAGE', 'an older signature came, and a fresh one was asked for');
  }
  const { key, message, messageHash } = start;
  requireVerifiable(start, deps.suite, opened.record.signature);
  // The key may have new holders since this session began, and they answered the request. A fresh
  // signature is of this session, hence of its own holders.
  const others = proposal.fresh ? [] : (deps.epochs?.() ?? []);
  const epochs = [key, ...others.filter(({ epoch }) => epoch !== key.epoch)];
  const request = { message, messageHash, suite: deps.suite };
  const result = verifyResultOfAny(opened, epochs, request);
  if (state.result !== undefined && compareResults(result, state.result) >= 0) return;
  const first = state.phase !== 'completed';
  state.result = result;
  context.effects.push({ type: 'record', result });
  if (first) complete(context, result);
}

function complete(context: Context, result: VerifiedResult): void {
  const { state } = context;
  const others = uninformed(context, result);
  closeDown(context);
  state.phase = 'completed';
  event(context, 'result', { author: result.author, sid: result.record.sid });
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
 * The members that this party has to inform. The author of a signature sends it to everybody. A
 * result that existed before went to this driver alone, and so may one whose author died while
 * sending; the holders that this driver asked would otherwise wait for their turn to drive.
 */
function uninformed(
  { state, deps }: Context,
  { author, record }: VerifiedResult,
): readonly PeerId[] {
  const { sid, rank, members } = state.session;
  const existed = record.sid !== sid || rank > 0;
  return state.drive !== undefined && existed && author !== deps.self ? members : [];
}

/** Seals the signature of an attempt as a holder, completes with it, and sends it to everyone. */
export function releaseSignature(context: Context, attempt: Attempt, signature: Uint8Array): void {
  const { session } = context.state;
  const { key, sealed } = session.start;
  const { requestId, messageHash, clusterId } = sealed.proposal;
  const { keyId, suite, purpose, groupKey } = key;
  const signers = signersOf(attempt);
  const { sid } = session;
  const record = sealResult(
    {
      v: 1,
      requestId,
      clusterId,
      keyId,
      sid,
      suite,
      purpose,
      messageHash,
      groupKey,
      signature,
      signers,
    },
    context.deps.signer,
  );
  acceptResult(context, record);
  sendResult(context, session.members);
}

/** Sends the result to parties that may lack it. */
export function sendResult(context: Context, to: readonly PeerId[]): void {
  const { result } = context.state;
  if (result !== undefined) sendSealed(context, to, packResult(result.envelope));
}

/** Ends the session without a result. */
export function fail(
  context: Context,
  state: Failure['state'],
  error: ErrorShape,
  silent: readonly PeerId[] = [],
): void {
  closeDown(context);
  context.state.phase = state;
  const culprits = culpritList(context);
  context.effects.push({ type: 'done', outcome: { state, error, culprits, silent } });
}

/** Ends the session when fewer than threshold-many holders can still sign. */
export function failIfTooFew(context: Context): void {
  const { state } = context;
  const { key } = state.session.start;
  const left = usableHolders(context).length;
  if (state.phase !== 'running' || left >= key.threshold) return;
  const refused = [...state.refused].map(([peerId, refusal]) => ({ peerId, ...refusal }));
  const code: ErrorCode = refused.length > 0 ? 'REFUSED_BY_POLICY' : 'SESSION_FAILED';
  const said = refused.flatMap(({ peerId, reason }) =>
    reason === undefined ? [] : [`${peerId}: ${reason}`],
  );
  const [rule, ...rules] = new Set(refused.flatMap((one) => one.rule ?? []));
  const isMixed = rules.length > 0;
  const mixed = 'settle the reasons above with the operators of those hosts, then ask again';
  const error = new BzzzError(code, `${left} of ${key.parties.length} holders can sign`, {
    why: [
      `${refused.length} refused, ${state.culprits.size} proven faulty; ${key.threshold} needed`,
      ...said,
    ].join('; '),
    ...(isMixed ? { hint: mixed } : refusalHint(rule, key.name)),
    details: {
      refused,
      culprits: culpritList(context),
      ...(rule === undefined || isMixed ? {} : { rule }),
    },
  });
  fail(context, 'failed', error.toShape());
}

/** Ends the session at its deadline, naming the silent parties. */
export function expire(context: Context): void {
  const silent = silentParties(context.state, context.deps.self);
  const { sealed, key } = context.state.session.start;
  const { proposal } = sealed;
  const by = context.state.supersededBy;
  const isAsked = key.policy === 'approve' && by === undefined;
  const hint =
    'ask again with a longer --timeout, in which operators there have to approve; ' +
    ERRORS.SESSION_EXPIRED.hint;
  const error = new BzzzError(
    'SESSION_EXPIRED',
    `no signature within ${durationText(proposal.ttlMs)}`,
    {
      why: by === undefined ? `silent: ${silent.join(', ') || 'nobody'}` : `stood back for ${by}`,
      ...(isAsked ? { hint } : {}),
      details: { silent },
    },
  );
  fail(context, 'expired', error.toShape(), silent);
}

/** Parties that owe this one an answer. Faulty and refusing parties have lists of their own. */
export function silentParties(state: SigningState, self: PeerId): readonly PeerId[] {
  const { drive, session } = state;
  const silent = new Set(state.silent);
  if (drive === undefined) {
    if (!state.progress.has(session.proposer)) silent.add(session.proposer);
  } else {
    const attempt = state.attempts.get(drive.attempt ?? '');
    for (const [peer, index] of session.holders) {
      const member = attempt?.members.some((one) => one.author === peer) ?? false;
      const owes = attempt === undefined ? !drive.commitments.has(peer) : member;
      if (owes && !(attempt?.shares.has(index) ?? false)) silent.add(peer);
    }
  }
  return [...silent]
    .filter((peer) => peer !== self && !state.culprits.has(peer) && !state.refused.has(peer))
    .sort(compareText);
}

const culpritList = ({ state }: Context): readonly PeerId[] =>
  [...state.culprits.keys()].sort(compareText);

/** Releases what the session holds: nonces, timers, attempts. */
function closeDown(context: Context): void {
  const { state } = context;
  state.vault.wipe();
  for (const name of [...state.timers]) clearTimer(context, name);
  state.drive = undefined;
  state.supersededBy = undefined;
  state.bound = false;
  state.pledgedTo = undefined;
  state.attempts.clear();
  state.early.clear();
  state.progress.clear();
  state.silent.clear();
  state.aside.clear();
}
