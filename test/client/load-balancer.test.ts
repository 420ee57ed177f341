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
  it('goes where calls in flight and latency promise the quickest answer', () => {
    expect(pickHost([measured(30), measured(10)], 1, all)).toBe(1);
    const busy = callStarted(callStarted(callStarted(measured(10))));
    expect(pickHost([measured(30), busy], 1, all)).toBe(0);
  });

  it('goes to a host that was slow once, after a while', () => {
    const loads = [measured(500), measured(10)];
    expect(pickHost(loads, 1, all)).toBe(1);
    const [slow, quick] = loads as [HostLoad, HostLoad];
    const later = 61_000;
    expect(
      pickHost([slow, callFinished(callStarted(quick), 'responded', 10, later)], later, all),
    ).toBe(0);
  });

  it('goes to a resting host only if no other is left', () => {
    const loads = [failing(3), measured(4_000)];
    expect(pickHost(loads, 2, all)).toBe(1);
    expect(pickHost(loads, 2, (place) => place === 0)).toBe(0);
    expect(pickHost(loads, 2, () => false)).toBeUndefined();
  });
});

describe('a host that fails', () => {
  it('rests after the third failure in a row, from 250 ms to 5 s', () => {
    expect(failing(2).cooldownUntil).toBe(0);
    const rests = [3, 4, 5, 20].map((times) => {
      const load = failing(times);
      const before = failing(times - 1);
      return load.cooldownUntil - Math.max(1, before.cooldownUntil);
    });
    expect(rests).toEqual([250, 500, 1_000, 5_000]);
  });

  it('fails once when many calls break off together', () => {
    let load = failing(3, 1);
    const until = load.cooldownUntil;
    for (let i = 0; i < 100; i++) load = callFinished(load, 'failed', 1, 2);
    expect(load.cooldownUntil).toBe(until);
    expect(callFinished(load, 'responded', 1, 3)).toMatchObject({ failures: 0, cooldownUntil: 0 });
  });

  it('is not blamed for what the client gave up', () => {
    expect(callFinished(callStarted(UNKNOWN_LOAD), 'cancelled', 9_000, 1)).toEqual(UNKNOWN_LOAD);
  });
});

describe('an error', () => {
  const leadsOn = (kind: CallKind, code: ErrorCode, details = {}): boolean =>
    shouldFailOver(kind, new BzzzError(code, 'x', { details }));

  it.each(['DRAINING', 'BUSY', 'TIMEOUT', 'PEER_UNREACHABLE', 'SESSION_EXPIRED'] as const)(
    '%s leads reads, signatures and writes to the next host',
    (code) => {
      expect([leadsOn('read', code), leadsOn('sign', code), leadsOn('write', code)]).toEqual(
        Array(3).fill(true),
      );
      expect(leadsOn('other', code)).toBe(false);
    },
  );

  it('of the request is the answer', () => {
    for (const code of ['CONFLICT', 'NOT_FOUND', 'BAD_REQUEST', 'REFUSED_BY_POLICY'] as const) {
      expect(leadsOn('read', code)).toBe(false);
    }
  });

  it('leads to another requester of the key', () => {
    expect(leadsOn('sign', 'REFUSED_BY_POLICY', { rule: 'requester' })).toBe(true);
  });

  it('has anything else repeated only if nothing was sent', () => {
    expect(leadsOn('other', 'DAEMON_UNREACHABLE', { sent: false })).toBe(true);
    expect(leadsOn('other', 'DAEMON_UNREACHABLE', { sent: true })).toBe(false);
  });
});

it('daemons are given up when all refuse, or after three calls in a row', () => {
  expect(reachabilityStep(REACHABLE, 'refused', 5)).toEqual({ at: 'down', since: 5 });
  const twice = reachabilityStep(reachabilityStep(REACHABLE, 'failed', 1), 'failed', 2);
  expect(twice.at).toBe('up');
  expect(reachabilityStep(twice, 'responded', 3)).toBe(REACHABLE);
  const gone = reachabilityStep(twice, 'failed', 3);
  expect(gone).toEqual({ at: 'down', since: 3 });
  expect(reachabilityStep(gone, 'failed', 4)).toBe(gone);
  expect(reachabilityStep(gone, 'responded', 5)).toBe(REACHABLE);
});
