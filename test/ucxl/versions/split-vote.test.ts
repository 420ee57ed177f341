/** Three of five voters write at once, just after a partition. Each has voted for itself. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { pause } from '../../../src/base/pause.ts';
import { ReservationClient } from '../../../src/ucxl/versions/conditional/reservation-client.ts';
import {
  type Reservation,
  stepReservation,
} from '../../../src/ucxl/versions/conditional/reservations.ts';
import type { Version } from '../../../src/ucxl/versions/store/version.ts';
import {
  decodeReserveRequest,
  encodeReserveResponse,
  type ReserveRequest,
  type ReserveResponse,
} from '../../../src/ucxl/versions/sync/wire.ts';
import { NONE_SLOW, quietLogger, testClock } from '../../support/world.ts';

const TIMEOUT_MS = 5_000;
const voters = [...'abcde'].map((name) => `12D3KooW${name.repeat(44)}` as PeerId);
const [a, b, c, d, e] = voters as [PeerId, PeerId, PeerId, PeerId, PeerId];

/** @param delayMs the time until a voter responds, or until a request to `a` or `b` fails. */
async function race(delayMs: (writer: PeerId, voter: PeerId) => number): Promise<string[]> {
  const clock = testClock();
  const held = new Map<PeerId, Reservation | undefined>();
  const vote = async (
    voter: PeerId,
    by: PeerId,
    { id, ends }: ReserveRequest,
  ): Promise<ReserveResponse> => {
    const { state, reply } = stepReservation(
      held.get(voter),
      ends ? { type: 'end', by, id } : { type: 'claim', by, id, status: 'old', now: clock.now() },
    );
    held.set(voter, state);
    await pause(clock, delayMs(by, voter));
    if (voter === a || voter === b) throw new Error('unreachable');
    return {
      answer: reply === 'claimed' ? reply : 'yes',
      by: state?.by ?? null,
      versions: [],
      status: { epoch: 0, members: 0, voters: 0 },
    };
  };
  const results = [c, d, e].map((self, i) => {
    const client = new ReservationClient({
      speed: NONE_SLOW,
      self,
      clock,
      log: quietLogger,
      voter: {
        vote: (by, request) => vote(self, by, request),
        accept: async () => 'no',
        confirms: async () => true,
      },
      direct: {
        connected: () => voters,
        async request(peer, _topic, body) {
          await pause(clock, 1);
          return encodeReserveResponse(await vote(peer, self, decodeReserveRequest(body)));
        },
      },
      roster: () => [{ members: voters, voters }],
      status: () => ({ epoch: 0, members: 0, voters: 0 }),
      timeoutMs: () => TIMEOUT_MS,
      ingest: async () => {},
      open: () => Promise.reject(new Error('no voter returns a proposal')),
    });
    const version = { at: 'ucxl://shared:a@b:c/d', seq: 1, id: `${i}`.repeat(64), parents: [] };
    return client
      .reserve(version as unknown as Version, { isReplicated: true, round: 1 })
      .then(({ state }) => state);
  });
  for (let ms = 0; ms < 4 * TIMEOUT_MS; ms += 10) {
    await setImmediate();
    clock.advance(10);
  }
  return Promise.all(results);
}

it('has a winner although the losers are still waiting for unreachable voters', async () => {
  const results = await race((writer, voter) =>
    writer !== c && [a, b].includes(voter) ? TIMEOUT_MS : 1,
  );
  expect(results).toEqual(['granted', 'claimed', 'claimed']);
});

it('has a winner although the first reachable voter responds last', async () => {
  const results = await race((writer, voter) => (writer === c && voter === c ? 100 : 1));
  expect(results).toEqual(['granted', 'claimed', 'claimed']);
});
