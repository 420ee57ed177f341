/**
 * Complaints, which give the DKG identifiable abort. A complaint contains signed messages as
 * evidence, so every receiver independently reaches the same conclusion: either the accused cheated
 * or the accuser lied.
 *
 * Silence is never blamed, because it cannot be told from a network fault (S5).
 * @module
 */
import { equalBytes } from '../../../../base/bytes.ts';
import { BzzzError, isBadMessage } from '../../../../base/errors.ts';
import { expectedStatement } from './attestation.ts';
import {
  type Draft,
  event,
  failureOf,
  head,
  indexOf,
  open,
  peerOf,
  seal,
  seatsOf,
  sendAll,
} from './draft.ts';
import type { Complaint, ComplaintKind, OpenedMessage, Payloads } from './messages.ts';
import { pack } from './messages.ts';
import { giveUp } from './refusal.ts';

/** Broadcasts evidence against a participant, records it as a culprit and aborts the session. */
export function complain(
  draft: Draft,
  accused: number,
  kind: ComplaintKind,
  evidence: readonly Uint8Array[],
): void {
  if (draft.state.culprits.has(accused)) return;
  const complaint = seal(draft, 'complaint', { ...head(draft), accused, kind, evidence });
  sendAll(draft, pack('complaint', complaint));
  addCulprit(draft, accused, kind, complaint);
}

/**
 * Verifies a complaint that arrived on its own or inside a refusal.
 * @throws BAD_MESSAGE if it is malformed or not from a participant of this session.
 */
export function onComplaint(draft: Draft, envelope: Uint8Array): void {
  const message = open(draft, 'complaint', envelope);
  const accuser = indexOf(draft, message.author);
  if (accuser === 0 || message.payload.sid !== draft.state.sealed.sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `the accusation by ${message.author} is not of this session`,
    );
  }
  const proven = isProven(draft, accuser, message.payload);
  if (proven === undefined) return;
  const { accused, kind } = message.payload;
  addCulprit(draft, proven ? accused : accuser, proven ? kind : 'false-complaint', envelope);
}

function addCulprit(draft: Draft, index: number, crime: string, complaint: Uint8Array): void {
  const { culprits } = draft.state;
  if (culprits.has(index)) return;
  culprits.add(index);
  const culprit = peerOf(draft, index);
  event(draft, 'culprit', { party: culprit, crime });
  const failure = failureOf(draft, 'failed', {
    code: 'SESSION_FAILED',
    message: `party ${culprit} broke the protocol: ${crime}`,
    details: { culprit, crime },
  });
  giveUp(draft, 'culprit', failure, complaint);
}

/** True if the evidence proves the complaint. Undefined if this participant cannot tell yet. */
function isProven(draft: Draft, accuser: number, complaint: Complaint): boolean | undefined {
  if (complaint.accused > seatsOf(draft).length) return false;
  try {
    return PROOFS[complaint.kind](draft, complaint, accuser);
  } catch (error) {
    // The accused did not sign this evidence for this session, so the accuser is dishonest.
    if (isBadMessage(error)) return false;
    throw error;
  }
}

type Proof = (draft: Draft, complaint: Complaint, accuser: number) => boolean | undefined;

const PROOFS: { readonly [K in ComplaintKind]: Proof } = {
  round1: (draft, complaint) =>
    !isValidRound1(draft, complaint.accused, round1Evidence(draft, complaint, 0)),
  subshare(draft, complaint, accuser) {
    const { accused } = complaint;
    const round1 = round1Evidence(draft, complaint, 0);
    const round2 = openEvidence(draft, complaint, 1, 'round2');
    if (round2.payload.receiver !== accuser) return false;
    if (!isValidRound1(draft, accused, round1)) return true;
    const { commitments } = round1.payload;
    return !draft.deps.suite.verifySubshare(commitments, accuser, round2.payload.subshare);
  },
  'two-round1': (draft, complaint) => areDifferent(draft, complaint, 'round1'),
  'two-echo': (draft, complaint) => areDifferent(draft, complaint, 'echo'),
  'two-statement': (draft, complaint) => areDifferent(draft, complaint, 'statement'),
  statement(draft, complaint) {
    const message = openEvidence(draft, complaint, 0, 'statement');
    const expected = expectedStatement(draft);
    return expected === undefined ? undefined : !equalBytes(message.bytes, expected);
  },
};

/**
 * Verifies one envelope of the evidence.
 * @throws BAD_MESSAGE unless the accused signed it for this session.
 */
function openEvidence<K extends 'round1' | 'round2' | 'echo' | 'statement'>(
  draft: Draft,
  { accused, evidence }: Complaint,
  at: number,
  kind: K,
): OpenedMessage<K> {
  const message = open(draft, kind, evidence[at] ?? new Uint8Array());
  const { sid }: Pick<Payloads['round1'], 'sid'> = message.payload;
  if (message.author !== peerOf(draft, accused) || sid !== draft.state.sealed.sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `an accusation was refused: the accused host did not sign its evidence (${kind})`,
    );
  }
  return message;
}

const round1Evidence = (draft: Draft, complaint: Complaint, at: number): OpenedMessage<'round1'> =>
  openEvidence(draft, complaint, at, 'round1');

const areDifferent = (
  draft: Draft,
  complaint: Complaint,
  kind: 'round1' | 'echo' | 'statement',
): boolean =>
  !equalBytes(
    openEvidence(draft, complaint, 0, kind).bytes,
    openEvidence(draft, complaint, 1, kind).bytes,
  );

/** True if a dealer's round 1 commitments and proof are valid. */
export function isValidRound1(
  draft: Draft,
  dealer: number,
  { payload }: OpenedMessage<'round1'>,
): boolean {
  try {
    draft.state.dealing.check(dealer, payload);
    return true;
  } catch (error) {
    if (isBadMessage(error)) return false;
    throw error;
  }
}
