/** The pacer on a simulated uplink with an unlimited buffer, which several connections share. */
import { describe, expect, it } from 'vitest';
import { Pacer } from '../../src/net/wire/pacer.ts';
import { testClock } from '../support/world.ts';

const FRAME_BYTES = 65_280;
const STEP_MS = 2;
const never = new AbortController().signal;

function uplink(initial: { mbit: number; rttMs: number; connections: number }) {
  const link = { ...initial };
  const clock = testClock();
  let [freeAt, sent, longestWaitMs] = [0, 0, 0];
  const waitMs = () => Math.max(0, freeAt - clock.now());
  const ping = () => new Promise<void>((pong) => void clock.after(waitMs() + link.rttMs, pong));
  const send = async (pacer: Pacer) => {
    for (;;) {
      const bytes = await pacer.take(FRAME_BYTES, never);
      freeAt = clock.now() + waitMs() + bytes / (125 * link.mbit);
      longestWaitMs = Math.max(longestWaitMs, waitMs());
      sent += bytes;
    }
  };
  for (let i = 0; i < link.connections; i++) void send(new Pacer(clock, ping));
  /** Returns the used share of the link, and the longest that a heartbeat would have waited. */
  const run = async (seconds: number) => {
    [sent, longestWaitMs] = [0, 0];
    for (let ms = 0; ms < 1_000 * seconds; ms += STEP_MS) {
      await new Promise(process.nextTick);
      clock.advance(STEP_MS);
    }
    return { used: sent / (125_000 * link.mbit * seconds), longestWaitMs };
  };
  return { link, run };
}

describe('a transfer', () => {
  it.each([
    { mbit: 1, rttMs: 2, connections: 2, maxWaitMs: 400 },
    { mbit: 4, rttMs: 2, connections: 4, maxWaitMs: 400 },
    { mbit: 100, rttMs: 2, connections: 1, maxWaitMs: 150 },
    { mbit: 100, rttMs: 100, connections: 1, maxWaitMs: 400 },
    { mbit: 4, rttMs: 100, connections: 2, maxWaitMs: 500 },
  ])('fills $mbit Mbit/s at $rttMs ms, and keeps the queue short', async (row) => {
    const { used, longestWaitMs } = await uplink(row).run(40);
    expect(used).toBeGreaterThan(0.85);
    expect(longestWaitMs).toBeLessThan(row.maxWaitMs);
  });

  it('adapts to a link that becomes slower', async () => {
    const { link, run } = uplink({ mbit: 40, rttMs: 2, connections: 2 });
    await run(3);
    link.mbit = 4;
    await run(8);
    expect((await run(10)).longestWaitMs).toBeLessThan(400);
  });

  it('is not starved by a delay that it does not cause', async () => {
    const { link, run } = uplink({ mbit: 10, rttMs: 2, connections: 1 });
    await run(3);
    link.rttMs = 200;
    await run(8);
    expect((await run(10)).used).toBeGreaterThan(0.8);
  });

  it('can be aborted while the peer ignores the ping', async () => {
    const pacer = new Pacer(testClock(), () => new Promise(() => {}));
    expect(await pacer.take(FRAME_BYTES, never)).toBeLessThan(FRAME_BYTES);
    const stop = new AbortController();
    const waiting = pacer.take(1, stop.signal);
    stop.abort(new Error('closed'));
    await expect(waiting).rejects.toThrow('closed');
  });
});
