/**
 * Validates a client's signing request and builds its proposals. A proposal is the signed request
 * that starts one signing session. A client's request can need several sessions, one after another.
 * @module
 */

import { type Millis, millis } from '../../../base/brands.ts';
import { sha256, toHex } from '../../../base/bytes.ts';
import { LIMITS } from '../../../base/limits.ts';
import { SINGLE_ITEM_HOLDERS } from '../../../base/previous-release.ts';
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
import { optionFields, wireOptions } from '../../signing-options.ts';
import type { KeyInfo, Origin, SigningOptions, SignProposal } from '../../types.ts';
import { withClearance } from './clearance.ts';
import type { SignContext } from './context.ts';
import { writeItems } from './details.ts';
import type { SentItem } from './item-types.ts';
import { planSingleItem } from './legacy.ts';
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
 * Identifies one client request across its sessions. The `nonce` of each proposal that has it as the
 * only item starts with these random bytes, which are set when its first proposal is built. A
 * request without them has had no session yet.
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
    options: given,
  }: SignRequest & { readonly options?: SigningOptions },
  key: KeyInfo,
  context: SignContext,
  clearance?: Clearance,
): CheckedRequest {
  const { clusterId, options, deps } = context;
  const timeoutMs = timeoutOf(requestedMs ?? approvalTimeoutMs(key), options, LIMITS.signRequestMs);
  const until = millis(deps.clock.now() + timeoutMs);
  const chosen = given ?? parseOptions(key, { hash, path });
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

/** A request that waits for its next session. */
export interface TaggedRequest {
  readonly request: CheckedRequest;
  readonly tag: RequestTag;
}

/** Requests that share a session. They have the same key, shares and `fresh`. */
export type Group = readonly [TaggedRequest, ...TaggedRequest[]];

/**
 * Whether all connected holders support lists: both proposals with several items, and users' signed
 * requests for several messages.
 */
export function takesLists(
  { parties }: { readonly parties: readonly { readonly peerId: string }[] },
  { tags, direct }: Pick<PartyDeps, 'tags' | 'direct'>,
): boolean {
  const holders = direct
    .connected()
    .filter((peer) => parties.some(({ peerId }) => peerId === peer));
  return holders.every((peer) => tags.supports(peer, SINGLE_ITEM_HOLDERS.lackedTag));
}

/**
 * Builds the proposal for the next session of some requests.
 * @returns also the origin of each item.
 */
export function planSignature(
  group: Group,
  options: PartyOptions,
  deps: PartyDeps,
): Plan<SignProposal> & { readonly origins: readonly Origin[] } {
  const [{ request: first, tag }] = group;
  const { key, distribution, fresh } = first;
  const requests = group.map(({ request }) => request);
  const now = deps.clock.now();
  const until = Math.max(...requests.map((request) => request.until));
  const head = proposalHeader(sessionMs(until - now, options.longestSigningMs), options, deps);
  for (const other of group) other.tag.bytes ??= deps.random.bytes(REQUEST_TAG_BYTES);
  const nonce = new Uint8Array(head.nonce);
  if (group.length === 1) nonce.set(tag.bytes ?? []);
  const plain: SignProposal = {
    ...head,
    v: 2,
    nonce,
    ...keyFields(key),
    kind: 'sign',
    threshold: key.threshold,
    purpose: key.purpose,
    items: requests.map(({ messageHash, options }) => ({ messageHash, ...wireOptions(options) })),
    fresh,
  };
  const hasUser = requests.some(({ requestedBy }) => reportedUser(requestedBy));
  const proposal = hasUser ? withFlag(plain, 'user') : plain;
  const items = requests.map((request) => sentItemOf(request, now));
  const { signed, body } =
    group.length === 1 && !takesLists(key, deps)
      ? planSingleItem(proposal, sentItemOf(first, now), key, deps)
      : planItems(proposal, items, key, deps);
  const complete = { ...body, ...(distribution && { pieces: distribution.pieces }) };
  return {
    ...withLink({ signed, body: complete }, key),
    origins: items.map(({ origin }) => origin),
  };
}

function planItems(
  proposal: SignProposal,
  items: readonly SentItem[],
  { parties }: KeyInfo,
  deps: PartyDeps,
): Plan<SignProposal> {
  const fields = writeItems(items);
  const { signed, body } = signPlan(
    { ...proposal, detailsHash: sha256(fields.details) },
    parties,
    deps,
  );
  return { signed, body: { ...body, ...fields } };
}

function sentItemOf(request: CheckedRequest, now: Millis): SentItem {
  const { message, shown, meta, operationId, claim, requestedBy: by, until } = request;
  const remainingMs = Math.max(0, Math.floor(until - now));
  return {
    message: message instanceof Uint8Array ? message : null,
    shown,
    origin: { by, remainingMs, ...(claim && { claimHash: sha256(claim) }) },
    meta,
    operationId,
    evidence: request.evidence?.encoded,
    claim,
  };
}
