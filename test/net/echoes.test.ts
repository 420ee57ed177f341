/** The round trip of announcements: how long, how long ago, and who was silent. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { Echoes } from '../../src/net/echoes.ts';

function world(names: readonly string[]) {
  let now = 0;
  let there = names as readonly PeerId[];
  const clock = { now: () => now, wallMs: () => 1_000_000 + now };
  const echoes = new Echoes({ clock: clock as never, candidates: () => there });
  return {
    echoes,
    pass: (ms: number) => {
      now += ms;
    },
    leave: (name: string) => {
      there = there.filter((peer) => peer !== name);
    },
  };
}
const peer = (name: string) => name as PeerId;

it('measures each member in turn', () => {
  const { echoes, pass } = world(['b', 'a']);
  const asked: unknown[] = [];
  for (let seq = 1; seq <= 3; seq++) {
    const named = echoes.ask(seq);
    asked.push(named);
    pass(seq);
    echoes.heard(named ?? peer('nobody'), seq);
    pass(10_000);
  }
  expect(asked).toEqual(['a', 'b', 'a']);
  expect(echoes.state).toMatchObject({ roundTripMs: 3, answeredAt: 1_020_006, silent: [] });
});

it('names who was silent, until somebody answers', () => {
  const { echoes, pass } = world(['a', 'b']);
  echoes.ask(1);
  expect(echoes.ask(2)).toBeUndefined();
  pass(5_000);
  expect(echoes.ask(3)).toBe('b');
  pass(5_000);
  expect(echoes.state).toMatchObject({ silent: ['a', 'b'], missed: 2, roundTripMs: undefined });
  // Late, or of somebody else.
  echoes.heard(peer('b'), 3);
  echoes.ask(4);
  echoes.heard(peer('b'), 4);
  echoes.heard(peer('a'), 3);
  expect(echoes.state.silent).toEqual(['a', 'b']);
  echoes.heard(peer('a'), 4);
  expect(echoes.state).toMatchObject({ silent: [], missed: 2, roundTripMs: 0 });
});

it('does not count a member that left, and asks nobody where nobody is', () => {
  const { echoes, pass, leave } = world(['a']);
  echoes.ask(1);
  leave('a');
  pass(60_000);
  expect(echoes.state.missed).toBe(0);
  expect(echoes.ask(2)).toBeUndefined();
});

it('stops naming a silent member once it is gone', () => {
  const { echoes, pass, leave } = world(['a']);
  for (const seq of [1, 2]) {
    echoes.ask(seq);
    pass(5_000);
  }
  expect(echoes.state.silent).toEqual(['a', 'a']);
  leave('a');
  expect(echoes.state).toMatchObject({ silent: [], missed: 2 });
});
