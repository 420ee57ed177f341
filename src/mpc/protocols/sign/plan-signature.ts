/**
 * A client's request for a signature, from its check to the signed proposal.
 * @module
 */
import { type Millis, millis } from '../../../base/brands.ts';
import { LIMITS } from '../../../base/limits.ts';
import { checkMeta } from '../../api/meta-text.ts';
import type { SignRequest } from '../../api/requests.ts';
import { checkMessage, checkRequester } from '../../policy/policy.ts';
import { isPrivate } from '../../policy/private-results.ts';
import { hashRequest, type SigningRequest } from '../../policy/request.ts';
import { REQUEST_TAG_BYTES } from '../../proposal.ts';
import {
  keyFields,
  type Plan,
  proposalHeader,
  signPlan,
  timeoutOf,
  withLink,
} from '../../runtime/plan.ts';
import type { PartyDeps, PartyOptions } from '../../runtime/ports.ts';
import { signMeta } from '../../sessions/meta.ts';
import type { KeyInfo, SignProposal } from '../../types.ts';
import type { SignContext } from './context.ts';
import type { PayloadDistribution } from './payload-distribution.ts';

/** A client's request that the terms of its key allow. */
export interface CheckedRequest extends SigningRequest, Pick<SignRequest, 'fresh' | 'share'> {
  /** The time that the client gave it, in ms, and its end on the steady clock. */
  readonly timeoutMs: number;
  readonly until: Millis;
  /** For a message above 1 MiB: who has it. */
  readonly distribution?: Pick<PayloadDistribution, 'pieces' | 'onHolderReady'>;
}

/**
 * The sessions of one request: their proposals have the same `name`, see `askingOf`. It is drawn
 * with the first of them.
 */
export interface RequestTag {
  bytes: Uint8Array | undefined;
}

/**
 * Checks a client's request, once for all that this host does with it.
 * @throws BAD_REQUEST for a time-out or `meta`; TOO_LARGE for more than 1 MiB; REFUSED_BY_POLICY for a
 * requester the key does not allow, or a message that the key does not take.
 */
export function checkSignRequest(
  { message, shown, meta: note, fresh, share, timeoutMs: requestedMs }: SignRequest,
  key: KeyInfo,
  context: SignContext,
): CheckedRequest {
  const { clusterId, options, deps } = context;
  const timeoutMs = timeoutOf(requestedMs, options, LIMITS.signRequestMs);
  const until = millis(deps.clock.now() + timeoutMs);
  const hashed = hashRequest(key, { message, shown }, clusterId);
  const meta = checkMeta(note);
  return withNewEpoch({ ...hashed, meta, fresh, share, timeoutMs, until }, key, context);
}

/**
 * The same request for the key as it is now: its terms may have changed.
 * @throws REFUSED_BY_POLICY.
 */
export function withNewEpoch(
  request: CheckedRequest,
  key: KeyInfo,
  { self, deps }: SignContext,
): CheckedRequest {
  checkRequester(key, self);
  checkMessage(key, request, deps.clock.wallMs(), deps.roster().clusterName);
  return { ...request, key, fresh: request.fresh || isPrivate({ ...request, key }) };
}

/**
 * How long the next session lasts: all of them about as long, so that none is too short for an
 * operator to answer. In ms.
 */
export function sessionMs(leftMs: number, longestMs: number = LIMITS.sessionTtlMs): number {
  const sessions = Math.ceil(leftMs / longestMs);
  return Math.max(1, Math.floor(leftMs / Math.max(1, sessions)));
}

/**
 * The proposal of a checked request's next session. It fits the key and the message, which it is
 * made of.
 */
export function planSignature(
  request: CheckedRequest,
  tag: RequestTag,
  options: PartyOptions,
  deps: PartyDeps,
): Plan<SignProposal> {
  const { key, message, shown, meta, distribution, messageHash, requestId, fresh, until } = request;
  const ttlMs = sessionMs(until - deps.clock.now(), options.longestSigningMs);
  const head = proposalHeader(ttlMs, options, deps);
  const nonce = new Uint8Array(head.nonce);
  tag.bytes ??= nonce.slice(0, REQUEST_TAG_BYTES);
  nonce.set(tag.bytes);
  const proposal: SignProposal = {
    ...head,
    nonce,
    ...keyFields(key),
    kind: 'sign',
    threshold: key.threshold,
    purpose: key.purpose,
    messageHash,
    requestId,
    fresh,
  };
  const inMemory = message instanceof Uint8Array ? message : null;
  const { signed, body } = signPlan(proposal, key.parties, inMemory, deps);
  const extras = {
    ...(shown && { shown }),
    ...(distribution && { pieces: distribution.pieces }),
    ...(meta === undefined ? {} : { meta: signMeta(meta, signed, deps.signer) }),
  };
  return withLink({ signed, body: { ...body, ...extras } }, key);
}
