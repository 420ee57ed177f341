/**
 * The DKG session for a refresh or reshare, which replaces a key's shares and starts its next
 * epoch. Each participant attests (signs) the outcome, and all attestations together form the
 * session's certificate. This host keeps its old share until it has that certificate.
 *
 * The certificate is also called a link, because it extends the key's chain of certificates. Two
 * links for one epoch are rivals, and the keyring chooses between them.
 * @module
 */

import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { isHolder } from '../../keys/key-entry.ts';
import type { KeyEntry } from '../../keys/keyring.ts';
import { dkgPeers } from '../../proposal.ts';
import { CONCURRENT } from '../../request-errors.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeyInfo, ReshareProposal, SignedProposal } from '../../types.ts';
import { Agreement } from './agreement.ts';
import type { DkgContext } from './context.ts';
import { type OldEpoch, reshareDealing } from './machine/reshare-dealing.ts';
import { isRefresh } from './machine/reshare-rules.ts';
import { beingRecovered } from './recoveries.ts';
import { DkgSession } from './session.ts';

export class ReshareSession extends DkgSession<ReshareProposal> {
  readonly #old: OldEpoch;
  readonly #agreement: Agreement;

  /**
   * @param old the current epoch, with this host's share if it deals. The session wipes that share
   * at the latest when it ends or closes.
   */
  constructor(
    context: DkgContext,
    signed: SignedProposal<ReshareProposal>,
    body: ProposeBody | undefined,
    old: OldEpoch,
  ) {
    const agreement = new Agreement(context, signed.proposal);
    super(context, signed, body, {
      epoch: signed.proposal.keyEpoch + 1,
      dealing: (deps) => reshareDealing(signed, old, deps),
      channel: {
        isProtected: context.deps.protection.isProtected(old.key, signed.proposal),
        link: old.key,
        exempt: signed.proposal.witnesses.filter((peer) => !signed.proposal.dealers.includes(peer)),
      },
      beforeAttesting: () => agreement.require(signed),
      certified: (certificate, key) => storeCertificate(context, signed, certificate, key),
    });
    this.#old = old;
    this.#agreement = agreement;
    this.onEnd(() => this.#forget());
  }

  override start(): void {
    if (this.parties.includes(this.context.self)) this.#agreement.begin();
    super.start();
    // The key may have changed while this session was being admitted, before it could be notified.
    const entry = this.context.deps.keyring.byId(this.signed.proposal.keyId);
    if (entry !== undefined) this.onKeyChanged(entry);
  }

  /** Ends the session if the key has already reached the epoch that the session was to create. */
  override onKeyChanged(entry: KeyEntry): void {
    super.onKeyChanged(entry);
    const { key, state } = entry;
    const { keyId, keyEpoch } = this.signed.proposal;
    if (key.keyId !== keyId || key.epoch <= keyEpoch || key.sid === this.sid) return;
    // The key may be several epochs ahead, with this session's link in its history.
    const own = state.links.find(({ signed }) => signed.sid === this.sid);
    if (own === undefined) {
      this.supersede({ code: 'STALE_EPOCH', message: 'superseded by another key change' });
    } else if (!this.ended || this.pending) {
      this.certify(own.bytes);
    }
  }

  override close(): void {
    super.close();
    this.#forget();
  }

  #forget(): void {
    this.#old.share?.signingShare.wipe();
  }
}

/**
 * Adds a session's link to the keyring, together with the change that the holders' operators
 * consented to. The keyring validates the link like any other certificate, even though this host
 * took part.
 * @throws BAD_MESSAGE, TOO_LARGE, DISK_FAILED.
 */
export async function offerLink(
  link: Uint8Array,
  proposal: ReshareProposal,
  { deps: { keyring }, changes }: DkgContext,
): Promise<KeyEntry> {
  const agreed = changes.agreed(keyring.get(proposal.keyId), proposal, true);
  return (await keyring.addEpoch(proposal.keyId, link, agreed)).entry;
}

/**
 * Stores the new epoch and then activates the new share. If the host crashes in between, it
 * activates the share when it restarts.
 */
