/**
 * The repair state machine: when replicas are repaired after a membership change, and by which
 * holder.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import {
  initialRepairState,
  type RepairEffect,
  type RepairEvent,
  type RepairTiming,
  repairRank,
  repairStep,
} from '../../src/dht/anti-entropy/repair-core.ts';
import { nearest } from '../../src/dht/replica-set.ts';
import { testSigner } from '../support/world.ts';

const TIMING: RepairTiming = { graceMs: 10, orderMs: 20, rankMs: 30, ranks: 3 };
const peers: readonly PeerId[] = await Promise.all(
  Array.from({ length: 9 }, async (_, i) => (await testSigner(`repair ${i}`)).peerId),
);
const [a, b, c, d] = peers as [PeerId, PeerId, PeerId, PeerId];
type Leader = 'self' | 'other' | 'none';

/** Abbreviates an effect for assertions. */
const brief = (effect: RepairEffect): object =>
  effect.type === 'order'
    ? effect
    : { type: 'pass', rank: effect.pass.rank, changed: [...effect.pass.changed] };

/** Creates a state machine with three other members, which the test steps manually. */
function machine(members: readonly PeerId[] = [a, b, c]) {
  let state = initialRepairState(members);
  const feed = (event: RepairEvent): readonly object[] => {
    const step = repairStep(TIMING, state, event);
    state = step.state;
    return step.effects.map(brief);
  };
  return {
    tick: (now: number, present: readonly PeerId[], leader: Leader = 'none') =>
      feed({ type: 'tick', now, present: new Set(present), leader }),
    ordered: (now: number, changed: readonly PeerId[]) => feed({ type: 'ordered', now, changed }),
  };
}

describe('without a leader', () => {
  it('a member that stays away starts one pass and schedules the later ranks', () => {
    const { tick } = machine();
    expect(tick(0, [a, b, c])).toEqual([]);
    expect(tick(1, [a, b])).toEqual([]);
    expect(tick(10, [a, b])).toEqual([]);
    expect(tick(11, [a, b])).toEqual([{ type: 'pass', rank: 0, changed: [c] }]);
    expect(tick(40, [a, b])).toEqual([]);
    expect(tick(41, [a, b])).toEqual([{ type: 'pass', rank: 1, changed: [c] }]);
    expect(tick(71, [a, b])).toEqual([{ type: 'pass', rank: 2, changed: [c] }]);
    expect(tick(500, [a, b])).toEqual([]);
  });

  it('a restart triggers no repair', () => {
    const { tick } = machine();
    tick(0, [a, b]);
    tick(9, [a, b, c]);
    // The member leaves again, which restarts the grace period.
    tick(12, [a, b]);
    expect(tick(21, [a, b])).toEqual([]);
    expect(tick(22, [a, b])).toMatchObject([{ changed: [c] }]);
  });

  it('members that fail together share one pass, and a returning member gets another', () => {
    const { tick } = machine();
    tick(0, [a]);
    expect(tick(10, [a])).toEqual([{ type: 'pass', rank: 0, changed: [b, c] }]);
    tick(100, [a, b]);
    expect(tick(110, [a, b])).toEqual([{ type: 'pass', rank: 0, changed: [b] }]);
  });

  it('a member that appears briefly counts as having left, because it received replicas', () => {
    const { tick } = machine();
    tick(0, [a, b, c, d]);
    expect(tick(5, [a, b, c])).toEqual([]);
    expect(tick(14, [a, b, c])).toEqual([]);
    expect(tick(15, [a, b, c])).toEqual([{ type: 'pass', rank: 0, changed: [d] }]);
    // It was never settled, so it now counts as a new member.
    tick(200, [a, b, c, d]);
    expect(tick(210, [a, b, c, d])).toEqual([{ type: 'pass', rank: 0, changed: [d] }]);
    expect(tick(220, [a, b, c, d])).toEqual([]);
  });

  it('a brief absence of a new member restarts its grace period', () => {
    const { tick } = machine();
    tick(0, [a, b, c, d]);
    tick(5, [a, b, c]);
    tick(8, [a, b, c, d]);
    expect(tick(17, [a, b, c, d])).toEqual([]);
    expect(tick(18, [a, b, c, d])).toEqual([{ type: 'pass', rank: 0, changed: [d] }]);
  });

  it('a newly admitted member starts a pass', () => {
    const { tick } = machine();
    tick(0, [a, b, c, d]);
    expect(tick(10, [a, b, c, d])).toEqual([{ type: 'pass', rank: 0, changed: [d] }]);
  });
});

