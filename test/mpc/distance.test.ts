/** Which holders count as near, and the timeouts of a session over slow connections. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { distances, slowestOfNearestMs } from '../../src/mpc/distance.ts';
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

describe('the distance of holders', () => {
  it('is the same for all near ones, and greater for those far away', () => {
    expect(alike([2, 6, 3, 120])).toEqual([1, 2, 3]);
    expect(alike([40, 41, 50, 120])).toEqual([1, 2, 3]);
    const far = distances(PEERS, 2, at(2, 120, 90, 3));
    expect(far.get(peer(3))).toBeLessThan(far.get(peer(2)) ?? 0);
  });

  it('is the same for all when all are equally far, all are needed, or none was measured', () => {
    expect(alike([120, 121, 119, 125])).toEqual([1, 2, 3, 4]);
    expect(alike([2, 3, 120, 125], 3)).toEqual([1, 2, 3, 4]);
    expect(alike([])).toEqual([1, 2, 3, 4]);
    expect(alike([3, null, 2, 4])).toEqual([1, 3, 4]);
    expect(slowestOfNearestMs(PEERS, 2, at())).toBe(0);
  });
});

describe('a signature', () => {
  it.each([2, 120, 300, 500])('succeeds at the first attempt with %i ms round trips', (ms) => {
    for (const pace of [undefined, [ms + 10]]) {
      const net = new Net({ threshold: 3, n: 5 });
      net.timing = () => withLatency(withRoundTrip(SIGNING_TIMING, ms), pace, ms);
      net.wire = ({ envelope }) => [{ envelope, delayMs: ms / 2 }];
      const message = utf8Bytes('far away');
      const sealed = net.proposal(peer(1), message);
      net.beginAll(sealed, message, ms / 2);
      net.run();
      expect(net.completion(peer(1), sealed.sid).attempts).toBe(1);
      const kinds = net.sent.map(({ sid, envelope }) => net.heard(sid, envelope).kind);
      // One request for commitments to each other holder, and one package to each other signer.
      expect(kinds.filter((kind) => kind === 'commitRequest')).toHaveLength(4);
      expect(kinds.filter((kind) => kind === 'package')).toHaveLength(2);
    }
  });

  it('waits no longer for a dead signer when round trips take 2 ms', () => {
    const { sharesMs } = withLatency(withRoundTrip(SIGNING_TIMING, 2), [10, 12, 11], 2);
    expect(sharesMs).toBe(242);
  });
});
