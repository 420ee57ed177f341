/**
 * Aborting a DKG session. At the end of a DKG, each participant attests by signing a statement of
 * the outcome, and all statements together form the key's certificate.
 *
 * A participant that has not attested may refuse, which means signing a promise never to attest. It
 * stores the refusal, then sends it, and only then wipes its share. A participant that has attested
 * must keep its share, because the others may already hold a certificate that depends on it
 * (invariant K4 in src/INVARIANTS.md).
 * @module
 */
import { BzzzError, type ErrorShape } from '../../../../base/errors.ts';
import type { Failure } from '../../../types.ts';
import { pack, type RefusalReason } from './messages.ts';
import {
  closeSession,
  emit,
  header,
  peersOf,
  reportEnd,
  type StepContext,
  sendAll,
  sign,
} from './step-context.ts';

/**
 * Ends the session for this participant without a key.
 * @param complaint the proof of cheating that caused the abort, for participants that missed it.
 */
export function abort(
  context: StepContext,
  reason: RefusalReason,
  failure: Failure,
  complaint: Uint8Array | null = null,
): void {
  const { state } = context;
  switch (state.phase) {
    case 'watching':
      closeSession(context);
      reportEnd(context, failure, false);
      return;
    case 'attested':
    case 'certifying':
      reportEnd(context, failure, true);
      return;
    case 'refusing':
      return;
    case 'over':
      reportEnd(context, failure, state.pending);
      return;
    default:
      refuse(context, failure, sign(context, 'refusal', { ...header(context), reason, complaint }));
  }
}

/**
 * Emits the effect that stores a refusal. Nothing is sent, and no share is wiped, until the input
 * `stored` confirms the write.
 * @param abandons whether this participant has attested (abandon.ts). No quota then limits the write.
 */
export function refuse(
  context: StepContext,
  failure: Failure,
  refusal: Uint8Array,
  abandons = false,
): void {
  const { state, effects } = context;
  state.phase = 'refusing';
  state.failure = failure;
  state.refusal = refusal;
  if (state.secret !== undefined) state.dealing.wipe(state.secret);
  state.secret = undefined;
  for (const name of ['phase', 'inquire']) effects.push({ type: 'clearTimer', name });
  effects.push({ type: 'store', name: 'refusal', refusal, abandons });
}

/**
 * Broadcasts the stored refusal, which is ours or another participant's, and ends the session. We
 * wipe the share only if we have not attested, because then no certificate can exist.
 */
export function onRefusalStored(context: StepContext): void {
  const { state } = context;
  if (state.phase !== 'refusing') return;
  if (state.refusal === undefined || state.failure === undefined) {
    throw new BzzzError('INTERNAL', 'session is in the refusing phase but has no refusal');
  }
  sendAll(context, pack('refusal', state.refusal));
  if (!state.attested) context.effects.push({ type: 'wipe' });
  closeSession(context);
  reportEnd(context, { ...state.failure, culprits: peersOf(context, state.culprits) }, false);
}

/**
 * Handles a failure to store a refusal, by ending the session without sending anything. A refusal
 * that is not on disk must not be sent: after a restart we could find our stored share and attest,
 * breaking the promise. {@link refuseLate} retries when a peer asks.
 */
export function onRefusalFailed(context: StepContext, error: ErrorShape): void {
  const { state } = context;
  if (state.phase !== 'refusing' || state.failure === undefined) return;
  emit(context, 'disk', { what: 'refusal', code: error.code });
  const { failure } = state;
  state.refusal = undefined;
  if (!state.attested) {
    closeSession(context);
    reportEnd(context, failure, false);
    return;
  }
  state.phase = 'attested';
  context.effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
  reportEnd(context, failure, true);
}

/**
 * Retries a refusal that could not be stored, when a waiting participant asks how the session
 * ended. This is safe, because we have not attested and an ended session never attests.
 */
export function refuseLate(context: StepContext): void {
  const { attested, ended, index, phase, refusal } = context.state;
  if (phase !== 'over' || attested || index === 0 || refusal !== undefined) return;
  if (ended === undefined || ended.state === 'completed') return;
  refuse(
    context,
    ended,
    sign(context, 'refusal', { ...header(context), reason: 'disk', complaint: null }),
  );
}
