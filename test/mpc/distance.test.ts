/** Tests latency-aware signer selection, and signing timeouts on high-latency links. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import {
  distances,
  nearestFirst,
  penalizedDistances,
  slowestOfNearestMs,
} from '../../src/mpc/distance.ts';
import { withLatency } from '../../src/mpc/protocols/sign/machine/latency.ts';
import { SIGNING_TIMING, withRoundTrip } from '../../src/mpc/protocols/sign/machine/timing.ts';
import { Net, peer } from './protocols/sign/net.ts';

const PEERS = [1, 2, 3, 4].map(peer);
const at =
  (...ms: (number | null)[]) =>
  (one: PeerId): number | null =>
    ms[PEERS.indexOf(one)] ?? null;
const alike = (ms: readonly (number | null)[], count = 2): readonly number[] => {
  const found = distances(PEERS, count, at(...ms));
  const nearest = Math.min(...found.values());
  return [...found.values()].flatMap((distance, i) => (distance === nearest ? i + 1 : []));
};

describe('distances', () => {
  it('gives all near holders the same distance and far holders a greater one', () => {
    expect(alike([2, 6, 3, 120])).toEqual([1, 2, 3]);
    expect(alike([40, 41, 50, 120])).toEqual([1, 2, 3]);
    const far = distances(PEERS, 2, at(2, 120, 90, 3));
    expect(far.get(peer(3))).toBeLessThan(far.get(peer(2)) ?? 0);
  });

  it('ties all holders if they are equally far, all needed, or not yet measured', () => {
    expect(alike([120, 121, 119, 125])).toEqual([1, 2, 3, 4]);
    expect(alike([2, 3, 120, 125], 3)).toEqual([1, 2, 3, 4]);
    expect(alike([])).toEqual([1, 2, 3, 4]);
    expect(alike([3, null, 2, 4])).toEqual([1, 3, 4]);
    expect(slowestOfNearestMs(PEERS, 2, at())).toBe(0);
  });

  const reach = { roundTrip: at(1, null, 120, 3), isReady: () => true, isSlow: () => false };

  it.each([
    ['slow', { isSlow: (one: PeerId) => one === peer(1) }],
    ['unready', { isReady: (one: PeerId) => one !== peer(1) }],
  ])('ranks a near but %s holder after the far and the unmeasured ones', (_name, standing) => {
    const found = penalizedDistances(PEERS, 1, { ...reach, ...standing });
    expect(nearestFirst(found)).toEqual([4, 3, 2, 1].map(peer));
  });

  it('ranks holders that missed a timeout after a slow one, and the latest miss last', () => {
    const isSlow = (one: PeerId): boolean => one === peer(3);
    const penaltyMs = (one: PeerId): number => at(4_000, 10, 0, -10)(one) ?? 0;
    const found = penalizedDistances(PEERS, 1, { ...reach, isSlow }, penaltyMs);
    expect(nearestFirst(found)).toEqual([4, 3, 2, 1].map(peer));
  });
});

describe('signing', () => {
  it.each([2, 120, 300, 500])(
    'succeeds on the first attempt with a round-trip time of %i ms',
    (ms) => {
      for (const attemptTimes of [undefined, [ms + 10]]) {
        const net = new Net({ threshold: 3, n: 5 });
        net.timing = () => withLatency(withRoundTrip(SIGNING_TIMING, ms), attemptTimes, ms);
        net.wire = ({ envelope }) => [{ envelope, delayMs: ms / 2 }];
        const message = utf8Bytes('far away');
        const signed = net.proposal(peer(1), message);
        net.beginAll(signed, message, ms / 2);
        net.run();
        expect(net.completion(peer(1), signed.sid).attempts).toBe(1);
        const kinds = net.sent.map(({ sid, envelope }) => net.decode(sid, envelope).kind);
        // Expect one commitment request per other holder and one package per other signer.
        expect(kinds.filter((kind) => kind === 'commitRequest')).toHaveLength(4);
        expect(kinds.filter((kind) => kind === 'package')).toHaveLength(2);
      }
    },
  );

  it('adds only the round trip to the timeout for a dead signer', () => {
    const { sharesMs } = withLatency(withRoundTrip(SIGNING_TIMING, 2), [10, 12, 11], 2);
    expect(sharesMs).toBe(242);
  });
});
