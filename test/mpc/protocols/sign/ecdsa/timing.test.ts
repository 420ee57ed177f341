/** The timeouts of ECDSA sessions, and how they follow the load. */
import { describe, expect, it } from 'vitest';
import type { KeyId, Millis } from '../../../../../src/base/brands.ts';
import { AttemptLatency } from '../../../../../src/mpc/protocols/sign/attempt-latency.ts';
import {
  SIGNING_TIMING,
  withEcdsaRounds,
} from '../../../../../src/mpc/protocols/sign/machine/timing.ts';
import { steadyClock } from '../../../../support/steady-clock.ts';

const timingWith = (runningAttempts: number, medianMs = 0, roundTripMs = 0) =>
  withEcdsaRounds(SIGNING_TIMING, 3, roundTripMs, { runningAttempts, medianMs });

it('grows with the number of running attempts, up to a limit', () => {
  const timeouts = [0, 1, 8, 16, 1_000].map((attempts) => timingWith(attempts).sharesMs);
  expect(timeouts).toEqual([500, 500, 1_900, 3_500, 3_500]);
});

it('grows with the duration of recent attempts, up to a limit', () => {
  const timeouts = [50, 1_000, 60_000].map((medianMs) => timingWith(1, medianMs).sharesMs);
  expect(timeouts).toEqual([500, 3_300, 8_300]);
});

it('S3: does not let one coordinator use inflated timeouts to stall a session for a minute', () => {
  const { maxProgressSteps, takeoverMs } = timingWith(16, 60_000);
  expect((1 + maxProgressSteps) * takeoverMs).toBeLessThan(40_000);
  expect(timingWith(8, 500).maxProgressSteps).toBe(SIGNING_TIMING.maxProgressSteps);
});

it('does not take network delay for load', () => {
  expect(timingWith(1, 1_050, 500)).toEqual(timingWith(1, 0, 500));
});

it.each([
  [1, 0],
  [16, 0],
  [1, 60_000],
])('retries before another host takes over, with %i attempts of %i ms', (attempts, medianMs) => {
  const timing = timingWith(attempts, medianMs);
  expect(timing.sharesMs).toBeLessThan(Math.min(timing.leaseMs, timing.retryMaxMs));
  expect(timing.leaseMs).toBeLessThan(timing.takeoverMs);
  expect(timing.fastTakeoverMs).toBe(SIGNING_TIMING.fastTakeoverMs);
});

describe('over several sessions', () => {
  function coordinator() {
    const keyId = 'key' as KeyId;
    let now = 0;
    const latency = new AttemptLatency({ ...steadyClock, now: () => now as Millis });
    const timeoutMs = () => timingWith(1, latency.recentMedianMs(keyId)).sharesMs;
    /** Runs an attempt that needs `ms` in a new session. Returns true if it finishes in time. */
    const attempt = (ms: number): boolean => {
      const read = latency.reader(keyId, true);
      const isInTime = ms < timeoutMs();
      read('package', { attempt: 'first' });
      now += Math.min(ms, timeoutMs());
      read(isInTime ? 'gathered' : 'driving', { attempt: 'first' });
      return isInTime;
    };
    for (let i = 0; i < 9; i++) attempt(30);
    return { attempt, timeoutMs, idle: (ms: number) => (now += ms) };
  }

  it('backs off until slow attempts finish, and recovers with the load', () => {
    const { attempt, timeoutMs } = coordinator();
    const outcomes = Array.from({ length: 20 }, () => attempt(4_000));
    expect(outcomes.indexOf(true)).toBe(10);
    expect(outcomes.lastIndexOf(false)).toBe(9);
    for (let i = 0; i < 5; i++) attempt(30);
    expect(timeoutMs()).toBe(500);
  });

  it('stays short while retries without a dead signer are quick', () => {
    const { attempt, timeoutMs } = coordinator();
    for (let i = 0; i < 4; i++) [Infinity, 30].forEach(attempt);
    expect(timeoutMs()).toBe(500);
  });

  it('forgets the load while a key is idle, and does not take one timeout for load', () => {
    const { attempt, timeoutMs, idle } = coordinator();
    for (let i = 0; i < 20; i++) attempt(4_000);
    idle(30_000);
    attempt(Infinity);
    expect(timeoutMs()).toBe(500);
  });
});
