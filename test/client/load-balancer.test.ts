/** The client's load balancer, retry policy and reachability state machine. */
import { describe, expect, it } from 'vitest';
import { BzzzError, type ErrorCode } from '../../src/base/errors.ts';
import {
  callFinished,
  callStarted,
  type HostLoad,
  pickHost,
  UNKNOWN_LOAD,
} from '../../src/client/load-balancer.ts';
import { REACHABLE, reachabilityStep } from '../../src/client/reachability.ts';
import { type CallKind, shouldFailOver } from '../../src/client/retry-policy.ts';

const all = (): boolean => true;
const measured = (ms: number, now = 1): HostLoad =>
  callFinished(callStarted(UNKNOWN_LOAD), 'responded', ms, now);
const failing = (times: number, now = 1): HostLoad => {
  let load = UNKNOWN_LOAD;
  for (let i = 0; i < times; i++)
    load = callFinished(callStarted(load), 'failed', 1, Math.max(now, load.cooldownUntil));
  return load;
};

describe('the next call', () => {
  it('goes to the host with the lowest product of load and latency', () => {
    expect(pickHost([measured(30), measured(10)], 1, all)).toBe(1);
    const busy = callStarted(callStarted(callStarted(measured(10))));
    expect(pickHost([measured(30), busy], 1, all)).toBe(0);
  });

  it('eventually goes to a host that was slow once', () => {
    const loads = [measured(500), measured(10)];
    expect(pickHost(loads, 1, all)).toBe(1);
    const [slow, quick] = loads as [HostLoad, HostLoad];
    const later = 61_000;
    expect(
      pickHost([slow, callFinished(callStarted(quick), 'responded', 10, later)], later, all),
    ).toBe(0);
  });

  it('goes to a host that is cooling down only if no other is left', () => {
    const loads = [failing(3), measured(4_000)];
    expect(pickHost(loads, 2, all)).toBe(1);
    expect(pickHost(loads, 2, (address) => address === 0)).toBe(0);
    expect(pickHost(loads, 2, () => false)).toBeUndefined();
  });
});

describe('a failing host', () => {
  it('cools down after the third consecutive failure, for 250 ms up to 5 s', () => {
    expect(failing(2).cooldownUntil).toBe(0);
    const cooldowns = [3, 4, 5, 20].map((times) => {
      const load = failing(times);
      const before = failing(times - 1);
      return load.cooldownUntil - Math.max(1, before.cooldownUntil);
    });
    expect(cooldowns).toEqual([250, 500, 1_000, 5_000]);
  });

  it('is charged one failure when many calls fail together', () => {
    let load = failing(3, 1);
    const until = load.cooldownUntil;
    for (let i = 0; i < 100; i++) load = callFinished(load, 'failed', 1, 2);
    expect(load.cooldownUntil).toBe(until);
    expect(callFinished(load, 'responded', 1, 3)).toMatchObject({ failures: 0, cooldownUntil: 0 });
  });

  it('is not charged for calls that the client cancelled', () => {
    expect(callFinished(callStarted(UNKNOWN_LOAD), 'cancelled', 90, 1)).toEqual(UNKNOWN_LOAD);
    expect(callFinished(UNKNOWN_LOAD, 'cancelled', 9_000, 1)).toMatchObject({ failures: 0 });
  });
});

describe('an error', () => {
  const failsOver = (kind: CallKind, code: ErrorCode, details = {}): boolean =>
    shouldFailOver(kind, new BzzzError(code, 'x', { details }));

  it.each(['DRAINING', 'BUSY', 'TIMEOUT', 'PEER_UNREACHABLE', 'SESSION_EXPIRED'] as const)(
    '%s makes reads, signatures and writes fail over',
    (code) => {
      expect([failsOver('read', code), failsOver('sign', code), failsOver('write', code)]).toEqual(
        Array(3).fill(true),
      );
      expect(failsOver('other', code)).toBe(false);
    },
  );

  it('about the request goes to the caller', () => {
    for (const code of ['CONFLICT', 'NOT_FOUND', 'BAD_REQUEST', 'REFUSED_BY_POLICY'] as const) {
      expect(failsOver('read', code)).toBe(false);
    }
  });

  it("from the key's requester policy causes a failover", () => {
    expect(failsOver('sign', 'REFUSED_BY_POLICY', { rule: 'requester' })).toBe(true);
  });

  it('makes other calls fail over only if nothing was sent', () => {
    expect(failsOver('other', 'DAEMON_UNREACHABLE', { sent: false })).toBe(true);
    expect(failsOver('other', 'DAEMON_UNREACHABLE', { sent: true })).toBe(false);
  });
});

it('daemons count as down when all refuse connections, or after three consecutive failed calls', () => {
  expect(reachabilityStep(REACHABLE, 'refused', 5)).toEqual({ at: 'down', since: 5 });
  const twice = reachabilityStep(reachabilityStep(REACHABLE, 'failed', 1), 'failed', 2);
  expect(twice.at).toBe('up');
  expect(reachabilityStep(twice, 'responded', 3)).toBe(REACHABLE);
  const gone = reachabilityStep(twice, 'failed', 3);
  expect(gone).toEqual({ at: 'down', since: 3 });
  expect(reachabilityStep(gone, 'failed', 4)).toBe(gone);
  expect(reachabilityStep(gone, 'responded', 5)).toBe(REACHABLE);
});
