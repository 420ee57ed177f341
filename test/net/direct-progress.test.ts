/** Large frames between two direct channels, on a simulated slow link with a fake clock. */
import { setImmediate } from 'node:timers/promises';
import type { Stream } from '@libp2p/interface';
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { type ChannelDeps, DirectChannel } from '../../src/net/direct/channel.ts';
import { quietLogger, testClock } from '../support/world.ts';

const PAGE = new Uint8Array(1_048_576);

class SlowStream extends EventTarget {
  status = 'open';
  #queued = Buffer.alloc(0);

  send(bytes: Uint8Array): boolean {
    this.#queued = Buffer.concat([this.#queued, bytes]);
    return this.#queued.length < 16_384;
  }

  abort(): void {
    this.status = 'aborted';
  }

  deliver(to: SlowStream, bytes: number): void {
    const data = this.#queued.subarray(0, bytes);
    if (this.status !== 'open' || data.length === 0) return;
    this.#queued = this.#queued.subarray(bytes);
    to.dispatchEvent(new MessageEvent('message', { data }));
    if (this.#queued.length === 0) this.dispatchEvent(new Event('drain'));
  }
}

/** Requests a page for each topic at once. @returns the length of each response, or its error. */
async function fetchPages(bytesPerSecond: number, topics: readonly string[]) {
  const clock = testClock();
  const faults: string[] = [];
  const side = (self: string, peer: string) =>
    new DirectChannel(
      {
        self: self as PeerId,
        peer: peer as PeerId,
        run: { boot: 1, instance: new Uint8Array(16).fill(self.charCodeAt(0)) },
        lastUsed: 0,
        session: { frames: 16, bytes: 8 * PAGE.length },
        inbox: { items: 16, bytes: 8 * PAGE.length, slowMs: 5_000 },
        link: { helloMs: 10_000, frameMs: 30_000 },
      },
      {
        clock,
        log: quietLogger,
        counters: {},
        dispatcher: { dispatch: () => PAGE },
        onFrames() {},
        onLiveChange() {},
        onFault: ({ message }: Error) => faults.push(message),
      } as unknown as ChannelDeps,
    );
  const [client, near, far] = [side('a', 'b'), new SlowStream(), new SlowStream()];
  client.adopt(near as unknown as Stream, 'self');
  side('b', 'a').adopt(far as unknown as Stream, 'peer');
  const pass = async (seconds: number): Promise<void> => {
    for (let i = 0; i < seconds; i++) {
      near.deliver(far, bytesPerSecond);
      far.deliver(near, bytesPerSecond);
      await setImmediate();
      clock.advance(1_000);
    }
  };
  await pass(1);
  const results = topics.map((topic) =>
    client.request(topic, new Uint8Array(), 5_000).then(
      ({ length }) => length,
      ({ message }: Error) => message,
    ),
  );
  await pass(100);
  return { results: await Promise.all(results), faults };
}

it('delivers pages at 256 kbit/s, including one that waits behind another', async () => {
  expect(await fetchPages(32_000, ['versions/get', 'jobs/chunk'])).toEqual({
    results: [PAGE.length, PAGE.length],
    faults: [],
  });
});

it.each(['mpc/fetch', 'mpc/change', 'mpc/receipts'])(
  'waits for a slow response to %s',
  async (topic) => {
    expect((await fetchPages(32_000, [topic])).results).toEqual([PAGE.length]);
  },
);

it('keeps the total timeout of other requests', async () => {
  const { results } = await fetchPages(32_000, ['versions/claim']);
  expect(results).toEqual(['versions/claim request to b timed out']);
});

it('ends the request and the stream of a peer that trickles, and states the rate', async () => {
  const tooSlow = [expect.stringMatching(/too slow: .*KiB\/s/)];
  expect(await fetchPages(2_048, ['mpc/certs'])).toEqual({ results: tooSlow, faults: tooSlow });
});
