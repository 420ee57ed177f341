/** The rate limit for connections from addresses that have not authenticated. */
import { describe, expect, it } from 'vitest';
import { ConnectionRateLimiter } from '../../src/auth/listener/connection-rate.ts';

const LIMITS = { burst: 3, perSecond: 1, allBurst: 5, allPerSecond: 2, knownMs: 10_000 };
const admitted = (one: ConnectionRateLimiter, from: string, count: number, atMs: number): number =>
  Array.from({ length: count }, () => one.admits(from, atMs)).filter(Boolean).length;

describe('connections without a valid token', () => {
  it('are limited per address, and the limit refills', () => {
    const rateLimiter = new ConnectionRateLimiter(LIMITS);
    expect(admitted(rateLimiter, '10.0.0.1', 10, 0)).toBe(3);
    expect(admitted(rateLimiter, '10.0.0.1', 10, 2_000)).toBe(2);
  });

  it('are limited across all addresses', () => {
    const rateLimiter = new ConnectionRateLimiter(LIMITS);
    const all = ['a', 'b', 'c', 'd'].map((from) => admitted(rateLimiter, from, 10, 0));
    expect(all).toEqual([3, 2, 0, 0]);
  });

  it('cannot lock out an address that has sent a valid token', () => {
    const rateLimiter = new ConnectionRateLimiter(LIMITS);
    rateLimiter.markAuthenticated('10.0.0.7', 0);
    admitted(rateLimiter, 'a', 100, 5_000);
    admitted(rateLimiter, 'b', 100, 5_000);
    expect(admitted(rateLimiter, '10.0.0.7', 100, 5_000)).toBe(100);
    expect(admitted(rateLimiter, '10.0.0.7', 100, 60_000)).toBe(3);
  });
});
