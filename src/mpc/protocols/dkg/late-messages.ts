/**
 * Answers messages for sessions that have no machine here: they ended, or were known before a
 * restart. inbound.ts calls this.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { isBadMessage } from '../../../base/errors.ts';
import { dkgPeers, isSigning } from '../../proposal.ts';
import type { Services } from '../../runtime/services.ts';
import type { Sessions } from '../../runtime/sessions.ts';
import type { DkgProposal, SignedProposal } from '../../types.ts';
import { isDriving } from '../sign/machine/machine.ts';
import { NO_PART, openMessage, packResult, sealMessage } from '../sign/machine/messages.ts';
import { readInquiry } from './machine/index.ts';
import { pack, unpack } from './machine/messages.ts';

/** @returns undefined when `read` finds that the bytes are something else. */
function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    // A late message of another kind is no fault: the reader of that kind judges it.
    if (isBadMessage(error)) return undefined;
    throw error;
  }
}

/** The proposal that a party asks about, if the message is an inquiry and has a seat for us. */
export const readLateInquiry = (
  envelope: Uint8Array,
  { clusterId, self }: Pick<Services, 'clusterId' | 'self'>,
): SignedProposal<DkgProposal> | undefined => {
  const sealed = attempt(() => readInquiry(envelope, clusterId));
  return sealed !== undefined && dkgPeers(sealed.proposal).includes(self) ? sealed : undefined;
};

/** The certificate that was sent about a session that is over here, if the message is one. */
export const readLateCertificate = (envelope: Uint8Array): Uint8Array | undefined => {
  const packet = attempt(() => unpack(envelope));
  return packet?.kind === 'certificate' ? packet.body : undefined;
};

/** Answers an inquiry about a change that is certified, with its certificate. */
export function answerInquiry(
  from: PeerId,
  { sid, proposal }: SignedProposal<DkgProposal>,
  { deps }: Pick<Services, 'deps'>,
  registry: Pick<Sessions, 'send'>,
): void {
  if (proposal.kind !== 'reshare') return;
  const entry = deps.keyring.byId(proposal.keyId);
  if (entry?.key.sid !== sid) return;
  registry.send(sid, [from], pack('certificate', entry.newest));
}

/**
 * Answers a driver that missed the end of a session, or this node's refusal: with the result, or
 * with a refusal.
 * @param refused the refusal is on its way already, so only a result is sent.
 */
export async function answerLate(
  from: PeerId,
  envelope: Uint8Array,
  sealed: SignedProposal,
  refused: boolean,
  { results, clusterId, deps }: Pick<Services, 'results' | 'clusterId' | 'deps'>,
  registry: Pick<Sessions, 'send'>,
): Promise<void> {
  if (!isSigning(sealed)) return;
  const { sid, proposal } = sealed;
  const asked = attempt(() => openMessage(sid, envelope, { clusterId, open: openEnvelope }));
  if (asked?.author !== from) return;
  if (!isDriving(asked.message.kind)) return;
  const record = results.ofSession(sid, from) ?? (await results.stored(proposal));
  if (record !== undefined) registry.send(sid, [from], packResult(record));
  else if (!refused) {
    registry.send(sid, [from], sealMessage(sid, NO_PART, { clusterId, signer: deps.signer }));
  }
}
