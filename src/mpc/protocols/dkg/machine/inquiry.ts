/**
 * The termination protocol of the DKG, as in two-phase commit. At the end of the DKG, each
 * participant either attests, by signing a statement of the outcome, or signs a refusal to do so.
 * The statements of all participants form the key's certificate.
 *
 * A participant that has attested but has no certificate sends inquiries, which ask the others how
 * the session ended. It retries until it gets the certificate or another participant's refusal, or
 * abandons the session (abandon.ts).
 * While it waits, it may neither use nor destroy its share (invariant K4 in src/INVARIANTS.md).
 * @module
 */
import type { ClusterId, PeerId } from '../../../../base/brands.ts';
import { type OpenedEnvelope, openEnvelope } from '../../../../base/envelope.ts';
import { BzzzError } from '../../../../base/errors.ts';
import { dkgPeers, isDkg, openProposal } from '../../../proposal.ts';
import type { DkgProposal, SignedProposal } from '../../../types.ts';
import { INQUIRE_MAX_MS } from './finish.ts';
import { type OpenedMessage, openMessage, pack, unpack } from './messages.ts';
import { refuseLate } from './refusal.ts';
import { header, indexOf, type StepContext, sendParties, sendTo, sign } from './step-context.ts';

/** Resends our statement, asks all other participants and schedules the next inquiry. */
export function inquire(context: StepContext): void {
  const { state, effects } = context;
  state.responded.clear();
  for (const packet of inquiryPackets(context)) sendParties(context, packet);
  effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
  state.inquireMs = Math.min(state.inquireMs * 2, INQUIRE_MAX_MS);
}

/** Asks a participant as soon as it reconnects, without waiting for the timer. */
export function onConnected(context: StepContext, peer: PeerId): void {
  const { phase } = context.state;
  if (phase !== 'attested' && phase !== 'watching') return;
  if (peer === context.deps.self || indexOf(context, peer) === 0) return;
  for (const packet of inquiryPackets(context)) sendTo(context, peer, packet);
}

function inquiryPackets(context: StepContext): readonly Uint8Array[] {
  const { state } = context;
  const own = state.statements.get(state.index);
  const inquiry = sign(context, 'inquiry', { ...header(context), proposal: state.signed.envelope });
  const statement = own === undefined ? [] : [pack('statement', own.envelope)];
  return [...statement, pack('inquiry', inquiry)];
}

/**
 * Responds to an inquiry from a participant or the proposer with the most conclusive message
 * available: the certificate, a refusal or our statement. Sends nothing if there is none.
 */
export function onInquiry(context: StepContext, { author }: OpenedMessage<'inquiry'>): void {
  const { state } = context;
  const { proposer } = state.signed.proposal;
  if (author === context.deps.self) return;
  if (indexOf(context, author) === 0 && author !== proposer) return;
  if (state.ended?.state === 'completed' && state.certificate !== undefined) {
    sendTo(context, author, pack('certificate', state.certificate));
    return;
  }
  if (state.phase === 'over' && state.refusal !== undefined) {
    sendTo(context, author, pack('refusal', state.refusal));
    return;
  }
  refuseLate(context);
  const own = state.statements.get(state.index);
  if (state.attested && own !== undefined) sendTo(context, author, pack('statement', own.envelope));
}

/**
 * Extracts the proposal (the signed request that started the session) from an inquiry about a
 * session that this host has no record of. This host cannot have attested, so the caller passes the
 * proposal to `resumeKeygen`, which sends a refusal.
 * @returns undefined if the packet is not an inquiry.
 * @throws BAD_MESSAGE.
 */
export function readInquiry(
  packet: Uint8Array,
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope = openEnvelope,
): SignedProposal<DkgProposal> | undefined {
  const { kind, body } = unpack(packet);
  if (kind !== 'inquiry') return undefined;
  const { author, payload } = openMessage(clusterId, open, 'inquiry', body);
  const signed = openProposal(payload.proposal, clusterId, open);
  if (!isDkg(signed) || signed.sid !== payload.sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      'session inquiry contains the proposal of a different session',
    );
  }
  if (author !== signed.proposal.proposer && !dkgPeers(signed.proposal).includes(author)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${author} sent an inquiry about a session in which it is not a participant`,
    );
  }
  return signed;
}
