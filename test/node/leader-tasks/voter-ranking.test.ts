/** Tests a host's ranking of the voters and its estimate of the round-trip time to a quorum. */
import { describe, expect, it } from 'vitest';
import type { PeerId, Term } from '../../../src/base/brands.ts';
import {
  VoterRanking,
  type VoterRankingDeps,
} from '../../../src/node/leader-tasks/voter-ranking.ts';

const HOUR_MS = 3_600_000;
const [a, b, c] = ['a', 'b', 'c'] as PeerId[] as [PeerId, PeerId, PeerId];
const KNOWN = { suites: ['ed25519'], protocols: [] };

interface Other {
  readonly peerId: PeerId;
  /** 0 if the peer is not connected. */
  readonly connectedMs: number;
  readonly rttMs?: number;
}

/** Returns the ranking of a host that started an hour ago and observes these peers. */
function observer(
  self: PeerId,
  others: readonly Other[],
  isReady: (peer: PeerId) => boolean = () => true,
): VoterRanking {
  let now = 0;
  const clock = { now: () => now };
  const peers = others.map(({ peerId, connectedMs, rttMs = 1 }) => ({
    peerId,
    rttMs,
    connected: connectedMs > 0,
    fresh: true,
    announcement: { capabilities: KNOWN, resources: null },
  }));
  const connectedMs = (peer: PeerId) =>
    others.find(({ peerId }) => peerId === peer)?.connectedMs ?? 0;
  const deps = {
    self,
    clock,
    known: KNOWN,
    term: () => 1 as Term,
    history: () => [],
    network: { peers: () => peers, presence: { connectedMs }, announcer: { isReady } },
    roster: () => ({ voters: [a, b, c] }),
    weights: { uptime: 1, capabilities: 0, resources: 0, network: 0, experience: 0 },
  };
  const seen = new VoterRanking(deps as unknown as VoterRankingDeps);
  now = HOUR_MS;
  return seen;
}

describe('the voter ranking', () => {
  it('is the same on two hosts that were briefly disconnected from each other', () => {
    const one = observer(a, [
      { peerId: b, connectedMs: 10_000 },
      { peerId: c, connectedMs: HOUR_MS },
    ]);
    const other = observer(b, [
      { peerId: a, connectedMs: 10_000 },
      { peerId: c, connectedMs: 10_000 },
    ]);
    const without = (order: readonly PeerId[]) => order.filter((peer) => peer !== c);
    expect(without(one.order())).toEqual(without(other.order()));
    expect(one.scores().get(a)).toBeCloseTo(one.scores().get(b) ?? Number.NaN);
    expect(other.scores().get(b)).toBeCloseTo(other.scores().get(a) ?? Number.NaN);
  });

  it('puts unready voters last, including this host', () => {
    const others = [b, c].map((peerId) => ({ peerId, connectedMs: HOUR_MS / 2 }));
    for (const unready of [a, b]) {
      const seen = observer(a, others, (peer) => peer !== unready);
      expect(seen.order().at(-1)).toBe(unready);
      expect(seen.scores().get(unready)).toBe(0);
    }
  });
});

describe('the round-trip time to a quorum', () => {
  const seen = (near: number, far: number): number =>
    observer(a, [
      { peerId: b, connectedMs: near, rttMs: 3 },
      { peerId: c, connectedMs: far, rttMs: 120 },
    ]).roundTripMs();

  it('assumes that the nearest voter has failed', () => {
    expect(seen(HOUR_MS, HOUR_MS)).toBe(120);
  });

  it('ignores disconnected voters, and is 0 if none is connected', () => {
    expect(seen(HOUR_MS, 0)).toBe(3);
    expect(seen(0, 0)).toBe(0);
  });
});
