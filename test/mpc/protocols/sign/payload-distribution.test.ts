/** How long a requester waits for a holder to download a large message. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { BzzzError } from '../../../../src/base/errors.ts';
import type { SignContext } from '../../../../src/mpc/protocols/sign/context.ts';
import { PayloadDistribution } from '../../../../src/mpc/protocols/sign/payload-distribution.ts';
import { wire } from '../../../../src/mpc/runtime/wire.ts';
import type { KeyInfo } from '../../../../src/mpc/types.ts';
import { testClock } from '../../../support/world.ts';

const MIB = 1_048_576;
const parties = [{ peerId: 'a' }, { peerId: 'b' }];
const KEY = { keyId: 'cd'.repeat(32), name: 'k', threshold: 2, parties } as unknown as KeyInfo;

/** @param haveAt how much of the 3 MiB the holder reports after so many seconds. */
async function distribute(haveAt: (seconds: number) => number) {
  const clock = testClock();
  const request = async () => {
    const have = haveAt(clock.now() / 1_000);
    return wire.progress({ have, isHere: have >= 3 * MIB });
  };
  const direct = { request, connected: () => ['b'], send: async () => {} };
  const reach = { isReady: () => true, isSlow: () => false, roundTrip: () => 1 };
  const context = { self: 'a', deps: { clock, direct, reach } } as unknown as SignContext;
  const over = new AbortController();
  const outcome = new PayloadDistribution(KEY, Uint8Array.of(1), {}, context)
    .start(over.signal)
    .then(
      () => 'ready',
      ({ message }: Error) => message,
    )
    .finally(() => over.abort());
  while (!over.signal.aborted && clock.now() < 600_000) {
    await setImmediate();
    clock.advance(1_000);
  }
  over.abort();
  return { outcome: await outcome, seconds: clock.now() / 1_000 };
}

it('waits for a holder that shares a link of 256 kbit/s with another', async () => {
  const { outcome } = await distribute((seconds) => MIB * Math.floor(seconds / 66));
  expect(outcome).toBe('ready');
});

it('gives up on a holder that trickles, and states the rate', async () => {
  const { outcome } = await distribute((seconds) => MIB + seconds);
  expect(outcome).toMatch(/too slow.*KiB\/s/);
});

it('gives up sooner on a holder that does not respond', async () => {
  const { outcome, seconds } = await distribute(() => {
    throw new BzzzError('TIMEOUT', 'timed out');
  });
  expect(outcome).toMatch('has stalled');
  expect(seconds).toBeLessThan(20);
});
