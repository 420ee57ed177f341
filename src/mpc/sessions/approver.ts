/**
 * The callers that make requests and decisions. A *caller* is the label under which a host knows a
 * client: `login alice`, `token alice`, `user alice` (the Unix user that a local client reported),
 * `mcp`, `owner` or `group`. Pure.
 * @module
 */
import { z } from 'zod';
import { CALLER_PATTERN } from '../../base/caller-text.ts';
import { LIMITS } from '../../base/limits.ts';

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
