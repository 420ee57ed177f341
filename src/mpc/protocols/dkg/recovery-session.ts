/**
 * The DKG session of `key recover`. It runs the ordinary reshare machine on the shares of the plan's
 * source link, and differs from a reshare in how its result is authorized and adopted.
 *
 * The operator's consent lives in this object. It ends with a restart, and when the key's link or
 * configuration changes on this host. A link that arrives after that is ordinary evidence.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { KeyShare } from '../../../threshold/types.ts';
import { type AgreedChange, selectQuorum, signConsent } from '../../certificate/consents.ts';
import { encodeParts } from '../../certificate/encoding.ts';
import { advance, configHash, currentLink, keyOf } from '../../certificate/history.ts';
import { openLink, rejectCertificate } from '../../certificate/link.ts';
import { sameHolders } from '../../key-config.ts';
import type { KeyEntry } from '../../keys/key-entry.ts';
import type { Plan } from '../../runtime/plan.ts';
import type { ReshareProposal, SignedProposal } from '../../types.ts';
import type { ProtocolContext } from '../context.ts';
import { reshareDealing } from './machine/reshare-dealing.ts';
import { changedSinceReview, type Survey } from './recovery-survey.ts';
import { keyRecoveryRpc } from './recovery-wire.ts';
import { DkgSession } from './session.ts';

/** Whether the key is still in the state in which the operator reviewed its recovery. */
export const isAsReviewed = ({ entry }: Survey, now: KeyEntry): boolean =>
  now.configHash === entry.configHash &&
  now.key.sid === entry.key.sid &&
  now.retirement === undefined;

export class RecoverySession extends DkgSession<ReshareProposal> {
  /** This host's signed consent to the change, if it is a dealer. */
  readonly consent: Uint8Array | undefined;
  readonly #share: KeyShare | undefined;

  /** @param share this host's share of the source link if it deals. The session wipes it. */
  constructor(
    context: ProtocolContext,
    { signed, body }: Plan<ReshareProposal>,
    survey: Survey,
    share: KeyShare | undefined,
  ) {
    const { clusterId, deps } = context;
    const { base, change, config } = survey.plan;
    const old = { key: keyOf(base), hash: currentLink(base).hash, ...(share && { share }) };
    // A consent to new holders is expired from the start, so that nobody can use it for an ordinary
    // reshare. Other hosts accept it together with the link, which the dealers sign. Without new
    // holders, they need it to be valid, and it gets the shortest lifetime.
    const nowMs = deps.clock.wallMs();
    const untilMs = sameHolders(base.config, config) ? nowMs : 0;
    const consent =
      share && signConsent(change.id, nowMs, clusterId, deps.signer, untilMs).envelope;
    let agreed: AgreedChange | undefined;
    super(context, signed, body, {
      epoch: signed.proposal.keyEpoch + 1,
      dealing: (dealingDeps) => reshareDealing(signed, old, dealingDeps),
      // Only passes count, because a share of an earlier link may have been stolen.
      channel: {
        isProtected: deps.protection.isProtected(survey.entry.key, config),
        link: undefined,
      },
      beforeAttesting: async () => {
        agreed = await collectConsents(signed, survey, consent, context);
        await context.states.proofs.recordSigning(signed.sid, change);
        if (!isAsReviewed(survey, deps.keyring.get(change.keyId)))
          throw changedSinceReview(old.key);
      },
      certified: (link) => adopt(link, agreed, survey, context),
    });
    this.consent = consent;
    this.#share = share;
    this.onEnd(() => share?.signingShare.wipe());
  }

  override onKeyChanged(entry: KeyEntry): void {
    super.onKeyChanged(entry);
    const { keyId, keyEpoch } = this.signed.proposal;
    const { key } = entry;
    if (key.keyId === keyId && key.epoch > keyEpoch && key.sid !== this.sid)
      this.supersede({ code: 'STALE_EPOCH', message: 'superseded by another key change' });
  }

  override close(): void {
    super.close();
    this.#share?.signingShare.wipe();
  }
}

/**
 * Fetches the dealers' consents, so that this host never signs a link that it could not adopt.
 * @throws SESSION_FAILED, BAD_MESSAGE, PEER_UNREACHABLE, TIMEOUT.
 */
async function collectConsents(
  { sid, proposal }: SignedProposal<ReshareProposal>,
  { plan: { base, change } }: Survey,
  own: Uint8Array | undefined,
  { self, clusterId, deps }: ProtocolContext,
): Promise<AgreedChange> {
  const fetch = async (peer: PeerId): Promise<Uint8Array | null | undefined> =>
    peer === self
      ? own
      : (await keyRecoveryRpc.call(deps.direct, peer, { type: 'consent', sid })).consent;
  const fetched = await Promise.all(proposal.dealers.map(fetch));
  const consents = fetched.flatMap((consent) => (consent ? [consent] : []));
  if (selectQuorum(change, consents, base.config, clusterId) === undefined) {
    throw new BzzzError('SESSION_FAILED', 'a participant did not consent to the same recovery', {
      hint: 'run `bzzz key recover` again on every participant',
    });
  }
  return { body: change.body, consents };
}

/** Makes the session's result this host's state, unless the operator's consent has lapsed. */
async function adopt(
  bytes: Uint8Array,
  agreed: AgreedChange | undefined,
  { entry: reviewed, plan }: Survey,
  { self, clusterId, deps, shares, states, publish }: ProtocolContext,
): Promise<void> {
  const { keyring, suites, log, emit } = deps;
  // Only another process with this identity can have signed the link before the consents arrived.
  if (agreed === undefined) return;
  const link = openLink(bytes, clusterId, { suites });
  const { sid, proposal } = link.signed;
  if (states.proofs.isRequired(reviewed.key, plan.config)) {
    const isOwn = await states.proofs.hasSigned(link);
    if (!isOwn && !equalBytes(link.hash, keyring.get(reviewed.key.keyId).linkHash))
      rejectCertificate('this host did not sign that result of the recovery');
  }
  const state = advance(plan.base, { links: [link], changes: [agreed] }, { clusterId, suites });
  const hash = configHash(state);
  // A faster participant may already have delivered the link or the change.
  await keyring.trust(
    state,
    (now) =>
      now.retirement === undefined &&
      [reviewed.configHash, hash].includes(now.configHash) &&
      [reviewed.key.sid, sid].includes(now.key.sid),
  );
  const { entry } = await keyring.add(encodeParts(state));
  await shares.update(entry);
  const { keyId, name, epoch, threshold, parties } = entry.key;
  if (entry.key.sid !== sid || entry.configHash !== hash) {
    log.info({ sessionId: sid, keyId, name }, 'the key changed during its recovery');
    return;
  }
  const facts = { sessionId: sid, keyId, name, epoch, fromEpoch: keyOf(plan.base).epoch };
  log.info(facts, 'key recovered');
  const holders = parties.map(({ peerId }) => peerId);
  emit('key.recovered', {
    ...facts,
    threshold,
    holders,
    configHash: hash,
    replaced: reviewed.configHash,
  });
  publish(entry, proposal.proposer === self ? 'author' : 'witness');
}
