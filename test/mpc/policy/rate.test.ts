/** Tests the rate limits for signing requests, refreshes and reshares. */
import { describe, expect, it } from 'vitest';
import type { KeyId, Millis, PeerId } from '../../../src/base/brands.ts';
import { checkReshareRate, RateLimiter } from '../../../src/mpc/policy/rate.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';

const key = (n: number) => String(n).padStart(64, '0') as KeyId;
const ann = 'ann' as PeerId;
const ben = 'ben' as PeerId;
const at = (ms: number) => ms as Millis;

describe('the rate limiter', () => {
  it("admits a burst of one minute's requests, then one at a time", () => {
    const limiter = new RateLimiter();
    for (let i = 0; i < 6; i++) expect(limiter.take(key(1), 6, at(0))).toBe(0);
    expect(limiter.take(key(1), 6, at(0))).toBe(10_000);
    expect(limiter.take(key(1), 6, at(4_000))).toBe(6_000);
    expect(limiter.take(key(1), 6, at(10_000))).toBe(0);
    expect(limiter.take(key(1), 6, at(10_001))).toBeGreaterThan(9_000);
  });

  it("caps the burst at one minute's requests after a long idle period", () => {
    const limiter = new RateLimiter();
    expect(limiter.take(key(1), 2, at(0))).toBe(0);
    const passed = [1, 2, 3, 4].filter(() => limiter.take(key(1), 2, at(9_999_999)) === 0);
    expect(passed).toHaveLength(2);
  });

  it('counts each key separately', () => {
    const limiter = new RateLimiter();
    expect(limiter.take(key(1), 1, at(0))).toBe(0);
    expect(limiter.take(key(2), 1, at(0))).toBe(0);
    expect(limiter.take(key(1), 1, at(0))).toBe(60_000);
  });

  it('is bounded, and evicts the least recent key first', () => {
    const limiter = new RateLimiter();
    for (let i = 0; i < 16_384; i++) limiter.take(key(i), 1, at(0));
    expect(limiter.take(key(0), 1, at(1))).toBeGreaterThan(0);
    limiter.take(key(99_999), 1, at(1));
    expect(limiter.take(key(0), 1, at(1))).toBeGreaterThan(0);
    expect(limiter.take(key(1), 1, at(1))).toBe(0);
  });

  it('admits 24 refreshes of a key, then one every ten minutes', () => {
    const limiter = new RateLimiter();
    for (let i = 0; i < 24; i++) expect(limiter.takeRefresh(key(1), at(0))).toBe(0);
    expect(limiter.takeRefresh(key(1), at(0))).toBe(600_000);
    expect(limiter.takeRefresh(key(2), at(0))).toBe(0);
    expect(limiter.takeRefresh(key(1), at(600_000))).toBe(0);
    expect(limiter.takeRefresh(key(1), at(1_199_000))).toBeGreaterThan(0);
    expect(limiter.takeRefresh(key(1), at(1_200_000))).toBe(0);
  });

  it('admits 24 reshare attempts per proposer and epoch', () => {
    const limiter = new RateLimiter();
    const attempt = (proposer: PeerId, epoch: number, ms: number) => () =>
      checkReshareRate(
        { keyId: key(1), name: 'release', epoch } as KeyInfo,
        proposer,
        limiter,
        at(ms),
      );
    for (let i = 0; i < 24; i++) attempt(ann, 0, 0)();
    expect(attempt(ann, 0, 0)).toThrow(
      'ann reached the limit of 24 attempts to reshare key release',
    );
    expect(attempt(ben, 0, 0)).not.toThrow();
    expect(attempt(ann, 1, 0)).not.toThrow();
    expect(attempt(ann, 0, 600_000)).not.toThrow();
    expect(limiter.takeRefresh(key(1), at(0))).toBe(0);
  });
});
