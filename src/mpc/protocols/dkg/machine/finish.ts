/**
 * The last phases of a key generation: store the share, state the outcome, and make the certificate
 * from n equal statements. Called by machine.ts after round 2.
 *
 * A party never sends its statement before its share is on disk (K1), and never refuses after it
 * may have sent one (K4).
 * @module
 */
import { equalBytes } from '../../../../base/bytes.ts';
import { BzzzError, type ErrorShape, toBzzzError } from '../../../../base/errors.ts';
import { encodeCertificate } from '../../../certificate/certificate.ts';
import {
  allRound1,
  attestationOf,
  checkPending,
  statementBytes,
  statementOf,
} from './attestation.ts';
import { complain } from './complaint.ts';
import {
  closeSession,
  type Draft,
  dropSubshares,
  enterPhase,
  event,
  failureOf,
  indexOf,
  open,
  othersOf,
  phaseMs,
  receives,
  reportEnd,
  seal,
  seatsOf,
  sendAll,
  sendParties,
} from './draft.ts';
import { type OpenedMessage, pack, type RefusalReason } from './messages.ts';
import { giveUp } from './refusal.ts';

/** Wait before the first inquiry, in ms. Each further wait doubles, up to the maximum. */
export const INQUIRE_MIN_MS = 2_000;
/** Longest wait between two inquiries, in ms. */
export const INQUIRE_MAX_MS = 30_000;

/**
 * All subshares are valid: computes the share and has it stored. The statement follows once the
 * shell answers `stored`. eprint 2020/852, figure 1, round 2:
 *
 * - step 3: "Each P_i calculates their long-lived private signing share by computing
 *   s_i = sum of f_l(i), stores s_i securely, and deletes each f_l(i)."
 * - step 4: "Each P_i calculates their public verification share Y_i = g^(s_i), and the group's
 *   public key Y."
 */
export function finish(draft: Draft): void {
  const { deps, state } = draft;
  const round1 = allRound1(draft);
  if (round1 === undefined) return;
  const { secret, dealing, index } = state;
  const subshares = new Map([...state.round2].map(([i, { payload }]) => [i, payload.subshare]));
  state.secret = undefined;
  try {
    const outcome = dealing.outcome(state.round1);
    if (receives(draft)) state.share = dealing.finish(index, secret, state.round1, subshares);
    state.attestation = attestationOf(draft, outcome, round1);
    if (state.share !== undefined) checkPending(deps.suite, state.share, state.attestation);
  } catch (thrown) {
    const error = toBzzzError(thrown);
    giveUp(draft, 'internal', failureOf(draft, 'failed', error.toShape()));
    return;
  } finally {
    if (secret !== undefined) dealing.wipe(secret);
    dropSubshares(draft);
  }
  for (const message of state.statements.values()) checkStatement(draft, message);
  if (state.phase !== 'round2') return;
  state.phase = 'storing';
  event(draft, 'phase', { phase: 'storing' });
  if (deps.needsClearance === true) draft.effects.push({ type: 'clearance' });
  else storeShare(draft);
}

/** Has the share stored, unless the session ended while the shell made its last check. */
export function storeShare(draft: Draft): void {
  const { share, attestation, phase } = draft.state;
  if (phase !== 'storing' || attestation === undefined) return;
  draft.effects.push(
    share === undefined
      ? { type: 'store', name: 'consent', attestation }
      : { type: 'store', name: 'share', share, attestation },
  );
}

/** The share, or the consent of a seat without one, was stored, read back and checked (K1). */
export function onShareStored(draft: Draft): void {
  const { state } = draft;
  state.share?.signingShare.fill(0);
  state.share = undefined;
  if (state.phase === 'storing') attest(draft);
}

/** Signs and sends the statement. From now on this party never refuses. */
export function attest(draft: Draft): void {
  const { state } = draft;
  if (state.attestation === undefined) {
    throw new BzzzError('INTERNAL', 'attesting without a share');
  }
  const statement = statementOf(state.sealed.sid, state.attestation);
  const envelope = seal(draft, 'statement', statement);
  state.attested = true;
  state.statements.set(state.index, open(draft, 'statement', envelope));
  enterPhase(draft, 'attested', phaseMs(draft));
  sendParties(draft, pack('statement', envelope));
  draft.effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
}

