/**
 * Admission checks for signing proposals: the key, the requester, the message, the rate limit, the
 * policy program and the operator's approval. A holder opens its share only after all have passed.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { checkInUse } from '../../certificate/retirement.ts';
import { checkEpoch } from '../../keys/epoch.ts';
import type { KeyEntry } from '../../keys/key-entry.ts';
import { wipe } from '../../keys/sharefile.ts';
import { checkAge } from '../../policy/max-age.ts';
import {
  checkCommon,
  checkMember,
  checkMessage,
  checkRequester,
  checkSigning,
} from '../../policy/policy.ts';
import { checkProgram } from '../../policy/policy-program.ts';
import { checkRate } from '../../policy/rate.ts';
import type { SigningRequest } from '../../policy/request.ts';
import {
  checkSender,
  ensureKey,
  openOwnShare,
  ownParticipant,
  redeemJoinToken,
} from '../../runtime/admit.ts';
import type { Services } from '../../runtime/services.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import { openMeta } from '../../sessions/meta.ts';
import type { HashedMessage } from '../../suites/types.ts';
import type { KeyInfo, KeyShare, SignedProposal, SignProposal } from '../../types.ts';
import type { SignContext } from './context.ts';
import { deniedText } from './denied-text.ts';
import { checkLength, sourcesOf } from './large-messages.ts';
import type { SigningStart } from './machine/types.ts';

/** The start of a signing session here. Its owner wipes the share. */
export interface AdmittedSigning extends SigningRequest {
  /** Absent while the operator of this node has not approved. */
  readonly share?: KeyShare;
}

/**
 * Whether this node's operator is asked. A request through this node's own socket counts as an
 * approval: a node that was taken over could approve it anyway, and the other operators still
 * decide.
 */
export const wantsApproval = ({ policy }: KeyInfo, proposer: PeerId, self: PeerId): boolean =>
  policy === 'approve' && proposer !== self;

/** Checks that the key is in use and not overdue. @throws what `checkInUse` and `checkAge` throw. */
export function checkMaySign(
  entry: KeyEntry,
  { deps, options, shares }: Pick<Services, 'deps' | 'options' | 'shares'>,
): void {
  checkInUse(entry, shares);
  checkAge(entry, options.keyMaxAgeMs, deps.clock.wallMs());
}

/**
 * What the operator said in an earlier session of the same request.
 * @returns whether that was a yes. @throws REFUSED_BY_POLICY for a no.
 */
function isApproved(proposal: SignProposal, { sessions, clock }: Services['deps']): boolean {
  const decision = sessions.approvals.find(proposal, clock.wallMs());
  if (decision?.answer !== 'no') return decision !== undefined;
  throw new BzzzError('REFUSED_BY_POLICY', deniedText(decision.reason), {
    details: { rule: 'approval' },
  });
}

/**
 * Checks a proposal for a signature and opens this node's share, unless its operator is asked.
 * @param rejoining whether this node took part before a restart, so that it has its seat already.
 * @throws what `checkSigning` and `openToken` throw; NOT_FOUND for an unknown key or a share that
 * is not here; REFUSED_BY_POLICY for a rate or by the policy program; UNAUTHORISED for a sender
 * without a part; SHARE_CORRUPT.
 */
export async function admitSigning(
  from: PeerId,
  signed: SignedProposal<SignProposal>,
  body: ProposeBody,
  context: SignContext,
  rejoining: boolean,
): Promise<AdmittedSigning> {
  const { proposal } = signed;
  const entry = await ensureKey(from, proposal, context, body.link);
  const { key } = entry;
  checkMaySign(entry, context);
  checkEpoch(key, proposal.keyEpoch, body.link);
  checkSender(from, proposal.proposer, key.parties);
  const { shown } = body;
  const message = body.message ?? (await largeMessage(from, signed, body, key, context));
  const request = {
    ...checkSigning(proposal, key, { message, shown }, context.registry.policy),
    meta: openMeta(body.meta, signed, context.deps.logger),
  };
  const participant = ownParticipant(context.self, key.parties);
  if (!rejoining) redeemJoinToken(signed, body, participant, context);
  const { deps, self, rates } = context;
  if (key.policy === 'approve' && proposal.proposer === self && !rejoining) {
    // By asking its operator said yes to a session that it remembers, not to one sent again.
    throw new BzzzError('REFUSED_BY_POLICY', `an old request of ${self} was sent again`, {
      hint: 'ask anew on that host',
      details: { rule: 'approval' },
    });
  }
  checkRate(key, proposal.proposer, rates, deps.clock.now());
  await checkProgram(deps.policyProgram, signed, request);
  const needsApproval = wantsApproval(key, proposal.proposer, self) && !isApproved(proposal, deps);
  if (needsApproval) return request;
  return { ...request, share: await openOwnShare(key, context) };
}

/**
 * The message of a proposal that has only its pieces. It is here already, unless this node was
 * restarted, or takes the place of another one.
 * @throws BAD_MESSAGE without pieces; what `checkCommon`, `checkRequester` and `fetch` throw.
 */
function largeMessage(
  from: PeerId,
  { proposal }: SignedProposal<SignProposal>,
  { pieces }: ProposeBody,
  key: KeyInfo,
  { registry, large, self }: SignContext,
): Promise<HashedMessage> {
  if (pieces === undefined) {
    throw new BzzzError('BAD_MESSAGE', `${from} asked for a signature of no message`);
  }
  // Checked again with the message. Nobody else may have this host fetch anything.
  checkCommon(proposal, registry.policy);
  checkRequester(key, proposal.proposer);
  checkLength(key, pieces.list);
  return large.fetch(pieces.list, key, sourcesOf([from, ...pieces.at], key, self));
}

/**
 * Checks a request against the roster and the rules of its key as they are now.
 * @throws NOT_A_MEMBER; what `checkMaySign`, `checkRequester` and `checkMessage` throw.
 */
export function checkAllowed(
  start: SigningStart,
  context: Pick<SignContext, 'deps' | 'options' | 'shares'>,
): void {
  const { deps } = context;
  const { proposer } = start.signed.proposal;
  checkMember(proposer, deps.roster());
  const entry = deps.keyring.byId(start.key.keyId);
  if (entry === undefined) return;
  checkMaySign(entry, context);
  checkRequester(entry.key, proposer);
  checkMessage(entry.key, start, deps.clock.wallMs(), deps.roster().clusterName);
}

/**
 * Checks again as a session begins, without an await in between: since the proposal was checked,
 * the rules may have changed, or the operator may have taken a yes back.
 * @returns the start; without the share if the operator has to be asked now.
 * @throws what {@link checkAllowed} throws; REFUSED_BY_POLICY for a no. Then the share is wiped.
 */
export function checkStart(
  start: SigningStart,
  context: Pick<SignContext, 'deps' | 'options' | 'shares' | 'self'>,
): SigningStart {
  const { deps, self } = context;
  const { share, ...withoutShare } = start;
  const { proposal } = start.signed;
  try {
    checkAllowed(start, context);
    const needsApproval =
      wantsApproval(start.key, proposal.proposer, self) && !isApproved(proposal, deps);
    if (!needsApproval || share === undefined) return start;
  } catch (error) {
    if (share !== undefined) wipe(share.signingShare);
    throw error;
  }
  wipe(share.signingShare);
  return withoutShare;
}
