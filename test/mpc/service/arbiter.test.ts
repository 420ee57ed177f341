/**
 * Tests the session arbiter with a clock: leases expire, and end when their coordinator
 * disconnects.
 */
import { describe, expect, it } from 'vitest';
import type { PeerId, RequestId, SessionId } from '../../../src/base/brands.ts';
import { Arbitration } from '../../../src/mpc/protocols/sign/arbiter.ts';
import type { SignedProposal, SignProposal } from '../../../src/mpc/types.ts';
import { testClock } from '../../support/world.ts';

const coordinator = 'a coordinator' as PeerId;

/** Builds a stub proposal with only the fields that the arbiter reads. */
const session = (n: number): SignedProposal<SignProposal> =>
  ({ sid: `${n}` as SessionId, proposal: { fresh: false } }) as SignedProposal<SignProposal>;
const request = (n: number): RequestId => `request ${n}` as RequestId;

function setUp() {
  const clock = testClock();
  const supersededBy = new Map<SessionId, SessionId | undefined>();
  const arbiter = new Arbitration(clock, (_, { sid, supersession: now }) =>
    supersededBy.set(sid, now?.by),
  );
  return { arbiter, clock, supersededBy };
}

describe("a node's arbiter", () => {
  it('switches sessions when a lease expires', () => {
    const { arbiter, clock, supersededBy } = setUp();
    arbiter.step({ type: 'opened' }, request(1), session(5));
    arbiter.step({ type: 'released', coordinator, leaseMs: 300 }, request(1), session(5));
    arbiter.step({ type: 'opened' }, request(1), session(3));
    expect(supersededBy.get(session(3).sid)).toBe(session(5).sid);
    clock.advance(299);
    expect(supersededBy.get(session(3).sid)).toBe(session(5).sid);
    clock.advance(2);
    expect(supersededBy.get(session(3).sid)).toBeUndefined();
    expect(supersededBy.get(session(5).sid)).toBe(session(3).sid);
    expect(arbiter.timers).toBe(0);
  });

  it("ends a disconnected coordinator's leases in all requests", () => {
    const { arbiter, supersededBy } = setUp();
    for (const n of [1, 2]) {
      const [low, high] = [session(n), session(n + 5)];
      arbiter.step({ type: 'opened' }, request(n), high);
      arbiter.step({ type: 'released', coordinator, leaseMs: 300 }, request(n), high);
      arbiter.step({ type: 'opened' }, request(n), low);
      expect(supersededBy.get(low.sid)).toBe(high.sid);
    }
    arbiter.onDisconnected('another' as PeerId);
    expect([1, 2].map((n) => supersededBy.get(session(n).sid))).not.toContain(undefined);
    arbiter.onDisconnected(coordinator);
    expect([1, 2].map((n) => supersededBy.get(session(n).sid))).toEqual([undefined, undefined]);
    expect(arbiter.timers).toBe(0);
    arbiter.close();
  });
});
