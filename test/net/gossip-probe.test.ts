/** Tests the gossip probe, which checks that announcements reach other members. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { GossipProbe } from '../../src/net/gossip-probe.ts';

function world(names: readonly string[]) {
  let now = 0;
  let online = names as readonly PeerId[];
  const clock = { now: () => now, wallMs: () => 1_000_000 + now };
  const probe = new GossipProbe({ clock: clock as never, candidates: () => online });
  return {
    probe,
    pass: (ms: number) => {
      now += ms;
    },
    leave: (name: string) => {
      online = online.filter((peer) => peer !== name);
    },
  };
}
const peer = (name: string) => name as PeerId;

it('probes the members in rotation and measures the round-trip time', () => {
  const { probe, pass } = world(['b', 'a']);
  const requested: unknown[] = [];
  for (let seq = 1; seq <= 3; seq++) {
    const named = probe.begin(seq);
    requested.push(named);
    pass(seq);
    probe.acknowledge(named ?? peer('nobody'), seq);
    pass(10_000);
  }
  expect(requested).toEqual(['a', 'b', 'a']);
  expect(probe.state).toMatchObject({ roundTripMs: 3, answeredAt: 1_020_006, silent: [] });
});

it('lists unresponsive members until a probe succeeds', () => {
  const { probe, pass } = world(['a', 'b']);
  probe.begin(1);
  expect(probe.begin(2)).toBeUndefined();
  pass(5_000);
  expect(probe.begin(3)).toBe('b');
  pass(5_000);
  expect(probe.state).toMatchObject({ silent: ['a', 'b'], missed: 2, roundTripMs: undefined });
  // These acknowledgements are late or from the wrong member.
  probe.acknowledge(peer('b'), 3);
  probe.begin(4);
  probe.acknowledge(peer('b'), 4);
  probe.acknowledge(peer('a'), 3);
  expect(probe.state.silent).toEqual(['a', 'b']);
  probe.acknowledge(peer('a'), 4);
  expect(probe.state).toMatchObject({ silent: [], missed: 2, roundTripMs: 0 });
});

it('does not blame a member that disconnected, and sends no probe without candidates', () => {
  const { probe, pass, leave } = world(['a']);
  probe.begin(1);
  leave('a');
  pass(60_000);
  expect(probe.state.missed).toBe(0);
  expect(probe.begin(2)).toBeUndefined();
});

it('stops listing an unresponsive member once it disconnects', () => {
  const { probe, pass, leave } = world(['a']);
  for (const seq of [1, 2]) {
    probe.begin(seq);
    pass(5_000);
  }
  expect(probe.state.silent).toEqual(['a', 'a']);
  leave('a');
  expect(probe.state).toMatchObject({ silent: [], missed: 2 });
});
