/**
 * Token bucket rate limits for signing, decryption, refreshes and reshares. The first two have one
 * bucket per key and requesting host, with a burst of one minute's allowance. Refreshes, which any member may
 * request, have one bucket per key. Every holder (host with a share) counts the requests that it
 * admits, so spreading requests over holders does not raise the limit.
 *
 * Buckets use the holder's monotonic clock, and are full after a restart. Requesters stay within
 * the limit with rate-queue.ts.
 * @module
 */

import type { KeyId, Millis, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';
import { refusalHint } from '../request-errors.ts';
import type { KeyInfo } from '../types.ts';

const MINUTE_MS = 60_000;
/**
 * Refreshes are limited because each one occupies all holders and discards their precomputed
 * nonces.
 */
const REFRESH_RATE: Rate = { burst: 24, everyMs: 10 * MINUTE_MS };

export const rateOf = (perMinute: number): Rate => ({
  burst: perMinute,
  everyMs: MINUTE_MS / perMinute,
});

export class RateLimiter {
  readonly #buckets = new TokenBuckets(LIMITS.ratedRequesters);

  /**
   * Takes a token for one signing request, or one for each point of a decryption request.
   * @returns 0 if the request is allowed, otherwise the ms until the next one will be.
   */
  take(keyId: KeyId, requester: PeerId, perMinute: number, now: Millis, count = 1): number {
    return this.#buckets.take(`${keyId}/${requester}`, rateOf(perMinute), now, count);
  }

  /** Like {@link take}, for a refresh by any requester. */
  takeRefresh(keyId: KeyId, now: Millis): number {
    return this.#buckets.take(keyId, REFRESH_RATE, now);
  }

  /**
   * Like {@link take}, for one host's attempts to reshare a key. The bucket is replaced when the
   * key gets new shares (a new epoch).
   */
  takeReshare({ keyId, epoch }: KeyInfo, proposer: PeerId, now: Millis): number {
    return this.#buckets.take(`${keyId}@${epoch}/${proposer}`, REFRESH_RATE, now);
  }
}

/**
 * Charges a request to its requester. Call it once per request, after all other checks.
 * @param count the number of points, for a decryption.
 * @throws REFUSED_BY_POLICY.
 */
export function checkRate(
  key: KeyInfo,
  requester: PeerId,
  rates: RateLimiter,
  now: Millis,
  count = 1,
): void {
  const perMinute = key.limits?.perMinute;
  if (perMinute === undefined) return;
  if (count > perMinute) {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `${count} stanzas exceed the rate limit of key ${key.name}, which is ${perMinute} per minute`,
      { ...refusalHint('stanzas', key.name), details: { rule: 'stanzas' } },
    );
  }
  const waitMs = rates.take(key.keyId, requester, perMinute, now, count);
  if (waitMs > 0) throw rateError(key, requester, waitMs);
}

/** `details.waitMs` marks the refusal as temporary. */
export const rateError = (
  { name, limits }: Pick<KeyInfo, 'name' | 'limits'>,
  requester: PeerId,
  waitMs: number,
): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', `${requester} exceeded the rate limit of key ${name}`, {
    why: `the limit is ${limits?.perMinute} per minute for each requester`,
    hint: `try again in ${Math.ceil(waitMs / 1_000)} s`,
    details: { rule: 'rate', waitMs },
  });

/**
 * Charges a refresh to its key. Call it once per session, after all other checks.
 * @throws BUSY.
 */
export function checkRefreshRate({ keyId, name }: KeyInfo, rates: RateLimiter, now: Millis): void {
  const waitMs = rates.takeRefresh(keyId, now);
  if (waitMs === 0) return;
  throw new BzzzError(
    'BUSY',
    `key ${name} reached the limit of ${REFRESH_RATE.burst} refreshes in quick succession`,
    {
      why: 'refreshes are rate limited because they put load on every holder',
      hint: `try again in ${Math.ceil(waitMs / 1_000)} s`,
      details: { waitMs },
    },
  );
}

/**
 * Charges an attempt at a reshare that operators have agreed to. Attempts are limited because each
 * failed attempt can leave an unused share on disk.
 * @throws BUSY.
 */
export function checkReshareRate(
  key: KeyInfo,
  proposer: PeerId,
  rates: RateLimiter,
  now: Millis,
): void {
  const waitMs = rates.takeReshare(key, proposer, now);
  if (waitMs === 0) return;
  throw new BzzzError(
    'BUSY',
    `${proposer} reached the limit of ${REFRESH_RATE.burst} attempts to reshare key ${key.name}`,
    {
      hint: `try again in ${Math.ceil(waitMs / 1_000)} s`,
      details: { waitMs },
    },
  );
}