/** The share or consent was not stored, so this party refuses instead of attesting. */
export function onShareFailed(draft: Draft, error: ErrorShape, reason: RefusalReason): void {
  const { state } = draft;
  state.share?.signingShare.fill(0);
  state.share = undefined;
  if (state.phase !== 'storing') return;
  giveUp(draft, reason, failureOf(draft, 'failed', error));
}

/** Another party's statement, which can arrive before this party has its own outcome. */
export function onStatement(draft: Draft, message: OpenedMessage<'statement'>): void {
  const { state } = draft;
  const author = indexOf(draft, message.author);
  if (author === 0 || author === state.index) return;
  const known = state.statements.get(author);
  if (known !== undefined) {
    if (equalBytes(known.bytes, message.bytes)) return;
    complain(draft, author, 'two-statement', [known.envelope, message.envelope]);
    return;
  }
  if (['refusing', 'watching', 'over'].includes(state.phase)) return;
  state.statements.set(author, message);
  checkStatement(draft, message);
}

/** Names the author of a statement that differs from the agreed outcome as a culprit. */
function checkStatement(draft: Draft, message: OpenedMessage<'statement'>): void {
  const { attestation, statements } = draft.state;
  if (attestation === undefined) return;
  if (equalBytes(message.bytes, statementBytes(draft, attestation))) return;
  const author = indexOf(draft, message.author);
  statements.delete(author);
  complain(draft, author, 'statement', [message.envelope]);
}

/** Seats whose statement has not arrived. */
export const missingStatements = (draft: Draft): readonly number[] =>
  othersOf(draft).filter((index) => !draft.state.statements.has(index));

/** Makes the certificate of n equal statements. From now on the key exists. */
export function certify(draft: Draft): void {
  const { state } = draft;
  const envelopes = seatsOf(draft).flatMap((_, i) => state.statements.get(i + 1)?.envelope ?? []);
  onCertificate(draft, encodeCertificate(state.sealed.envelope, envelopes));
}

/**
 * Accepts a certificate, made here or received. It proves that the key exists, so the session
 * completes even if it had failed before.
 * @throws BAD_MESSAGE unless it is the valid certificate of this session.
 */
export function onCertificate(draft: Draft, certificate: Uint8Array): void {
  const { state, effects } = draft;
  if (state.phase === 'certifying' || state.ended?.state === 'completed') return;
  const { keyInfo, sid } = state.dealing.verify(certificate);
  if (sid !== state.sealed.sid) {
    throw new BzzzError('BAD_MESSAGE', 'the certificate of the key is of another session');
  }
  state.phase = 'certifying';
  state.certificate = certificate;
  state.keyInfo = keyInfo;
  event(draft, 'phase', { phase: 'certifying', keyId: keyInfo.keyId });
  effects.push({ type: 'store', name: 'certificate', certificate, keyInfo });
}

/** The certificate is on disk: sends it to all others and ends the session. */
export function onCertificateStored(draft: Draft): void {
  const { state } = draft;
  const { certificate, keyInfo } = state;
  if (state.phase !== 'certifying' || certificate === undefined || keyInfo === undefined) return;
  closeSession(draft);
  sendAll(draft, pack('certificate', certificate));
  reportEnd(draft, { state: 'completed', keyInfo, certificate }, false);
}

/** The certificate could not be stored. The key exists, so the next inquiry tries again. */
export function onCertificateFailed(draft: Draft, error: ErrorShape): void {
  const { state } = draft;
  if (state.phase !== 'certifying') return;
  event(draft, 'disk', { what: 'certificate', code: error.code });
  state.certificate = undefined;
  state.keyInfo = undefined;
  state.phase = state.attested ? 'attested' : state.index === 0 ? 'watching' : 'over';
  if (state.phase !== 'over') {
    draft.effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
  }
}
