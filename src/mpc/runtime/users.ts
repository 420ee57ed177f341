/**
 * The shell around policy/guard.ts. A host first *admits* a request: it waits until its access list
 * is current, and verifies the signatures of any evidence. From then on, {@link checkUser} is
 * synchronous.
 * @module
 */
import { z } from 'zod';
import type { UserRequest } from '../../access/statements.ts';
import { ACCESS_LIMITS, loginNameOf } from '../../access/types.ts';
import type { Verified } from '../../access/verifier.ts';
import { field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import {
  type Attribution,
  authorize,
  type Evidence,
  type KeyRequest,
  needsList,
  underBasis,
  userRefusal,
  type VerifiedEvidence,
} from '../policy/guard.ts';
import type { SigningRequest } from '../policy/request.ts';
import { type RuleSet, ruleSetsOf } from '../policy/rule-sets.ts';
import type { KeyInfo } from '../types.ts';
import type { PartyDeps } from './ports.ts';

type Deps = Pick<PartyDeps, 'access' | 'clock'> & Partial<Pick<PartyDeps, 'keyring'>>;

const statement = field.bytesUpTo(ACCESS_LIMITS.evidenceBytes);

export const evidenceSchema: z.ZodType<Evidence> = wireObject({
  request: statement,
  approvals: z.array(statement).max(ACCESS_LIMITS.approvals).readonly(),
});

/** Waits for a request's signed approvals. It must reject at the deadline, or on the signal. */
export type CollectApprovals = (pending: {
  readonly key: KeyInfo;
  readonly request: Verified<UserRequest>;
  /** The number of approvals to collect. */
  readonly needs: number;
  /** Whether a total has refused the request with fewer approvals. */
  readonly isOverTotal?: boolean | undefined;
  /** Absent for a decryption. */
  readonly content?: SigningRequest;
  /** On the monotonic clock. */
  readonly deadline: number;
  readonly signal: AbortSignal;
  /** Throws if the access list no longer allows the request. */
  readonly recheck: () => void;
}) => Promise<readonly Uint8Array[]>;

/** The default timeout of a request that people must approve. Undefined for other keys. */
export const approvalTimeoutMs = ({ guard }: KeyInfo): number | undefined =>
  guard?.approvals ? LIMITS.sessionTtlMs : undefined;

/** The rules of a key and of a caller that have approvals or totals, under the current list. */
export const ruleSetsFor = (
  key: KeyInfo,
  by: string | undefined,
  { access }: Deps,
): readonly RuleSet[] => ruleSetsOf(key, access?.lists.current?.list, loginNameOf(by));

/** The part of a client's call that only guarded keys use. */
export interface GuardedCall {
  readonly evidence?: Evidence | undefined;
  /** Called once, after this host's checks and before it contacts a holder or reads its cache. */
  readonly collectApprovals?: CollectApprovals | undefined;
}

/**
 * @returns undefined if there is no evidence, or if the key needs none.
 * @throws REFUSED_BY_POLICY; TOO_LARGE; BUSY if an identity provider cannot be reached.
 */
export async function verifyEvidence(
  key: KeyInfo,
  encoded: Evidence | undefined,
  { access }: Deps,
): Promise<VerifiedEvidence | undefined> {
  if (key.guard === undefined || encoded === undefined || access === undefined) return undefined;
  const limit = ACCESS_LIMITS.evidenceBytes;
  const size = encoded.approvals.reduce((sum, { length }) => sum + length, encoded.request.length);
  if (size > limit) {
    const message = `the signed request and its approvals have ${size} bytes, which exceeds the limit of ${limit}`;
    throw new BzzzError('TOO_LARGE', message, {
      hint: 'use Ed25519 SSH keys, whose signatures are the shortest',
    });
  }
  const { verifier } = access;
  try {
    const request = await verifier.verify('request', encoded.request);
    const approvals = await Promise.all(
      encoded.approvals.map((one) => verifier.verify('approval', one)),
    );
    return { encoded, request, approvals };
  } catch (cause) {
    if (!(cause instanceof BzzzError)) throw cause;
    if (cause.code === 'PEER_UNREACHABLE') throw new BzzzError('BUSY', cause.message, { cause });
    throw userRefusal('evidence', key, cause.message);
  }
}

/** @throws BUSY if this host has a list that may be outdated; the errors of {@link verifyEvidence}. */
export async function admitUser(
  key: KeyInfo,
  by: string | undefined,
  encoded: Evidence | undefined,
  deps: Deps,
): Promise<VerifiedEvidence | undefined> {
  if (!needsList(key, by)) return undefined;
  await deps.access?.lists.started();
  checkServing(deps);
  return verifyEvidence(key, encoded, deps);
}

/** @throws BUSY, with the mode in `details.access`. */
export function checkServing({ access }: Deps): void {
  if (access !== undefined && access.lists.mode !== 'none') access.lists.serving();
}

/**
 * Applies the current list to an admitted request.
 * @throws REFUSED_BY_POLICY; BUSY if this host has stopped serving users.
 */
export function checkUser(given: KeyRequest, deps: Deps): Attribution | undefined {
  const request = underBasis(given);
  if (request === undefined || !needsList(request.key, request.by)) return undefined;
  const lists = deps.access?.lists;
  // A host is `starting` again after its owner installs a list. That list applies meanwhile.
  if (lists?.mode !== 'starting') checkServing(deps);
  const { owner, name, keyId } = request.key;
  const isDisplaced = owner && deps.keyring?.byName(name).some(({ key }) => key.keyId !== keyId);
  return authorize(lists?.current?.list, { ...request, isDisplaced }, deps.clock.wallMs());
}

/** Like {@link checkUser}, on the requesting host before it has collected the approvals. */
export function checkUnapproved(request: KeyRequest, deps: Deps): void {
  checkUser({ ...request, isCollecting: true }, deps);
}

/**
 * Checks a request of this host's own client, and collects approvals.
 * @param needs by default, the number that the key requires of every request.
 * @returns the evidence for the holders. The caller must pass it to {@link checkUser}.
 */
export async function completeEvidence(
  request: KeyRequest,
  {
    collectApprovals,
    isOverTotal,
    deadline,
    signal,
  }: Pick<GuardedCall, 'collectApprovals'> & {
    readonly isOverTotal?: boolean;
    readonly deadline: number;
    readonly signal: AbortSignal;
  },
  deps: Deps,
  needs = request.key.guard?.approvals ?? 0,
): Promise<VerifiedEvidence | undefined> {
  const { key, evidence, operation } = request;
  if (needs === 0 || !evidence || !collectApprovals) return evidence;
  const recheck = (): void => checkUnapproved(request, deps);
  recheck();
  const content = 'content' in operation && { content: operation.content };
  const approvals = await collectApprovals({
    key,
    request: evidence.request,
    needs,
    isOverTotal,
    ...content,
    recheck,
    deadline,
    signal,
  });
  return verifyEvidence(key, { ...evidence.encoded, approvals }, deps);
}
