/**
 * Handles DKG messages for sessions that are not running on this host, because they have ended or
 * the host has restarted. Two messages matter: an inquiry, which asks how a session ended, and a
 * certificate, which is the outcome signed by all participants. A key generation creates a key's
 * epoch 0, and each refresh or reshare creates the next epoch.
 * @module
 */

import type { PeerId, SessionId } from '../../../base/brands.ts';
import { dkgPeers, isReshare } from '../../proposal.ts';
import { ensureKey } from '../../runtime/admit.ts';
import { tryRead } from '../../runtime/wire.ts';
import type { DkgProposal, SignedProposal } from '../../types.ts';
import type { DkgContext } from './context.ts';
import { readInquiry } from './machine/inquiry.ts';
import { pack, unpack } from './machine/messages.ts';
import { offerLink } from './reshare-session.ts';
import { resumeDkgSession } from './resume.ts';

/** Returns undefined unless the message is a certificate, or an inquiry that names this host. */
export function handleLateMessage(
  from: PeerId,
  sid: SessionId,
  envelope: Uint8Array,
  context: DkgContext,
): Promise<void> | undefined {
  const inquiry = tryRead(() => readInquiry(envelope, context.clusterId));
  if (inquiry !== undefined && dkgPeers(inquiry.proposal).includes(context.self)) {
    return onInquiry(from, sid, envelope, inquiry, context);
  }
  const packet = tryRead(() => unpack(envelope));
  return packet?.kind === 'certificate'
    ? onCertificate(from, sid, packet.body, context)
    : undefined;
}

/**
 * Resumes the session, so that its state machine responds to the inquiry. If the session is a
 * reshare that has already taken effect, sends its certificate instead.
 */
async function onInquiry(
  from: PeerId,
  sid: SessionId,
  envelope: Uint8Array,
  inquiry: SignedProposal<DkgProposal>,
  context: DkgContext,
): Promise<void> {
  const { deps, registry, background } = context;
  // This host cannot respond about an epoch that it does not know. Fetch the key's certificate, so
  // that it can respond to the next inquiry.
  if (isReshare(inquiry))
    background('fetch key certificates', ensureKey(from, inquiry.proposal, context));
  await resumeDkgSession(inquiry, context);
  const resumed = registry.find(sid);
  if (resumed !== undefined) return resumed.receive(from, envelope);
  if (!isReshare(inquiry)) return;
  const entry = deps.keyring.byId(inquiry.proposal.keyId);
  if (entry?.key.sid !== inquiry.sid) return;
  registry.send(inquiry.sid, [from], pack('certificate', entry.linkBytes));
}

/** Adds the certificate of a new key, or of a key's next epoch, to the keyring. */
async function onCertificate(
  from: PeerId,
  sid: SessionId,
  certificate: Uint8Array,
  context: DkgContext,
): Promise<void> {
  const { deps, certificates } = context;
  const signed = deps.sessions.get(sid)?.signed;
  if (signed === undefined || !isReshare(signed)) {
    await deps.keyring.add(certificate);
    return;
  }
  const { proposal } = signed;
  const isKnown = deps.keyring.byId(proposal.keyId) !== undefined;
  const entry = isKnown ? await offerLink(certificate, proposal, context) : undefined;
  // A change of holders takes effect only with their operators' signed consents. The session's
  // certificate does not contain those, so fetch the key's whole history from the sender.
  if ((entry?.key.epoch ?? 0) <= proposal.keyEpoch) await certificates.pull(from, proposal.keyId);
}
