/**
 * Validates a client's signing request and builds its proposals. A proposal is the signed request
 * that starts one signing session. A client's request can need several sessions, one after another.
 * @module
 */

import { type Millis, millis } from '../../../base/brands.ts';
import { sha256, toHex } from '../../../base/bytes.ts';
import { LIMITS } from '../../../base/limits.ts';
import { checkMeta } from '../../api/meta-text.ts';
import type { SignRequest } from '../../api/requests.ts';
import type { Clearance } from '../../policy/authority.ts';
import { explainRefusal } from '../../policy/ethereum-mistakes.ts';
import { type KeyRequest, reportedUser, type VerifiedEvidence } from '../../policy/guard.ts';
import { checkMessage, checkRequester } from '../../policy/policy.ts';
import { isPrivate } from '../../policy/private-results.ts';
import { checkConverted } from '../../policy/removed-rules.ts';
import { hashRequest, type SigningRequest } from '../../policy/request.ts';
import { parseOptions } from '../../policy/request-options.ts';
import { REQUEST_TAG_BYTES, withFlag } from '../../proposal.ts';
import {
  keyFields,
  type Plan,
  proposalHeader,
  signPlan,
  timeoutOf,
  withLink,
} from '../../runtime/plan.ts';
import type { PartyDeps, PartyOptions } from '../../runtime/ports.ts';
import { approvalTimeoutMs } from '../../runtime/users.ts';
import { DEFAULT_CALLER } from '../../sessions/approver.ts';
import { signMeta } from '../../sessions/meta.ts';
import { signOrigin } from '../../sessions/origin.ts';
import { optionFields, wireOptions } from '../../signing-options.ts';
import type { KeyInfo, Origin, SignProposal } from '../../types.ts';
import { withClearance } from './clearance.ts';
import type { SignContext } from './context.ts';
import type { PayloadDistribution } from './payload-distribution.ts';

/** A client's request that has been hashed and checked against the key's rules. */
export interface CheckedRequest
  extends SigningRequest,
    Pick<SignRequest, 'fresh' | 'share' | 'operationId'> {
  readonly requestedBy: string;
  /** The client's timeout. `until` is the resulting deadline on the monotonic clock. */
  readonly timeoutMs: number;
  readonly until: Millis;
  /** Set if the key is guarded. */
  readonly evidence?: VerifiedEvidence | undefined;
  readonly claim?: Uint8Array | undefined;
  /** For a message above 1 MiB, tracks which of the key's share holders have downloaded it. */
  readonly distribution?: Pick<PayloadDistribution, 'pieces' | 'onHolderReady'>;
}

/**
 * Identifies one client request across its sessions. The `nonce` fields of all its proposals start
 * with these random bytes, which are set when the first proposal is built.
 */
export interface RequestTag {
  bytes: Uint8Array | undefined;
}

/**
 * Validates and hashes a client's request. This happens once, however many sessions follow.
 * @throws BAD_REQUEST for an invalid timeout or `meta`; TOO_LARGE for a message in memory above 1
 * MiB; REFUSED_BY_POLICY if the key does not allow the requester or the message; the errors of
 * `parseOptions`.
 */
export function checkSignRequest(
  {
    message,
    shown,
    hash,
    path,
    meta: note,
    fresh,
    share,
    requestedBy = DEFAULT_CALLER,
    operationId,
    timeoutMs: requestedMs,
  }: SignRequest,
  key: KeyInfo,
  context: SignContext,
  clearance?: Clearance,
): CheckedRequest {
  const { clusterId, options, deps } = context;
  const timeoutMs = timeoutOf(requestedMs ?? approvalTimeoutMs(key), options, LIMITS.signRequestMs);
  const until = millis(deps.clock.now() + timeoutMs);
  const chosen = parseOptions(key, { hash, path });
  const hashed = withClearance(
    hashRequest(key, { message, shown, options: chosen }, clusterId),
    clearance,
  );
  // A cached or refused request has no session that could describe its message.
  const messageHash = toHex(hashed.messageHash);
  deps.emit('audit.requested', { messageHash, ...optionFields(chosen), what: hashed.parsed() });
  const meta = checkMeta(note);
  return withNewEpoch(
    { ...hashed, meta, fresh, share, requestedBy, operationId, timeoutMs, until },
    key,
    context,
  );
}

/**
 * Checks a request against the key's current configuration, and binds it to the key's current
 * shares.
 * @throws REFUSED_BY_POLICY; BAD_REQUEST for a malformed Ethereum message to a key with rules.
 */
export function withNewEpoch(
  request: CheckedRequest,
  key: KeyInfo,
  { self, deps }: SignContext,
): CheckedRequest {
  checkRequester(key, self);
  checkConverted(key);
  try {
    checkMessage(key, request, deps.clock.wallMs(), deps.roster().clusterName);
  } catch (thrown) {
    throw explainRefusal(thrown, { ...request, key });
  }
  return { ...request, key, fresh: request.fresh || isPrivate({ ...request, key }) };
}

/** Describes a client's request for `checkUser`, with the key's current configuration. */
export const keyRequestOf = (content: CheckedRequest, { self, deps }: SignContext): KeyRequest => ({
  key: deps.keyring.get(content.key.keyId).key,
  operation: { action: 'sign', content },
  via: self,
  by: content.requestedBy,
  evidence: content.evidence,
});

/**
 * Returns the duration of the next session. If the remaining time needs several sessions, it is
 * divided evenly. Otherwise the last session could be too short to finish.
 */
export function sessionMs(remainingMs: number, longestMs: number = LIMITS.sessionTtlMs): number {
  const sessions = Math.ceil(remainingMs / longestMs);
  return Math.max(1, Math.floor(remainingMs / Math.max(1, sessions)));
}

/** Builds the proposal for the next session of a request. */
export function planSignature(
  request: CheckedRequest,
  tag: RequestTag,
  options: PartyOptions,
  deps: PartyDeps,
): Plan<SignProposal> & { readonly origin?: Origin | undefined } {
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
    ...wireOptions(request.options),
    requestId,
    fresh,
  };
  const inMemory = message instanceof Uint8Array ? message : null;
  const isUser = reportedUser(request.requestedBy) !== undefined;
  const flagged = isUser ? withFlag(proposal, 'user') : proposal;
  const { signed, body } = signPlan(flagged, key.parties, inMemory, deps);
  const remainingMs = Math.max(0, Math.floor(until - deps.clock.now()));
  const { claim } = request;
  const origin =
    isUser || key.ca
      ? { by: request.requestedBy, remainingMs, ...(claim && { claimHash: sha256(claim) }) }
      : undefined;
  const extras = {
    client: request.requestedBy,
    ...(request.operationId && { operationId: request.operationId }),
    ...(shown && { shown }),
    ...(claim && { claim }),
    ...(request.evidence && { evidence: request.evidence.encoded }),
    ...(distribution && { pieces: distribution.pieces }),
    ...(meta === undefined ? {} : { meta: signMeta(meta, signed, deps.signer) }),
    ...(origin && { origin: signOrigin(origin, signed, deps.signer) }),
  };
  return { ...withLink({ signed, body: { ...body, ...extras } }, key), origin };
}
