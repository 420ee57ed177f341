/**
 * Handles another DKG participant's refusal, which is its signed promise never to attest the key.
 * The refusal ends the session here too and unlocks the key for the next change. A share that we
 * have attested is kept anyway: a dishonest refuser may have sent a statement to someone else, in
 * which case a certificate exists that depends on our share (K4).
 * @module
 */
import type { Failure } from '../../../types.ts';
import { onComplaint } from './complaint.ts';
import type { OpenedMessage } from './messages.ts';
import { abort, refuse } from './refusal.ts';
import { emit, failureOf, indexOf, type StepContext } from './step-context.ts';

/** Aborts the session, because no certificate can form without the refuser's statement. */
export function onRefusal(context: StepContext, message: OpenedMessage<'refusal'>): void {
  const { state } = context;
  const { reason, complaint } = message.payload;
  const author = indexOf(context, message.author);
  if (author === 0 || author === state.index) return;
  // We may not have received the complaint that caused the refusal.
  if (complaint !== null) onComplaint(context, complaint);
  if (state.phase === 'refusing' || state.phase === 'over') return;
  if (state.attested && state.statements.has(author)) {
    // We have the refuser's statement, so the refusal is a lie and a certificate may already exist.
    emit(context, 'contradiction', { party: message.author });
    return;
  }
  emit(context, 'refused', { party: message.author, reason });
  const failure = failureOfRefusal(context, message);
  if (state.attested) refuse(context, failure, message.envelope);
  else abort(context, 'peer-refused', failure, complaint);
}

/** Converts a refusal to the session's failure outcome. */
export function failureOfRefusal(
  context: StepContext,
  { author, payload }: OpenedMessage<'refusal'>,
): Failure {
  const { reason } = payload;
  const message = `party ${author} refused: ${reason}`;
  const details = { party: author, reason };
  if (reason === 'deadline') {
    return failureOf(context, 'expired', { code: 'SESSION_EXPIRED', message, details });
  }
  if (reason === 'cancelled') {
    return failureOf(context, 'cancelled', { code: 'CANCELLED', message, details });
  }
  return failureOf(context, 'failed', { code: 'SESSION_FAILED', message, details });
}
