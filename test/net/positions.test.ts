/** Tests in virtual time what a host makes of the positions in pings. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import type { Announcement } from '../../src/net/announcement.ts';
import { Positions } from '../../src/net/positions.ts';
import { epoch } from '../roster/support.ts';
import { testClock } from '../support/world.ts';

const [A, B, C] = ['a', 'b', 'c'] as [PeerId, PeerId, PeerId];

/** A host at epoch 3. An exchange with any member except A takes it to epoch 4. */
function host() {
  const clock = testClock();
  const state = { epoch: 3, announcement: undefined as Announcement | undefined };
  const exchanges: PeerId[] = [];
  const positions = new Positions({
    clock,
    own: () => ({ rosterEpoch: epoch(state.epoch) }),
    announced: () => state.announcement,
    async exchange(peer) {
      exchanges.push(peer);
      if (peer !== A) state.epoch = 4;
    },
  });
  const advance = async (ms: number): Promise<void> => {
    clock.advance(ms);
    await setImmediate();
  };
  return { positions, state, exchanges, advance };
}

it('encodes its position once, and again when it changes', () => {
  const { positions, state } = host();
  expect(positions.payload()).toBe(positions.payload());
  state.epoch = 4;
  expect(positions.payload()).toEqual(encode({ rosterEpoch: 4 }));
});

it('takes the position from the ping or announcement that arrived last', () => {
  const { positions, state } = host();
  state.announcement = { rosterEpoch: 1 } as Announcement;
  positions.receive(A, encode({ rosterEpoch: 3, term: 2 }));
  expect(positions.of(A)).toEqual({ rosterEpoch: 3, term: 2 });
  state.announcement = { rosterEpoch: 2 } as Announcement;
  expect(positions.of(A)?.rosterEpoch).toBe(2);
});

it('rejects a malformed position', () => {
  expect(() => host().positions.receive(A, encode({ rosterEpoch: -1 }))).toThrow(
    expect.objectContaining({ code: 'BAD_MESSAGE' }),
  );
});

it('syncs with one member after another until it has caught up', async () => {
  const { positions, exchanges, advance } = host();
  for (const peer of [A, B, C]) positions.receive(peer, encode({ rosterEpoch: 4 }));
  await advance(2_000);
  expect(exchanges).toEqual([A, B]);
});

it('does not sync if the entry arrives by itself', async () => {
  const { positions, state, exchanges, advance } = host();
  positions.receive(B, encode({ rosterEpoch: 4 }));
  await advance(1_000);
  state.epoch = 4;
  await advance(10_000);
  expect(exchanges).toEqual([]);
});

it('syncs at most every 2 s with a member that keeps reporting later epochs', async () => {
  const { positions, exchanges, advance } = host();
  for (let ping = 0; ping < 100; ping++) {
    positions.receive(A, encode({ rosterEpoch: 10 + ping }));
    await advance(100);
  }
  expect(exchanges).toHaveLength(5);
});
