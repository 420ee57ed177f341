/**
 * Token-bucket rate limits for writing versions. Every write is replicated to all members, so a
 * runaway writer would otherwise slow down the whole cluster.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Rate } from '../../../base/token-buckets.ts';

/** The limit that a host applies to its own clients. */
export const OWN_RATE: Rate = { burst: LIMITS.versionBurst, everyMs: LIMITS.versionEveryMs };
/**
 * The limit on versions pushed by one peer. It is twice `OWN_RATE`, so an honest peer never reaches
 * it. Versions refused by this limit arrive later through anti-entropy.
 */
export const PUSH_RATE: Rate = {
  burst: 2 * OWN_RATE.burst,
  everyMs: OWN_RATE.everyMs / 2,
};

export const rateLimitError = (
  author: PeerId,
  { burst, everyMs }: Rate,
  waitMs: number,
): BzzzError =>
  new BzzzError('BUSY', `${author} has exceeded the write rate limit`, {
    why: `the limit is a burst of ${burst} versions, then one version every ${everyMs} ms`,
    hint: `try again in ${Math.ceil(waitMs / 1_000)} s`,
    details: { waitMs },
  });
