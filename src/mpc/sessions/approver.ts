/**
 * Separation of duties for approvals. A *caller* is the label under which a host knows the client
 * that made a request or a decision: `login alice`, `token alice`, `user alice` (the Unix user
 * that a local client reported), `mcp`, `owner` or `group`.
 *
 * Tokens are valid on one host only, so a person with tokens for several hosts is recognized by
 * the name that the tokens share. The token that made a request cannot approve it under any name,
 * because a host asks for no approval of a request from its own token. Pure.
 * @module
 */
import { z } from 'zod';
import { CALLER_PATTERN } from '../../base/caller-text.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { isNamedToken } from '../../base/named-token.ts';
import type { Origin } from '../types.ts';

/** The caller of a request that did not come through the API. */
export const DEFAULT_CALLER = 'owner';

export const callerSchema = z.string().regex(CALLER_PATTERN);

/** An approver's reason. It may be empty. */
export const reasonSchema = z
  .string()
  .max(LIMITS.policyReasonBytes)
  .refine((text) => !/\p{C}/u.test(text), 'text without control characters');

/** Who made a decision, and why. */
export interface Approver {
  readonly by: string;
  readonly reason: string;
}

/** Returns the callers that approved, among the decisions on a request. */
export const approversOf = (decisions: readonly { state: string; by: string }[]): string[] =>
  decisions.flatMap(({ state, by }) => (state === 'approved' ? by : []));

const nameOf = (caller: string, key: string | undefined): string | undefined =>
  isNamedToken(caller, key) || caller.startsWith('user ')
    ? caller.split(' ')[1]?.toLowerCase()
    : undefined;

/**
 * Whether `approver` is a named token of the same person as `other`. Local approvers never match,
 * because unrelated people are `root` or `admin` on their own hosts.
 */
export const isSamePerson = (approver: string, other: string | undefined, key?: string): boolean =>
  other !== undefined &&
  isNamedToken(approver, key) &&
  nameOf(approver, key) === nameOf(other, key);

/** The part of a request's origin that says who made it. */
export type RequestCaller = Pick<Origin, 'by' | 'users'>;

/** Whether `approver` is a named token of the caller, or of a Unix user behind the caller. */
export const isOwnRequest = (
  approver: string,
  { by, users = [] }: RequestCaller,
  key?: string,
): boolean =>
  [by, ...users.map((user) => `user ${user}`)].some((one) => isSamePerson(approver, one, key));

/**
 * @param caller who made the request, if known.
 * @param earlier the callers whose approvals on other hosts rule out another one.
 * @throws REFUSED_BY_POLICY if the approver made the request or has already approved it.
 */
export function checkApprover(
  approver: string,
  caller: RequestCaller | undefined,
  earlier: readonly string[],
  key?: string,
): void {
  const options = { hint: 'ask another person to approve it', details: { rule: 'approver' } };
  if (caller !== undefined && isOwnRequest(approver, caller, key)) {
    const { by, users = [] } = caller;
    throw new BzzzError('REFUSED_BY_POLICY', `${approver} cannot approve its own request`, {
      why: `the request was made by ${isSamePerson(approver, by, key) ? by : `Unix user ${users.join(' or ')}`}`,
      ...options,
    });
  }
  if (earlier.some((other) => isSamePerson(approver, other, key))) {
    throw new BzzzError('REFUSED_BY_POLICY', `${approver} has already approved this request`, {
      why: 'another host has an approval under the same name',
      ...options,
    });
  }
}
