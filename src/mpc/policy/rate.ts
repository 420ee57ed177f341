/**
 * Rate limits for requests. Signatures have a token bucket for each (key, requester) that holds a
 * minute's worth. Refreshes, which any member may ask for, have one bucket for each key. Every
 * holder counts the requests that it admits, so asking several holders gains nothing.
 *
 * Time is the holder's own monotonic clock. A restart fills the buckets.
 * @module
 */

import type { KeyId, Millis, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';
import type { KeyInfo } from '../types.ts';

const MINUTE_MS = 60_000;
/** Each refresh takes time on all holders, and the nonces that they made ahead. */
const REFRESHES: Rate = { burst: 24, everyMs: 10 * MINUTE_MS };

/** The buckets of one node. */
export class RateBook {
  readonly #buckets = new TokenBuckets(LIMITS.ratedRequesters);

  /**
   * Takes one request out of the bucket.
   * @returns 0 when it may pass, else the ms until the next one may.
   */
  take(keyId: KeyId, requester: PeerId, perMinute: number, now: Millis): number {
    const rate = { burst: perMinute, everyMs: MINUTE_MS / perMinute };
    return this.#buckets.take(`${keyId}/${requester}`, rate, now);
  }

  /** Takes one refresh of a key, for any requester. @returns as {@link take}. */
  takeRefresh(keyId: KeyId, now: Millis): number {
    return this.#buckets.take(keyId, REFRESHES, now);
  }

  /** Takes one attempt of a proposer at a reshare in one epoch. @returns as {@link take}. */
  takeReshare({ keyId, epoch }: KeyInfo, proposer: PeerId, now: Millis): number {
    return this.#buckets.take(`${keyId}@${epoch}/${proposer}`, REFRESHES, now);
  }
}

/**
 * Counts a request against the rate of its requester. Call it once for each session, after every
 * other check.
 * @throws REFUSED_BY_POLICY.
 */
export function checkRate(key: KeyInfo, requester: PeerId, rates: RateBook, now: Millis): void {
  const perMinute = key.limits?.perMinute;
  if (perMinute === undefined) return;
  const waitMs = rates.take(key.keyId, requester, perMinute, now);
  if (waitMs === 0) return;
  throw new BzzzError('REFUSED_BY_POLICY', `${requester} asks too often for key ${key.name}`, {
    why: `${perMinute} a minute are allowed`,
    hint: `ask again in ${Math.ceil(waitMs / 1_000)} s`,
    details: { rule: 'rate', waitMs },
  });
}

/** Counts a refresh. Call it once for each session, after every other check. @throws BUSY. */
export function checkRefreshes({ keyId, name }: KeyInfo, rates: RateBook, now: Millis): void {
  const waitMs = rates.takeRefresh(keyId, now);
  if (waitMs === 0) return;
  throw new BzzzError('BUSY', `key ${name} was refreshed ${REFRESHES.burst} times in a row`, {
    why: 'every refresh takes the time of all its holders',
    hint: `ask again in ${Math.ceil(waitMs / 1_000)} s`,
    details: { waitMs },
  });
}

/** Counts an attempt at an agreed reshare; each can leave a pending share on disk. @throws BUSY. */
export function checkReshares(key: KeyInfo, proposer: PeerId, rates: RateBook, now: Millis): void {
  const waitMs = rates.takeReshare(key, proposer, now);
  if (waitMs === 0) return;
  throw new BzzzError(
    'BUSY',
    `${proposer} tried ${REFRESHES.burst} times to reshare key ${key.name}`,
    {
      hint: `it can try again in ${Math.ceil(waitMs / 1_000)} s`,
      details: { waitMs },
    },
  );
}