describe('with a leader', () => {
  it('the leader orders a repair once, and starts it when it receives the order', () => {
    const { tick, ordered } = machine();
    tick(0, [a, b], 'self');
    expect(tick(10, [a, b], 'self')).toEqual([{ type: 'order', changed: [c] }]);
    expect(tick(11, [a, b], 'self')).toEqual([]);
    expect(ordered(12, [c])).toEqual([{ type: 'pass', rank: 0, changed: [c] }]);
    expect(ordered(13, [c])).toEqual([]);
    expect(tick(42, [a, b], 'self')).toEqual([{ type: 'pass', rank: 1, changed: [c] }]);
  });

  it('followers wait for the order, and start on their own if none arrives', () => {
    const { tick } = machine();
    tick(0, [a, b], 'other');
    expect(tick(29, [a, b], 'other')).toEqual([]);
    expect(tick(30, [a, b], 'other')).toEqual([{ type: 'pass', rank: 0, changed: [c] }]);
  });

  it('the leader starts on its own if its order is lost', () => {
    const { tick } = machine();
    tick(0, [a, b], 'self');
    tick(10, [a, b], 'self');
    expect(tick(30, [a, b], 'self')).toEqual([{ type: 'pass', rank: 0, changed: [c] }]);
  });

  it('an order applies only to changes that this node also sees', () => {
    const { tick, ordered } = machine();
    tick(0, [a, b], 'other');
    expect(ordered(5, [a, d])).toEqual([]);
    expect(ordered(5, [a, c])).toEqual([{ type: 'pass', rank: 0, changed: [c] }]);
  });

  it('a member that appeared briefly is also ordered, and nodes that saw it settled obey', () => {
    const { tick, ordered } = machine();
    tick(0, [a, b, c, d], 'self');
    tick(5, [a, b, c], 'self');
    expect(tick(15, [a, b, c], 'self')).toEqual([{ type: 'order', changed: [d] }]);
    expect(tick(16, [a, b, c], 'self')).toEqual([]);
    expect(ordered(17, [d])).toEqual([{ type: 'pass', rank: 0, changed: [d] }]);
    expect(ordered(18, [d])).toEqual([]);
  });

  it('every node repairs on its own if the leader fails', () => {
    const { tick } = machine();
    tick(0, [a, b], 'other');
    expect(tick(15, [a, b], 'none')).toEqual([{ type: 'pass', rank: 0, changed: [c] }]);
  });
});

describe('under any sequence of membership changes', () => {
  it('each change gets one pass per rank', async () => {
    const step = fc.record({
      present: fc.subarray([a, b, c, d]),
      leader: fc.constantFrom<Leader>('self', 'other', 'none'),
      ms: fc.integer({ min: 1, max: 40 }),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const { tick } = machine();
        let now = 0;
        let changes = 0;
        let passes = 0;
        let before = new Set<PeerId>([a, b, c]);
        for (const { present, leader, ms } of steps) {
          now += ms;
          const next = new Set(present);
          for (const peer of [a, b, c, d]) if (before.has(peer) !== next.has(peer)) changes++;
          before = next;
          passes += tick(now, present, leader).filter((effect) => 'rank' in effect).length;
        }
        expect(passes).toBeLessThanOrEqual(changes * TIMING.ranks);
      }),
    );
  });
});

describe('the repair rank for a record', () => {
  const keys = Array.from({ length: 300 }, (_, i) => utf8Bytes(`/ucxl/c/${i}`));
  /** Returns each surviving node's rank, as that node computes it. */
  const ranks = (key: Uint8Array, dead: readonly PeerId[], replicas = 5) => {
    const alive = peers.filter((peer) => !dead.includes(peer));
    return alive.map((self) => {
      const present = new Set(alive.filter((peer) => peer !== self));
      const before = new Set(peers.filter((peer) => peer !== self));
      const pass = { rank: 0, since: 0, changed: new Set(dead), before };
      return repairRank(key, pass, { self, present, replicas });
    });
  };
  /** Returns the surviving members of the replica set. */
  const left = (key: Uint8Array, dead: readonly PeerId[]) =>
    nearest(key, peers, 5).filter((peer) => !dead.includes(peer));

  it('is 0 on exactly one node when up to four of nine have failed', () => {
    for (const count of [1, 2, 4]) {
      for (const key of keys) {
        const all = ranks(key, peers.slice(0, count));
        const alive = peers.slice(count);
        const holders = left(key, peers.slice(0, count));
        const turning = alive.filter((_, i) => all[i] !== undefined);
        if (turning.length === 0) continue;
        expect(turning.sort()).toEqual([...holders].sort());
        expect(all.filter((rank) => rank === 0)).toHaveLength(1);
      }
    }
  });

  it('follows the previous replica set, even while only some failures are confirmed', () => {
    const [one, two, ...alive] = peers as [PeerId, PeerId, ...PeerId[]];
    for (const key of keys) {
      const firsts = alive.filter((self) => {
        const present = new Set(alive.filter((peer) => peer !== self));
        const before = new Set(peers.filter((peer) => peer !== self));
        const pass = { rank: 0, since: 0, changed: new Set([one]), before };
        return repairRank(key, pass, { self, present, replicas: 5 }) === 0;
      });
      for (const first of firsts) expect(left(key, [one, two])).toContain(first);
    }
  });

  it('exists only for records that lost a holder', () => {
    const touched = keys.filter((key) => ranks(key, [a]).some((rank) => rank !== undefined));
    for (const key of keys) expect(touched.includes(key)).toBe(left(key, []).includes(a));
    // Five of the nine nodes hold each record.
    expect(touched.length).toBeGreaterThan(300 * 0.4);
    expect(touched.length).toBeLessThan(300 * 0.7);
  });

  it('spreads the work evenly among the survivors', () => {
    const dead = peers.slice(0, 4);
    const firsts = [0, 0, 0, 0, 0];
    for (const key of keys)
      for (const [i, t] of ranks(key, dead).entries()) if (t === 0) firsts[i]!++;
    expect(Math.min(...firsts)).toBeGreaterThan(30);
    expect(Math.max(...firsts)).toBeLessThan(110);
  });

  it('goes to replicas outside the replica set if the whole set has failed', () => {
    const key = keys[0]!;
    const replicaSet = nearest(key, peers, 5);
    const others = peers.filter((peer) => !replicaSet.includes(peer));
    expect(ranks(key, replicaSet)).toEqual(others.map(() => 0));
  });
});
