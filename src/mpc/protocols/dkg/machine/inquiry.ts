/**
 * Inquiries: a party that has attested but has no certificate asks the others how the session
 * ended. It keeps asking until it gets the certificate or another party's refusal, because it must
 * neither use nor destroy its share before it knows (K4).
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

/** Sends this party's statement again, asks all others, and sets the timer of the next inquiry. */
export function inquire(draft: Draft): void {
  const { state, effects } = draft;
  for (const packet of question(draft)) sendParties(draft, packet);
  effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
  state.inquireMs = Math.min(state.inquireMs * 2, INQUIRE_MAX_MS);
}

/** A party reconnected: asks it at once, and not only when the timer runs out. */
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
 * Answers an inquiry of a party or the proposer with the most conclusive message that this party
 * has: the certificate, a refusal, or its statement. Sends nothing while it has none of them.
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
 * Reads the proposal from an inquiry about a session that this node has no record of. Such a node
 * has never attested, so the caller passes the proposal to `resumeKeygen`, which refuses.
 * @returns undefined when the packet is of another kind.
 * @throws BAD_MESSAGE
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
