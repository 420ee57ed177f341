/**
 * The commit phase of the DKG, which follows round 2. Each participant stores its share and then
 * attests the outcome by sending a signed statement. Identical statements from all n participants
 * form the key certificate.
 *
 * A participant never attests before its share is on disk (K1), and never refuses once its
 * statement may have been sent (K4).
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

/** Delay before first asking the others for the outcome. It doubles with each inquiry. */
export const INQUIRE_MIN_MS = 2_000;
export const INQUIRE_MAX_MS = 30_000;

/**
 * Computes the share from the verified subshares and asks the shell to store it. The statement is
 * sent after the shell reports `stored`. From eprint 2020/852, figure 1, round 2:
 * - Step 3: "Each P_i calculates their long-lived private signing share by computing s_i = sum of
 *   f_l(i), stores s_i securely, and deletes each f_l(i)."
 * - Step 4: "Each P_i calculates their public verification share Y_i = g^(s_i), and the group's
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

/** Asks the shell to store the share, unless the session ended during the clearance check. */
export function storeShare(draft: Draft): void {
  const { share, attestation, phase } = draft.state;
  if (phase !== 'storing' || attestation === undefined) return;
  draft.effects.push(
    share === undefined
      ? { type: 'store', name: 'consent', attestation }
      : { type: 'store', name: 'share', share, attestation },
  );
}

/** Attests once the share, or a witness's consent, has been stored, read back and checked (K1). */
export function onShareStored(draft: Draft): void {
  const { state } = draft;
  state.share?.signingShare.fill(0);
  state.share = undefined;
  if (state.phase === 'storing') attest(draft);
}

/** Signs and sends our statement. After this, we can no longer refuse. */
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

/** Refuses instead of attesting, because the share or consent was not stored. */
export function onShareFailed(draft: Draft, error: ErrorShape, reason: RefusalReason): void {
  const { state } = draft;
  state.share?.signingShare.fill(0);
  state.share = undefined;
  if (state.phase !== 'storing') return;
  giveUp(draft, reason, failureOf(draft, 'failed', error));
}

/** Handles another participant's statement, which may arrive before we know the outcome. */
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

/** Files a complaint if a statement differs from the agreed outcome. */
function checkStatement(draft: Draft, message: OpenedMessage<'statement'>): void {
  const { attestation, statements } = draft.state;
  if (attestation === undefined) return;
  if (equalBytes(message.bytes, statementBytes(draft, attestation))) return;
  const author = indexOf(draft, message.author);
  statements.delete(author);
  complain(draft, author, 'statement', [message.envelope]);
}

/** Returns the participants whose statement has not arrived. */
export const missingStatements = (draft: Draft): readonly number[] =>
  othersOf(draft).filter((index) => !draft.state.statements.has(index));

/** Assembles the certificate from n identical statements. At this point the key exists. */
export function certify(draft: Draft): void {
  const { state } = draft;
  const envelopes = seatsOf(draft).flatMap((_, i) => state.statements.get(i + 1)?.envelope ?? []);
  onCertificate(draft, encodeCertificate(state.sealed.envelope, envelopes));
}

/**
 * Accepts a certificate that we assembled or received. It proves that the key exists, so the
 * session completes even if it had failed.
 * @throws BAD_MESSAGE unless it is a valid certificate for this session.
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

/** Broadcasts the stored certificate and completes the session. */
export function onCertificateStored(draft: Draft): void {
  const { state } = draft;
  const { certificate, keyInfo } = state;
  if (state.phase !== 'certifying' || certificate === undefined || keyInfo === undefined) return;
  closeSession(draft);
  sendAll(draft, pack('certificate', certificate));
  reportEnd(draft, { state: 'completed', keyInfo, certificate }, false);
}

/** Handles a failure to store the certificate. The key exists, so the next inquiry retries. */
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
