/**
 * Complaints, which give the DKG identifiable abort. A complaint contains signed messages as
 * evidence, so every receiver independently reaches the same conclusion: either the accused cheated
 * or the accuser lied.
 *
 * A silent participant is never blamed, because silence is indistinguishable from a network fault
 * (invariant S5 in src/INVARIANTS.md).
 * @module
 */
import { equalBytes } from '../../../../base/bytes.ts';
import { BzzzError, isBadMessage } from '../../../../base/errors.ts';
import { expectedStatement } from './attestation.ts';
import type { Complaint, ComplaintKind, OpenedMessage, Payloads } from './messages.ts';
import { commitHash, pack } from './messages.ts';
import { abort } from './refusal.ts';
import {
  emit,
  failureOf,
  header,
  indexOf,
  open,
  participantsOf,
  peerOf,
  type StepContext,
  sendAll,
  sign,
} from './step-context.ts';

/** Broadcasts evidence against a participant, records it as a culprit and aborts the session. */
export function complain(
  context: StepContext,
  accused: number,
  kind: ComplaintKind,
  evidence: readonly Uint8Array[],
): void {
  if (context.state.culprits.has(accused)) return;
  const complaint = sign(context, 'complaint', { ...header(context), accused, kind, evidence });
  sendAll(context, pack('complaint', complaint));
  addCulprit(context, accused, kind, complaint);
}

/**
 * Verifies a complaint that arrived on its own or inside a refusal (a participant's notice that it
 * aborts).
 * @throws BAD_MESSAGE if it is malformed or not from a participant of this session.
 */
export function onComplaint(context: StepContext, envelope: Uint8Array): void {
  const message = open(context, 'complaint', envelope);
  const accuser = indexOf(context, message.author);
  if (accuser === 0 || message.payload.sid !== context.state.signed.sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `complaint from ${message.author} does not belong to this session`,
    );
  }
  const proven = isProven(context, accuser, message.payload);
  if (proven === undefined) return;
  const { accused, kind } = message.payload;
  addCulprit(context, proven ? accused : accuser, proven ? kind : 'false-complaint', envelope);
}

function addCulprit(
  context: StepContext,
  index: number,
  fault: string,
  complaint: Uint8Array,
): void {
  const { culprits } = context.state;
  if (culprits.has(index)) return;
  culprits.add(index);
  const culprit = peerOf(context, index);
  emit(context, 'culprit', { party: culprit, crime: fault });
  const failure = failureOf(context, 'failed', {
    code: 'SESSION_FAILED',
    message: `host ${culprit} violated the protocol: ${fault}`,
    details: { culprit, crime: fault },
  });
  abort(context, 'culprit', failure, complaint);
}

/** True if the evidence proves the complaint. Undefined if this participant cannot tell yet. */
function isProven(
  context: StepContext,
  accuser: number,
  complaint: Complaint,
): boolean | undefined {
  if (complaint.accused > participantsOf(context).length) return false;
  try {
    return PROOFS[complaint.kind](context, complaint, accuser);
  } catch (error) {
    // The accused did not sign this evidence for this session, so the accuser is dishonest.
    if (isBadMessage(error)) return false;
    throw error;
  }
}

type Proof = (context: StepContext, complaint: Complaint, accuser: number) => boolean | undefined;

const PROOFS: { readonly [K in ComplaintKind]: Proof } = {
  commit(context, complaint) {
    const { hash } = openEvidence(context, complaint, 0, 'commit').payload;
    const revealed = round1Evidence(context, complaint, 1).payload;
    return !equalBytes(hash, commitHash(context.state.signed.sid, complaint.accused, revealed));
  },
  round1: (context, complaint) =>
    !isValidRound1(context, complaint.accused, round1Evidence(context, complaint, 0)),
  subshare(context, complaint, accuser) {
    const { accused } = complaint;
    const round1 = round1Evidence(context, complaint, 0);
    const round2 = openEvidence(context, complaint, 1, 'round2');
    if (round2.payload.receiver !== accuser) return false;
    if (!isValidRound1(context, accused, round1)) return true;
    const { commitments } = round1.payload;
    return !context.deps.suite.verifySubshare(commitments, accuser, round2.payload.subshare);
  },
  'two-round1': (context, complaint) => areDifferent(context, complaint, 'round1'),
  'two-echo': (context, complaint) => areDifferent(context, complaint, 'echo'),
  'two-statement': (context, complaint) => areDifferent(context, complaint, 'statement'),
  statement(context, complaint) {
    const message = openEvidence(context, complaint, 0, 'statement');
    const expected = expectedStatement(context);
    return expected === undefined ? undefined : !equalBytes(message.bytes, expected);
  },
};

/**
 * Verifies one envelope of the evidence.
 * @throws BAD_MESSAGE unless the accused signed it for this session.
 */
function openEvidence<K extends 'commit' | 'round1' | 'round2' | 'echo' | 'statement'>(
  context: StepContext,
  { accused, evidence }: Complaint,
  at: number,
  kind: K,
): OpenedMessage<K> {
  const message = open(context, kind, evidence[at] ?? new Uint8Array());
  const { sid }: Pick<Payloads['round1'], 'sid'> = message.payload;
  if (message.author !== peerOf(context, accused) || sid !== context.state.signed.sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `invalid complaint: the ${kind} evidence is not signed by the accused host`,
    );
  }
  return message;
}

const round1Evidence = (
  context: StepContext,
  complaint: Complaint,
  at: number,
): OpenedMessage<'round1'> => openEvidence(context, complaint, at, 'round1');

const areDifferent = (
  context: StepContext,
  complaint: Complaint,
  kind: 'round1' | 'echo' | 'statement',
): boolean =>
  !equalBytes(
    openEvidence(context, complaint, 0, kind).bytes,
    openEvidence(context, complaint, 1, kind).bytes,
  );

/** True if a dealer's round 1 commitments and proof are valid. */
export function isValidRound1(
  context: StepContext,
  dealer: number,
  { payload }: OpenedMessage<'round1'>,
): boolean {
  try {
    context.state.dealing.check(dealer, payload);
    return true;
  } catch (error) {
    if (isBadMessage(error)) return false;
    throw error;
  }
}
