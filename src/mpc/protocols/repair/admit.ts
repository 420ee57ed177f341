/**
 * Checks proposals to repair a lost share. The share goes only to the party that lost it.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { checkInUse } from '../../certificate/retirement.ts';
import { checkEpoch } from '../../keys/epoch.ts';
import type { KeyEntry } from '../../keys/keyring.ts';
import type { ShareStore } from '../../keys/share-store.ts';
import { wipe } from '../../keys/sharefile.ts';
import { checkCommon } from '../../policy/policy.ts';
import {
  checkSender,
  ensureKey,
  openOwnShare,
  ownParticipant,
  redeemJoinToken,
} from '../../runtime/admit.ts';
import type { Services } from '../../runtime/services.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeyInfo, RepairProposal, SignedProposal } from '../../types.ts';
import type { ProtocolContext } from '../context.ts';
import type { RepairStart } from './machine/types.ts';
import { repairParticipants } from './session.ts';

/**
 * The checks of every member. Any holder or requester may ask, because the share goes only to the
 * party that the certificate names.
 * @throws STALE_EPOCH, NOT_FOUND; REFUSED_BY_POLICY; BAD_MESSAGE; CONFLICT when the share is here.
 */
export async function checkRepair(
  proposal: RepairProposal,
  entry: KeyEntry,
  { shares, self }: Pick<Services, 'shares' | 'self'>,
): Promise<void> {
  const { key } = entry;
  checkEpoch(key, proposal.keyEpoch);
  const { suite, threshold, lost, helpers, proposer } = proposal;
  const isIn = (index: number): boolean => key.parties[index - 1] !== undefined;
  const fits = suite === key.suite && threshold === key.threshold;
  if (!fits || ![lost, ...helpers].every(isIn)) {
    throw new BzzzError('BAD_MESSAGE', `the repair does not fit key ${key.name}`);
  }
  const role = key.parties[lost - 1]?.role;
  if (role !== 'persistent') {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `no share of a ${role} of key ${key.name} is rebuilt`,
      {
        why: 'it was in memory only, and is lost when its daemon ends',
        hint: 'the key signs while enough others have theirs; one with persistent holders lasts',
        details: { rule: 'role' },
      },
    );
  }
  const holds = key.parties.some(({ peerId }) => peerId === proposer);
  if (!holds && !key.requesters.includes(proposer)) {
    throw new BzzzError('REFUSED_BY_POLICY', `${proposer} has no part in key ${key.name}`, {
      details: { rule: 'requester' },
    });
  }
  if (key.parties[lost - 1]?.peerId !== self) return;
  const share = await openIntactShare(entry, shares);
  if (share === undefined) return;
  wipe(share.signingShare);
  throw new BzzzError('CONFLICT', `the share of key ${key.name} is on ${self}: nothing is lost`, {
    why: 'only a share that its host lost is rebuilt',
    hint: `to make old copies of it worthless: \`bzzz key refresh ${key.name}\``,
  });
}

async function openIntactShare(
  entry: KeyEntry,
  shares: ShareStore,
): ReturnType<ShareStore['open']> {
  try {
    // The share in memory does not prove that the one on the disk is intact.
    await shares.update(entry);
    return await shares.open(entry.key);
  } catch (error) {
    // A damaged share counts as lost.
    if (toBzzzError(error).code === 'SHARE_CORRUPT') return undefined;
    throw error;
  }
}

/** The start of the session, for a helper or for the party that lost its share. */
export async function repairStart(
  signed: SignedProposal<RepairProposal>,
  key: KeyInfo,
  { deps, shares, states, self }: ProtocolContext,
): Promise<RepairStart> {
  const index = key.parties.find(({ peerId }) => peerId === self)?.index ?? 0;
  if (!signed.proposal.helpers.includes(index)) return { signed, key };
  // A host with other rules must not get a share, or it would sign by them.
  const receiver = key.parties.filter((party) => party.index === signed.proposal.lost);
  await states.requireAgreement(
    key.keyId,
    receiver.map(({ peerId }) => peerId),
    signed.proposal.ttlMs,
  );
  // An old announcement can be replayed, so trust it only where mixed links reveal nothing.
  const announced = key.threshold === 2 ? deps.pool.list().map(({ peerId }) => peerId) : [];
  const oldHelpers = announced.filter((peer) => !deps.tags.supports(peer, 'wire/2'));
  return { signed, key, share: await openOwnShare(key, { shares, self }), oldHelpers };
}

/**
 * Checks a proposal for a repair, as a helper or as the party that lost its share.
 * @throws what `checkRepair`, `ownShare` and `openToken` throw.
 */
export async function admitRepair(
  from: PeerId,
  signed: SignedProposal<RepairProposal>,
  body: ProposeBody,
  context: ProtocolContext,
): Promise<RepairStart> {
  const { proposal } = signed;
  const entry = await ensureKey(from, proposal, context, body.link);
  const { key } = entry;
  checkInUse(entry, context.shares);
  checkEpoch(key, proposal.keyEpoch, body.link);
  checkCommon(proposal, context.registry.policy);
  await checkRepair(proposal, entry, context);
  const participants = repairParticipants(proposal, key);
  checkSender(from, proposal.proposer, participants);
  redeemJoinToken(signed, body, ownParticipant(context.self, participants), context);
  return repairStart(signed, key, context);
}
