/**
 * The commit phase of the DKG, which follows round 2. Each participant stores its share and then
 * attests, which means that it sends a signed statement of the outcome. Identical statements from
 * all n participants form the key certificate. Instead of attesting, a participant can refuse,
 * which is a signed promise never to attest. Disk writes are effects, performed by the code that
 * runs this pure state machine (the shell).
 *
 * A participant never attests before its share is on disk (invariant K1 in src/INVARIANTS.md), and
 * never wipes that share once its statement may have been sent (invariant K4).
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
import { type OpenedMessage, pack, type RefusalReason } from './messages.ts';
import { abort } from './refusal.ts';
import {
  closeSession,
  dropSubshares,
  emit,
  enterPhase,
  failureOf,
  indexOf,
  open,
  othersOf,
  participantsOf,
  phaseMs,
  receivesShare,
  reportEnd,
  type StepContext,
  sendAll,
  sendParties,
  sign,
} from './step-context.ts';

/**
 * How long a participant that has attested waits before it asks the others for the outcome. The
 * delay doubles after each such inquiry.
 */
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
export function finish(context: StepContext): void {
  const { deps, state } = context;
  const round1 = allRound1(context);
  if (round1 === undefined) return;
  const { secret, dealing, index } = state;
  const subshares = new Map([...state.round2].map(([i, { subshare }]) => [i, subshare]));
  state.secret = undefined;
  try {
    const outcome = dealing.outcome(state.round1);
    if (receivesShare(context))
      state.share = dealing.finish(index, secret, state.round1, subshares);
    state.attestation = attestationOf(context, outcome, round1);
    if (state.share !== undefined) checkPending(deps.suite, state.share, state.attestation);
  } catch (thrown) {
    const error = toBzzzError(thrown);
    abort(context, 'internal', failureOf(context, 'failed', error.toShape()));
    return;
  } finally {
    if (secret !== undefined) dealing.wipe(secret);
    dropSubshares(context);
  }
  for (const message of state.statements.values()) checkStatement(context, message);
  if (state.phase !== 'round2') return;
  state.phase = 'storing';
  emit(context, 'phase', { phase: 'storing' });
  if (deps.needsClearance === true) context.effects.push({ type: 'clearance' });
  else storeShare(context);
}

/**
 * Asks the shell to store the share, unless the session ended while the shell ran its last check
 * (`clearance`). A participant that gets no share stores a `consent` instead, which records the
 * outcome that it is about to attest.
 */
export function storeShare(context: StepContext): void {
  const { share, attestation, phase } = context.state;
  if (phase !== 'storing' || attestation === undefined) return;
  context.effects.push(
    share === undefined
      ? { type: 'store', name: 'attestation', attestation }
      : { type: 'store', name: 'share', share, attestation },
  );
}

/** Attests once the share or consent has been stored, read back and checked (invariant K1). */
export function onShareStored(context: StepContext): void {
  const { state } = context;
  state.share?.signingShare.wipe();
  state.share = undefined;
  if (state.phase === 'storing') attest(context);
}

/** Signs and sends our statement. After this, we must keep the share. */
export function attest(context: StepContext): void {
  const { state } = context;
  if (state.attestation === undefined) {
    throw new BzzzError('INTERNAL', 'cannot sign the DKG result without a share');
  }
  const statement = statementOf(state.signed.sid, state.attestation);
  const envelope = sign(context, 'statement', statement);
  state.attested = true;
  state.statements.set(state.index, open(context, 'statement', envelope));
  enterPhase(context, 'attested', phaseMs(context));
  sendParties(context, pack('statement', envelope));
  context.effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
}

/** Refuses instead of attesting, because the share or consent was not stored. */
export function onShareFailed(
  context: StepContext,
  error: ErrorShape,
  reason: RefusalReason,
): void {
  const { state } = context;
  state.share?.signingShare.wipe();
  state.share = undefined;
  if (state.phase !== 'storing') return;
  abort(context, reason, failureOf(context, 'failed', error));
}

/** Handles another participant's statement, which may arrive before we know the outcome. */
export function onStatement(context: StepContext, message: OpenedMessage<'statement'>): void {
  const { state } = context;
  const author = indexOf(context, message.author);
  if (author === 0 || author === state.index) return;
  state.responded.add(author);
  const known = state.statements.get(author);
  if (known !== undefined) {
    if (equalBytes(known.bytes, message.bytes)) return;
    complain(context, author, 'two-statement', [known.envelope, message.envelope]);
    return;
  }
  if (['refusing', 'watching', 'over'].includes(state.phase)) return;
  state.statements.set(author, message);
  checkStatement(context, message);
}

/** Files a complaint if a statement differs from the agreed outcome. */
function checkStatement(context: StepContext, message: OpenedMessage<'statement'>): void {
  const { attestation, statements } = context.state;
  if (attestation === undefined) return;
  if (equalBytes(message.bytes, statementBytes(context, attestation))) return;
  const author = indexOf(context, message.author);
  statements.delete(author);
  complain(context, author, 'statement', [message.envelope]);
}

/** Returns the participants whose statement has not arrived. */
export const missingStatements = (context: StepContext): readonly number[] =>
  othersOf(context).filter((index) => !context.state.statements.has(index));

/** Assembles the certificate from n identical statements. At this point the key exists. */
export function certify(context: StepContext): void {
  const { state } = context;
  const envelopes = participantsOf(context).flatMap(
    (_, i) => state.statements.get(i + 1)?.envelope ?? [],
  );
  onCertificate(context, encodeCertificate(state.signed.envelope, envelopes));
}

/**
 * Accepts a certificate that we assembled or received. It proves that the key exists, so the
 * session completes even if it had failed.
 * @throws BAD_MESSAGE unless it is a valid certificate for this session.
 */
export function onCertificate(context: StepContext, certificate: Uint8Array): void {
  const { state, effects } = context;
  if (state.phase === 'certifying' || state.ended?.state === 'completed') return;
  const { keyInfo, sid } = state.dealing.verify(certificate);
  if (sid !== state.signed.sid) {
    throw new BzzzError('BAD_MESSAGE', 'key certificate belongs to a different session');
  }
  state.phase = 'certifying';
  state.certificate = certificate;
  state.keyInfo = keyInfo;
  emit(context, 'phase', { phase: 'certifying', keyId: keyInfo.keyId });
  effects.push({ type: 'store', name: 'certificate', certificate, keyInfo });
}

/** Broadcasts the stored certificate and completes the session. */
export function onCertificateStored(context: StepContext): void {
  const { state } = context;
  const { certificate, keyInfo } = state;
  if (state.phase !== 'certifying' || certificate === undefined || keyInfo === undefined) return;
  closeSession(context);
  sendAll(context, pack('certificate', certificate));
  reportEnd(context, { state: 'completed', keyInfo, certificate }, false);
}

/**
 * Handles a failure to store the certificate. The key exists, so the next inquiry fetches the
 * certificate again.
 */
export function onCertificateFailed(context: StepContext, error: ErrorShape): void {
  const { state } = context;
  if (state.phase !== 'certifying') return;
  emit(context, 'disk', { what: 'certificate', code: error.code });
  state.certificate = undefined;
  state.keyInfo = undefined;
  state.phase = state.attested ? 'attested' : state.index === 0 ? 'watching' : 'over';
  if (state.phase !== 'over') {
    context.effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
  }
}
