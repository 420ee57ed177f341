/**
 * Signing proposals of version 1, the only ones that a host of 0.7 reads and sends. Such a proposal
 * has one item. Its caller and note travel beside it in envelopes of their own (sessions/origin.ts
 * and sessions/meta.ts). The session's other messages are the same in both versions.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { assert, BzzzError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/ports.ts';
import { reportedUser } from '../../policy/guard.ts';
import { hasFlag } from '../../proposal.ts';
import { requestIdsOf } from '../../request-id.ts';
import { type Plan, signPlan } from '../../runtime/plan.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import { openMeta, signMeta } from '../../sessions/meta.ts';
import { clientClaim, openOrigin, signOrigin } from '../../sessions/origin.ts';
import { optionsOf } from '../../signing-options.ts';
import type { KeyInfo, SignedProposal, SignProposal } from '../../types.ts';
import type { ReceivedItem, SentItem } from './item-types.ts';

export function planSingleItem(
  proposal: Omit<SignProposal, 'detailsHash'>,
  { message, shown, origin, meta, operationId, evidence, claim }: SentItem,
  key: KeyInfo,
  deps: PartyDeps,
): Plan<SignProposal> {
  const { items, ...session } = proposal;
  const [requestId] = requestIdsOf(proposal);
  assert(items.length === 1, 'a proposal of version 1 must have one item');
  // `signProposal` returns the proposal as receivers read it, which has a list again.
  const flat = { ...session, ...items[0], v: 1, requestId } as unknown as SignProposal;
  const { signed, body } = signPlan(flat, key.parties, deps);
  const hasOrigin = reportedUser(origin.by) !== undefined || key.ca !== undefined;
  const fields = {
    message,
    client: origin.by,
    ...(operationId && { operationId }),
    ...(shown && { shown }),
    ...(claim && { claim }),
    ...(evidence && { evidence }),
    ...(meta !== undefined && { meta: signMeta(meta, signed, deps.signer) }),
    ...(hasOrigin && { origin: signOrigin(origin, signed, deps.signer) }),
  };
  return { signed, body: { ...body, ...fields } };
}

/** @throws BAD_MESSAGE if a relay has removed the origin of a user's request. */
export function readSingleItem(
  from: PeerId,
  signed: SignedProposal<SignProposal>,
  body: ProposeBody,
  log: Logger,
): ReceivedItem {
  const { message, shown, evidence, claim, operationId } = body;
  const origin = openOrigin(body.origin, signed, log);
  if (hasFlag(signed.proposal, 'user') && reportedUser(origin?.by) === undefined)
    throw new BzzzError('BAD_MESSAGE', `signing request from ${from} does not name its user`);
  const client = clientClaim(body.client, from, signed, origin);
  return {
    message,
    shown,
    options: optionsOf(signed.proposal.items[0] ?? {}),
    origin,
    client: client && { ...client, operationId },
    meta: openMeta(body.meta, signed, log),
    evidence,
    claim,
  };
}
