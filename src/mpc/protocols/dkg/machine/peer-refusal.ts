/**
 * Handles the refusal of another party. It ends the session here too and frees the key for the next
 * change, but this party does not wipe a share that it attested: the other one may have attested to
 * somebody else, and then a certificate exists that names this share (K4).
 * @module
 */
import type { Failure } from '../../../types.ts';
import { onComplaint } from './complaint.ts';
import { type Draft, event, failureOf, indexOf } from './draft.ts';
import type { OpenedMessage } from './messages.ts';
import { giveUp, refuse } from './refusal.ts';

/** Another party declares that it will never attest, so this session makes no key. */
export function onRefusal(draft: Draft, message: OpenedMessage<'refusal'>): void {
  const { state } = draft;
  const { reason, complaint } = message.payload;
  const author = indexOf(draft, message.author);
  if (author === 0 || author === state.index) return;
  // The complaint that made it refuse may not have arrived here yet.
  if (complaint !== null) onComplaint(draft, complaint);
  if (state.phase === 'refusing' || state.phase === 'over') return;
  if (state.attested && state.statements.has(author)) {
    // Its statement is here, so its refusal is false, and others may hold the certificate already.
    event(draft, 'contradiction', { party: message.author });
    return;
  }
  event(draft, 'refused', { party: message.author, reason });
  const failure = failureOfRefusal(draft, message);
  if (state.attested) refuse(draft, failure, message.envelope);
  else giveUp(draft, 'peer-refused', failure, complaint);
}

/** Describes the end of a session that ended because of this refusal. */
export function failureOfRefusal(
  draft: Draft,
  { author, payload }: OpenedMessage<'refusal'>,
): Failure {
  const { reason } = payload;
  const message = `party ${author} refused: ${reason}`;
  const details = { party: author, reason };
  if (reason === 'deadline') {
    return failureOf(draft, 'expired', { code: 'SESSION_EXPIRED', message, details });
  }
  if (reason === 'cancelled') {
    return failureOf(draft, 'cancelled', { code: 'CANCELLED', message, details });
  }
  return failureOf(draft, 'failed', { code: 'SESSION_FAILED', message, details });
}
