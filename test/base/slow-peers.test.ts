import { describe, expect, it } from 'vitest';
import type { Millis, PeerId } from '../../src/base/brands.ts';
import type { Topic } from '../../src/base/budgets.ts';
import { SlowPeers, slowLast } from '../../src/base/slow-peers.ts';

const [B, C, D, E] = ['b', 'c', 'd', 'e'] as [PeerId, PeerId, PeerId, PeerId];
const TOPIC: Topic = 'mpc/propose';

/** A request's duration in ms, or the time after which it fails. */
type Outcome = number | { readonly failsAfter: number };

function setUp() {
  let now = 0;
  const peers = new SlowPeers({ now: () => now as Millis });
  const due = new Map<number, (() => void)[]>();
  /** Sends each peer one request a second. Durations must be multiples of 5 ms. */
  const run = (seconds: number, load: Record<string, Outcome>, topic = TOPIC): void => {
    for (const end = now + 1_000 * seconds; now < end; now += 5) {
      for (const finish of due.get(now) ?? []) finish();
      if (now % 1_000 !== 0) continue;
      for (const [peer, outcome] of Object.entries(load)) {
        const finish = peers.begin(peer as PeerId, topic);
        const isCompleted = typeof outcome === 'number';
        const at = now + (isCompleted ? outcome : outcome.failsAfter);
        due.set(at, [...(due.get(at) ?? []), () => finish(isCompleted)]);
      }
    }
  };
  const slow = (): readonly PeerId[] => [B, C, D, E].filter((peer) => peers.isSlow(peer));
  return { peers, run, slow };
}

describe('outlier detection', () => {
  it.each<[string, Outcome]>([
    ['complete late', 200],
    ['never end', Number.POSITIVE_INFINITY],
    ['time out', { failsAfter: 500 }],
  ])('finds a peer whose requests %s', (_name, outcome) => {
    const { peers, run, slow } = setUp();
    run(10, { b: 5, c: 5 });
    run(4, { b: outcome, c: 5 });
    expect(slow()).toEqual([B]);
    expect(peers.outliers()).toMatchObject([{ peer: B, othersMs: 5 }]);
    expect(slowLast([B, D, C], peers)).toEqual([D, C, B]);
  });

  it.each<[string, Record<string, Outcome>]>([
    ['the whole cluster is slow', { b: 900, c: 400 }],
    ['all latencies are short', { b: 40, c: 5 }],
    ['there is no other peer', { b: 900 }],
    ['the other peer only refuses quickly', { b: 400, c: { failsAfter: 5 } }],
    ['one peer of three responds implausibly fast', { b: 400, c: 400, d: 5 }],
  ])('finds none if %s', (_name, load) => {
    const { run, slow } = setUp();
    run(10, load);
    expect(slow()).toEqual([]);
  });

  it('ignores a short pause', () => {
    const { run, slow } = setUp();
    for (const ms of [5, 5, 900, 900, 5, 5, 5, 900, 5]) {
      run(1, { b: ms, c: 5 });
      expect(slow()).toEqual([]);
    }
  });

  it('compares only requests on the same topic', () => {
    const { run, slow } = setUp();
    run(5, { b: 400 }, 'records/store');
    run(5, { b: 5, c: 5 });
    expect(slow()).toEqual([]);
  });

  it('marks at most a minority of the hosts', () => {
    const { run, slow } = setUp();
    run(15, { b: 4_000, c: 900, d: 200, e: 5 });
    expect(slow()).toEqual([B, C]);
  });

  it('does not take quick failures for a recovery', () => {
    const { run, slow } = setUp();
    run(5, { b: 400, c: 5 });
    run(12, { b: { failsAfter: 50 }, c: 5 });
    expect(slow()).toEqual([B]);
  });

  it('releases a peer that has recovered, and later after a relapse', () => {
    const { peers, run, slow } = setUp();
    const secondsToRecover = (): number => {
      run(5, { b: 400, c: 5 });
      run(3, { b: 5, c: 5 });
      expect(peers.outliers()).toEqual([]);
      let seconds = 0;
      for (; slow().length > 0 && seconds < 100; seconds++) run(1, { b: 5, c: 5 });
      return seconds;
    };
    expect(Array.from({ length: 6 }, secondsToRecover)).toEqual([4, 9, 19, 39, 59, 59]);
    run(120, { b: 5, c: 5 });
    expect(secondsToRecover()).toBe(4);
  });

  it('releases a peer that gets no requests, or disconnects', () => {
    const { peers, run, slow } = setUp();
    run(5, { b: 400, c: 5 });
    run(25, { c: 5 });
    expect(slow()).toEqual([]);
    run(5, { b: Number.POSITIVE_INFINITY, c: 5 });
    expect(slow()).toEqual([B]);
    peers.forget(B);
    run(5, { b: 5, c: 5 });
    expect(slow()).toEqual([]);
  });

  it('holds a slow peer again when it reconnects, but no other', () => {
    const { peers, run, slow } = setUp();
    run(5, { b: 400, c: 5 });
    run(30, { c: 5 });
    peers.reconnected(B);
    peers.reconnected(C);
    expect([slow(), peers.outliers()]).toEqual([[B], []]);
    run(6, { b: 5, c: 5 });
    expect(slow()).toEqual([]);
  });

  it('asks for a probe of an idle peer only if the peer in use may be slow', () => {
    const { peers, run, slow } = setUp();
    run(5, { b: 5 });
    expect(peers.needsProbe(C, TOPIC)).toBe(false);
    run(4, { b: 400 });
    expect(peers.needsProbe(C, TOPIC)).toBe(true);
    run(1, { b: 400, c: 5 });
    run(1, { b: 400 });
    expect([peers.needsProbe(C, TOPIC), slow()]).toEqual([false, [B]]);
  });

  it('asks for one probe of a slow peer at a time, once a second', () => {
    const { peers, run } = setUp();
    run(5, { b: 400, c: 5 });
    expect([B, C].map((peer) => peers.needsProbe(peer, TOPIC))).toEqual([true, false]);
    peers.begin(B, TOPIC)(true);
    expect(peers.needsProbe(B, TOPIC)).toBe(false);
    run(1, { c: 5 });
    expect(peers.needsProbe(B, TOPIC)).toBe(true);
    run(2, { b: Number.POSITIVE_INFINITY, c: 5 });
    expect(peers.needsProbe(B, TOPIC)).toBe(false);
  });
});
