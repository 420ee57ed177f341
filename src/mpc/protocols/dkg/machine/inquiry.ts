/**
 * The termination protocol of the DKG, as in two-phase commit. A participant that has attested but
 * has no certificate asks the others how the session ended. It retries until it gets the
 * certificate or another participant's refusal, because until then it may neither use nor destroy
 * its share (K4).
 * @module
 */
import type { ClusterId, PeerId } from '../../../../base/brands.ts';
import { type OpenedEnvelope, openEnvelope } from '../../../../base/envelope.ts';
import { BzzzError } from '../../../../base/errors.ts';
import { dkgPeers, isDkg, openProposal } from '../../../proposal.ts';
import type { DkgProposal, SignedProposal } from '../../../types.ts';
import { type Draft, head, indexOf, seal, sendParties, sendTo } from './draft.ts';
import { INQUIRE_MAX_MS } from './finish.ts';
import { type OpenedMessage, openMessage, pack, unpack } from './messages.ts';
import { refuseLate } from './refusal.ts';

/** Resends our statement, asks all other participants and schedules the next inquiry. */
export function inquire(draft: Draft): void {
  const { state, effects } = draft;
  for (const packet of question(draft)) sendParties(draft, packet);
  effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
  state.inquireMs = Math.min(state.inquireMs * 2, INQUIRE_MAX_MS);
}

/** Asks a participant as soon as it reconnects, without waiting for the timer. */
export function onConnected(draft: Draft, peer: PeerId): void {
  const { phase } = draft.state;
  if (phase !== 'attested' && phase !== 'watching') return;
  if (peer === draft.deps.self || indexOf(draft, peer) === 0) return;
  for (const packet of question(draft)) sendTo(draft, peer, packet);
}

function question(draft: Draft): readonly Uint8Array[] {
  const { state } = draft;
  const own = state.statements.get(state.index);
  const inquiry = seal(draft, 'inquiry', { ...head(draft), proposal: state.sealed.envelope });
  const statement = own === undefined ? [] : [pack('statement', own.envelope)];
  return [...statement, pack('inquiry', inquiry)];
}

/**
 * Responds to an inquiry from a participant or the proposer with the most conclusive message
 * available: the certificate, a refusal or our statement. Sends nothing if there is none.
 */
export function onInquiry(draft: Draft, { author }: OpenedMessage<'inquiry'>): void {
  const { state } = draft;
  const { proposer } = state.sealed.proposal;
  if (author === draft.deps.self) return;
  if (indexOf(draft, author) === 0 && author !== proposer) return;
  if (state.ended?.state === 'completed' && state.certificate !== undefined) {
    sendTo(draft, author, pack('certificate', state.certificate));
    return;
  }
  if (state.phase === 'over' && state.refusal !== undefined) {
    sendTo(draft, author, pack('refusal', state.refusal));
    return;
  }
  refuseLate(draft);
  const own = state.statements.get(state.index);
  if (state.attested && own !== undefined) sendTo(draft, author, pack('statement', own.envelope));
}

/**
 * Extracts the proposal from an inquiry about a session that this node has no record of. The node
 * cannot have attested, so the caller passes the proposal to `resumeKeygen`, which refuses.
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
  const sealed = openProposal(payload.proposal, clusterId, open);
  if (!isDkg(sealed) || sealed.sid !== payload.sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      'a question about a session came with the request of another one',
    );
  }
  if (author !== sealed.proposal.proposer && !dkgPeers(sealed.proposal).includes(author)) {
    throw new BzzzError('BAD_MESSAGE', `${author} asks about a session in which it has no part`);
  }
  return sealed;
}
