/**
 * Handles another participant's refusal in a key generation, refresh or reshare. At the end of such
 * a session, each participant attests by signing a statement of the outcome, and all statements
 * together form the key's certificate. A refusal is a signed promise never to attest.
 *
 * A peer's refusal ends the session on this host too, which allows another refresh or reshare of
 * the key to start. If we have attested, we still keep our new share. A dishonest refuser may have
 * sent its statement to someone else, and then a certificate exists that depends on our share
 * (invariant K4 in src/INVARIANTS.md).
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
  // A refusal can include the complaint (proof of cheating) that caused it, which we may have
  // missed.
  if (complaint !== null) onComplaint(context, complaint);
  if (state.phase === 'refusing' || state.phase === 'over') return;
  state.responded.add(author);
  const mayHaveAbandoned =
    state.phase === 'attested' && state.pending && state.signed.proposal.kind === 'keygen';
  if (state.attested && state.statements.has(author) && !mayHaveAbandoned) {
    // We have the refuser's statement, so a certificate may already exist.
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
  const message = `host ${author} aborted the session: ${reason}`;
  const details = { party: author, reason };
  if (reason === 'deadline') {
    return failureOf(context, 'expired', { code: 'SESSION_EXPIRED', message, details });
  }
  if (reason === 'cancelled') {
    return failureOf(context, 'cancelled', { code: 'CANCELLED', message, details });
  }
  return failureOf(context, 'failed', { code: 'SESSION_FAILED', message, details });
}
