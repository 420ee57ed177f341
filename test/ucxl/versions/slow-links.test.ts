/** Replication of small contents over links of limited bandwidth, with a fake clock. */
import { expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { MAX_RESPONSE_BYTES, TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

/** Limits the rate of a host's topic. @returns the bytes of each request with its response. */
function throttle(lan: TestLan, host: TestHost, topic: string, bytesPerMs: number): number[] {
  const sizes: number[] = [];
  let unsent = 0;
  lan.override(host, topic, (honest) => async (from, body) => {
    const response = await honest(from, body);
    unsent = body.length + (response?.length ?? 0);
    sizes.push(unsent);
    return response;
  });
  lan.latency = async () => {
    const ms = Math.ceil(unsent / bytesPerMs);
    unsent = 0;
    lan.clock.advance(ms);
  };
  return sizes;
}

const putFiles = (host: TestHost, count: number, size: number) =>
  Promise.all(
    Array.from({ length: count }, (_, n) =>
      putText(host, String(n).padEnd(size), { at: `${PAGE}/${n}` }),
    ),
  );

async function largestPage(bytesPerMs: number): Promise<number> {
  const lan = new TestLan();
  const first = await lan.add('first');
  await putFiles(first, 200, 8_000);
  const sizes = throttle(lan, first, TOPICS.get, bytesPerMs);
  const late = await lan.add('late');
  await late.exchange.antiEntropy.sync(first.signer.peerId);
  expect(late.contents.usage.bytes).toBe(first.contents.usage.bytes);
  return Math.max(...sizes);
}

it.each([
  ['256 kbit/s', 32, 1_100],
  ['4 Mbit/s', 500, 400],
])('a catch-up at %s occupies the link only briefly', async (_, bytesPerMs, maxMs) => {
  expect((await largestPage(bytesPerMs)) / bytesPerMs).toBeLessThan(maxMs);
});

it('pages grow to their full size on a fast link', async () => {
  expect(await largestPage(100_000)).toBeGreaterThan(MAX_RESPONSE_BYTES);
});

it('a batch of pushed contents gets the time that it takes at 80 kbit/s', async () => {
  const lan = new TestLan();
  const first = await lan.add('first');
  const sizes = throttle(lan, await lan.add('second'), TOPICS.push, 10);
  const results = await putFiles(first, 4, 30_000);
  expect(sizes).toHaveLength(1);
  expect(results.map(({ holders }) => holders.length)).toEqual([2, 2, 2, 2]);
});

it('a burst of writes at 256 kbit/s is pushed in small parts after the first batch', async () => {
  const lan = new TestLan();
  const first = await lan.add('first');
  const sizes = throttle(lan, await lan.add('second'), TOPICS.push, 32);
  const results = await putFiles(first, 30, 30_000);
  expect(results.filter(({ holders }) => holders.length < 2)).toEqual([]);
  expect(Math.max(...sizes.slice(1))).toBeLessThan(32_768);
});

it('a burst of writes waits for only one timeout of a silent peer', async () => {
  const lan = new TestLan();
  const first = await lan.add('first');
  let requests = 0;
  lan.override(await lan.add('second'), TOPICS.push, () => async () => {
    requests++;
    await new Promise(setImmediate);
    throw new BzzzError('TIMEOUT', 'timed out');
  });
  await putFiles(first, 30, 30_000);
  expect(requests).toBe(1);
});

it('fetches contents for longer than the idle timeout of a minute', async () => {
  const lan = new TestLan();
  const first = await lan.add('first');
  await putFiles(first, 50, 30_000);
  throttle(lan, first, TOPICS.get, 10);
  const { fetcher } = (await lan.add('late')).exchange;
  const pins = Array.from({ length: 50 }, (_, n) => contentPin(utf8Bytes(`${n}`.padEnd(30_000))));
  const found = await fetcher.findAll(new Set(pins), new Set(), new AbortController().signal);
  expect(found.size).toBe(50);
});

it.each([
  [500, 'quorum'],
  [60_000, 'local'],
])("a write that must wait %i ms for a peer's rate limit reaches %s", async (waitMs, ack) => {
  const lan = new TestLan();
  const [writer, peer] = [await lan.add('writer'), await lan.add('peer')];
  const endMs = lan.clock.now() + waitMs;
  lan.override(peer, TOPICS.push, (honest) => (from, body) => {
    if (lan.clock.now() >= endMs) return honest(from, body);
    throw new BzzzError('BUSY', 'too fast', { details: { waitMs } });
  });
  expect(await lan.runUntilSettled(putText(writer, 'text'))).toMatchObject({ ack });
});
