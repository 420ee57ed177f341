/**
 * From an operator's request to a signed proposal. Everything that can be wrong with a request is
 * found here, before anything is sent or remembered.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { RosterView } from '../../roster/types.ts';
import { signJoinToken } from '../join-token.ts';
import { PROPOSAL_NONCE_BYTES, signProposal } from '../proposal.ts';
import type { KeyInfo, Party, Proposal, SignedProposal } from '../types.ts';
import type { PartyDeps, PartyOptions } from './ports.ts';
import type { ProposeBody } from './wire.ts';

/** A sealed proposal with what its parties get beside it. */
export interface Plan<P extends Proposal> {
  readonly signed: SignedProposal<P>;
  readonly body: ProposeBody;
}

type ProposalHeader = Pick<
  Proposal,
  'v' | 'clusterId' | 'proposer' | 'rosterEpoch' | 'ttlMs' | 'nonce'
>;

/** The time that a request has, ms. @throws BAD_REQUEST. */
export function timeoutOf(
  requestedMs: number | undefined,
  { sessionTimeoutMs }: PartyOptions,
  mostMs: number = LIMITS.sessionTtlMs,
): number {
  const ms = requestedMs ?? sessionTimeoutMs;
  if (Number.isInteger(ms) && ms >= 1 && ms <= mostMs) return ms;
  throw badRequest(`timeout of ${ms} ms`, `give 1 to ${mostMs} ms`);
}

/**
 * What every proposal begins with.
 * @param timeoutMs as asked for; the node's setting without.
 * @throws BAD_REQUEST.
 */
export function proposalHeader(
  timeoutMs: number | undefined,
  options: PartyOptions,
  deps: PartyDeps,
): ProposalHeader {
  const { clusterId, epoch } = deps.roster();
  const ttlMs = timeoutOf(timeoutMs, options);
  return {
    v: 1,
    clusterId,
    proposer: deps.signer.peerId,
    rosterEpoch: epoch,
    ttlMs,
    nonce: deps.random.bytes(PROPOSAL_NONCE_BYTES),
  };
}

/** Which key a proposal is about, and which of its epochs. */
export const keyFields = ({ keyId, epoch, suite }: KeyInfo) => ({ keyId, keyEpoch: epoch, suite });

/** Every party gets the seats of all: whoever takes over can pass the proposal on. */
export function signPlan<P extends Proposal>(
  proposal: P,
  parties: readonly Party[],
  message: Uint8Array | null,
  deps: PartyDeps,
): Plan<P> {
  const signed = signProposal(proposal, deps.signer);
  const { clusterId, ttlMs, proposer } = proposal;
  // The proposer needs nobody's permission.
  const participants = parties.filter(({ peerId }) => peerId !== proposer);
  const token = signJoinToken(clusterId, signed.sid, participants, ttlMs, deps);
  return { signed, body: { v: 1, proposal: signed.envelope, token, message } };
}

/** Whether the roster lists a peer. */
export const membership =
  ({ members }: RosterView) =>
  (peer: string): boolean =>
    members.has(peer as PeerId);

/** A request that cannot be: what is wrong, and what would be right. */
export const badRequest = (message: string, hint?: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, hint === undefined ? {} : { hint });

/** Names the shares that a session uses. Epoch 0 needs no name, because it has only one link. */
export const withLink = <P extends Proposal>(plan: Plan<P>, { epoch, sid }: KeyInfo): Plan<P> =>
  epoch === 0 ? plan : { ...plan, body: { ...plan.body, link: sid } };

/**
 * What one host gets of a proposal: earlier versions refuse fields that they do not know. A key
 * with rules has no such holders, also where a host that just started has not heard that yet.
 */
export function bodyFor(
  peer: PeerId,
  full: ProposeBody,
  keyId: KeyId | undefined,
  { tags, keyring }: Pick<PartyDeps, 'tags' | 'keyring'>,
): ProposeBody {
  const { link, meta, ...common } = full;
  const body = {
    ...common,
    ...(link !== undefined && tags.supports(peer, 'keys/3') ? { link } : {}),
    ...(meta !== undefined && tags.supports(peer, 'meta/1') ? { meta } : {}),
  };
  if (body.shown === undefined || tags.supports(peer, 'forms/1')) return body;
  if (keyId && keyring.byId(keyId)?.key.allow !== undefined) return body;
  const { shown: _unknown, ...rest } = body;
  return rest;
}
