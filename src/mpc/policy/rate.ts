/**
 * Token bucket rate limits for signing, decryption, refreshes and reshares. Every holder (host with a
 * share) counts the requests for a key that it admits, from all hosts together. Buckets use the
 * holder's monotonic clock, and are full after a restart.
 *
 * For signing and decryption, the burst is one minute's allowance. These buckets only bound a requester
 * that lies. Honest requesters share one count (src/mpc/spending), and wait in rate-queue.ts.
 * @module
 */

import type { KeyId, Millis, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';
import { refusalHint } from '../request-errors.ts';
import type { KeyInfo } from '../types.ts';
import type { Spend } from './psbt-request.ts';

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
  readonly #buckets = new TokenBuckets(LIMITS.rateBuckets);
  /** The recent PSBTs that have been charged. Their other inputs are free, because they pay nothing more. */
  readonly counted = new WeakSet<Spend>();

  /**
   * Takes a token for one signing request, or one for each point of a decryption request.
   * @returns 0 if the request is allowed, otherwise the ms until the next one will be.
   */
  take(keyId: KeyId, perMinute: number, now: Millis, count = 1): number {
    return this.#buckets.take(`${keyId}/use`, rateOf(perMinute), now, count);
  }

  /** Like {@link take}, for a refresh. */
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
 * Charges a request to its key. Call it once per request, after all other checks.
 * @param count the number of points, for a decryption.
 * @throws REFUSED_BY_POLICY.
 */
export function checkRate(key: KeyInfo, rates: RateLimiter, now: Millis, count = 1): void {
  const perMinute = key.limits?.perMinute;
  if (perMinute === undefined) return;
  if (count > perMinute) {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `${count} stanzas exceed the rate limit of key ${key.name}, which is ${perMinute} per minute`,
      { ...refusalHint('stanzas', key.name), details: { rule: 'stanzas' } },
    );
  }
  const waitMs = rates.take(key.keyId, perMinute, now, count);
  if (waitMs > 0) throw rateError(key, waitMs);
}

/** `details.waitMs` marks the refusal as temporary. */
export const rateError = (
  { name, limits }: Pick<KeyInfo, 'name' | 'limits'>,
  waitMs: number,
): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', `the request exceeded the rate limit of key ${name}`, {
    why: `the limit is ${limits?.perMinute} per minute`,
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