async function storeCertificate(
  context: DkgContext,
  { sid, proposal }: SignedProposal<ReshareProposal>,
  link: Uint8Array,
  { keyId, name, epoch, threshold, parties }: KeyInfo,
): Promise<void> {
  const { keyring, log, emit } = context.deps;
  const holders = parties.map(({ peerId }) => peerId);
  let entry = await offerLink(link, proposal, context);
  const isProtected = context.states.proofs.isRequired(entry.key, proposal);
  if (isProtected && !dkgPeers(proposal).includes(context.self)) {
    await context.states.awaitLink(keyId, epoch, holders);
    entry = keyring.get(keyId);
  }
  await context.shares.update(entry);
  await context.deps.sessions.dropAttestation(sid);
  await pruneRefusals(context.deps);
  if (keyring.bySession(sid) === undefined) {
    // A rival link won, or this host lacks the operators' consents. Other participants may have
    // them.
    log.info({ sessionId: sid, keyId, name }, 'new key shares were not activated on this host');
    for (const peer of dkgPeers(proposal)) {
      if (peer !== context.self)
        context.background('fetch key certificates', context.certificates.pull(peer, keyId));
    }
    return;
  }
  log.info({ sessionId: sid, keyId, name, epoch }, 'key shares rotated');
  emit('key.refreshed', { keyId, name, epoch, threshold, holders, sessionId: sid });
  context.publish(entry, proposal.proposer === context.self ? 'author' : 'witness');
}

/**
 * Deletes the stored refusals (signed promises never to attest) of sessions whose shares have been
 * erased. A refusal is kept for as long as its session's share. The per-proposer limit on refusals
 * therefore also limits the shares that failed sessions leave on disk.
 */
export const pruneRefusals = ({
  keyring,
  sessions,
}: Pick<PartyDeps, 'keyring' | 'sessions'>): Promise<void> =>
  sessions.refusals.pruneSuperseded((keyId) => (keyring.byId(keyId)?.key.epoch ?? 0) - 1);

/**
 * Allows only one session at a time to change an epoch. A participant that has attested joins no
 * other session, because the first one could still be certified. There are two exceptions:
 *
 * - A participant of the first session has left the cluster, so its attestation may never come. All
 *   other participants of the first session must then be in the new session. If any of them has the
 *   first session's certificate, it refuses the new session.
 * - The new session is a reshare that operators consented to. Without this exception, a holder
 *   could block its own removal. Such a reshare overrides any of these:
 *   - a refresh
 *   - a session that has timed out
 *   - an earlier attempt by the same proposer that had more participants
 *   - a session whose proposer will not be a holder, if the reshare's own proposer will be
 * @throws CONFLICT while another session holds the epoch.
 */
export function requireUnlocked(
  wanted: ReshareProposal,
  { deps, registry, recoveries }: DkgContext,
): void {
  const { roster, keyring } = deps;
  const { members } = roster();
  const { key } = keyring.get(wanted.keyId);
  if (recoveries.isRunning(key.keyId)) throw beingRecovered(key.name);
  const invited = dkgPeers(wanted);
  const overrides = !isRefresh(wanted, key);
  for (const other of registry.listOf(ReshareSession)) {
    if (other.ended && !other.pending) continue;
    const { proposal } = other.signed;
    const competes =
      proposal.keyEpoch === wanted.keyEpoch || equalBytes(proposal.previous, wanted.previous);
    if (proposal.keyId !== wanted.keyId || !competes) continue;
    const remaining = other.parties.filter((peer) => members.has(peer));
    const isStuck = other.ended && remaining.length < other.parties.length;
    if (isStuck && remaining.every((peer) => invited.includes(peer))) continue;
    const isRetry = proposal.proposer === wanted.proposer && invited.length < other.parties.length;
    const isByOutsider = !isHolder(wanted, proposal.proposer) && isHolder(wanted, wanted.proposer);
    if (overrides && (other.ended || isRetry || isByOutsider || isRefresh(proposal, key))) continue;
    throw new BzzzError('CONFLICT', `the key is already being changed in session ${other.sid}`, {
      hint: `wait for that session to finish; \`bzzz session show ${other.sid}\` lists the hosts it is waiting for`,
      details: { sessionId: other.sid, ...(!other.ended && { rule: CONCURRENT }) },
    });
  }
}
