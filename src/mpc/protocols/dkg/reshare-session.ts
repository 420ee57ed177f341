/**
 * A refresh or a reshare on this node. The old share stays until the new epoch is certified.
 * @module
 */

import { BzzzError } from '../../../base/errors.ts';
import { isHolder } from '../../keys/key-entry.ts';
import type { KeyEntry } from '../../keys/keyring.ts';
import { wipe } from '../../keys/sharefile.ts';
import { dkgPeers } from '../../proposal.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeyInfo, ReshareProposal, SignedProposal } from '../../types.ts';
import { Agreement } from './agreement.ts';
import type { DkgContext } from './context.ts';
import { type OldEpoch, reshareDealing } from './machine/reshare-dealing.ts';
import { isRefresh } from './machine/reshare-rules.ts';
import { DkgSession } from './session.ts';

/** One running refresh or reshare. */
export class ReshareSession extends DkgSession<ReshareProposal> {
  readonly #old: OldEpoch;
  readonly #agreement: Agreement;

  /** @param old its share is wiped when it was dealt, and at the latest when the session closes. */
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
      beforeAttesting: () => agreement.require(),
      certified: (certificate, key) => storeCertificate(context, signed, certificate, key),
    });
    this.#old = old;
    this.#agreement = agreement;
    this.onEnd(() => this.#forget());
  }

  override start(): void {
    if (this.parties.includes(this.context.self)) this.#agreement.begin();
    super.start();
  }

  /** The key has a new state. A session for an epoch that the key has reached is over. */
  override onKeyChanged(entry: KeyEntry): void {
    super.onKeyChanged(entry);
    const { key, state } = entry;
    const { keyId, keyEpoch } = this.signed.proposal;
    if (key.keyId !== keyId || key.epoch <= keyEpoch || key.sid === this.sid) return;
    // Peers may have only a later certificate by now, which contains this session's link.
    const own = state.links.find(({ signed }) => signed.sid === this.sid);
    if (own === undefined) {
      this.abandon({ code: 'STALE_EPOCH', message: 'another change of the key was certified' });
    } else if (!this.ended || this.pending) {
      this.certify(own.bytes);
    }
  }

  override close(): void {
    super.close();
    this.#forget();
  }

  #forget(): void {
    if (this.#old.share !== undefined) wipe(this.#old.share.signingShare);
  }
}

/**
 * Offers the link of a session to the key ring, with the change that its holders need. Being a
 * participant earns it no exemption: it is evidence like any other certificate.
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

/** Stores the new state, then switches the share. The next start repairs a crash in between. */
async function storeCertificate(
  context: DkgContext,
  { sid, proposal }: SignedProposal<ReshareProposal>,
  link: Uint8Array,
  { keyId, name, epoch, threshold, parties }: KeyInfo,
): Promise<void> {
  const { keyring, logger, emit } = context.deps;
  const entry = await offerLink(link, proposal, context);
  await context.shares.update(entry);
  await context.deps.sessions.dropConsent(sid);
  await pruneRefusals(context.deps);
  if (keyring.bySession(sid) === undefined) {
    // A rival link ranks higher, or the change is missing here. The other participants may have it.
    logger.info({ sessionId: sid, keyId, name }, 'the new shares of a key are not in force here');
    for (const peer of dkgPeers(proposal)) {
      if (peer !== context.self) context.background('learn keys', context.certificates.pull(peer));
    }
    return;
  }
  logger.info({ sessionId: sid, keyId, name, epoch }, 'a key has new shares');
  const holders = parties.map(({ peerId }) => peerId);
  emit('key.refreshed', { keyId, name, epoch, threshold, holders, sessionId: sid });
  context.publish(entry, proposal.proposer === context.self ? 'author' : 'witness');
}

/**
 * Drops refusals of sessions whose shares are erased. They stay until then because their number is
 * limited for each proposer, and that also limits the shares that its failed sessions leave.
 */
export const pruneRefusals = ({
  keyring,
  sessions,
}: Pick<PartyDeps, 'keyring' | 'sessions'>): Promise<void> =>
  sessions.refusals.pruneSuperseded((keyId) => (keyring.byId(keyId)?.key.epoch ?? 0) - 1);

/**
 * One session per epoch at a time. A participant that has attested joins no other session, because
 * the first link could still be completed. There are two exceptions:
 *
 * - A participant of the first session has left the roster, so its statement may never come. Every
 *   other participant must take part again; one that has the first link refuses.
 * - Operators agreed to a reshare, and the first session is a refresh, has timed out, is retried
 *   with fewer participants, or has a proposer that will be no holder while this one's will.
 *   Otherwise a holder could block its own removal. All participants need the tag `keys/3`, because
 *   older hosts erase the shares of a rival link.
 * @throws CONFLICT while another session of the same epoch is open.
 */
export function requireUnlocked(wanted: ReshareProposal, { deps, registry }: DkgContext): void {
  const { roster, tags, keyring } = deps;
  const { members } = roster();
  const { key } = keyring.get(wanted.keyId);
  const invited = dkgPeers(wanted);
  const overrides =
    !isRefresh(wanted, key) && invited.every((peer) => tags.supports(peer, 'keys/3'));
  for (const other of registry.listOf(ReshareSession)) {
    if (other.ended && !other.pending) continue;
    const { proposal } = other.signed;
    if (proposal.keyId !== wanted.keyId || proposal.keyEpoch !== wanted.keyEpoch) continue;
    const remaining = other.parties.filter((peer) => members.has(peer));
    const isStuck = other.ended && remaining.length < other.parties.length;
    if (isStuck && remaining.every((peer) => invited.includes(peer))) continue;
    const isRetry = proposal.proposer === wanted.proposer && invited.length < other.parties.length;
    const isByOutsider = !isHolder(wanted, proposal.proposer) && isHolder(wanted, wanted.proposer);
    if (overrides && (other.ended || isRetry || isByOutsider || isRefresh(proposal, key))) continue;
    throw new BzzzError('CONFLICT', `the key is being changed in session ${other.sid}`, {
      hint: `wait for its end: \`bzzz session show ${other.sid}\` names who is missing`,
      details: { sessionId: other.sid },
    });
  }
}
