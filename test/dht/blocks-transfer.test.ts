/** Failover and pipelining of a block transfer. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { Semaphore } from '../../src/base/semaphore.ts';
import type { BlockClient, PartialBlock } from '../../src/dht/blocks/client.ts';
import { Transfer } from '../../src/dht/blocks/transfer.ts';
import { systemRandom } from '../../src/system/system.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { testClock } from '../support/world.ts';

it('resumes only one of several identical blocks when a provider fails in the middle of it', async () => {
  const asked: number[][] = [];
  const fetchBlocks: BlockClient['fetchBlocks'] = async (_peer, blockData, take) => {
    asked.push(blockData.map(({ filled }) => filled));
    if (asked.length === 1) {
      for (const block of blockData.slice(0, 1)) block.filled = 5;
      return 'silent';
    }
    for (const block of blockData as readonly PartialBlock[]) {
      block.bytes.fill(7);
      take(block);
    }
    return 'done';
  };
  async function* providers(): AsyncGenerator<PeerId> {
    yield* ['a', 'b'] as PeerId[];
  }
  const transfer = new Transfer(
    { size: 3 * LIMITS.chunkBytes, chunks: ['same', 'same', 'same'] },
    providers(),
    {
      client: { fetchBlocks } as BlockClient,
      clock: steadyClock,
      random: systemRandom,
    },
  );
  const came: Uint8Array[] = [];
  const signal = AbortSignal.timeout(5_000);
  for await (const bytes of transfer.fetch([0, 1, 2], signal)) came.push(bytes);
  expect(asked).toEqual([
    [0, 0, 0],
    [5, 0, 0],
  ]);
  expect(new Set(came).size).toBe(3);
});

it('drops a provider for a corrupt block, even if another request has just failed', async () => {
  let calls = 0;
  const fetchBlocks: BlockClient['fetchBlocks'] = async (_peer, blocks, take, _signal, onBytes) => {
    const call = ++calls;
    await new Promise(setImmediate);
    onBytes?.(LIMITS.chunkBytes);
    // Calls 2 to 4 are pipelined. The first of them is interrupted, which costs no strike.
    if (call === 2) return 'silent';
    if (call === 3) return 'wrong';
    for (const block of blocks) take(block);
    return 'done';
  };
  async function* providers(): AsyncGenerator<PeerId> {
    yield 'a' as PeerId;
  }
  const indexes = [...new Array(80).keys()];
  const client = { fetchBlocks, pipelines: new Semaphore(1, 0) } as BlockClient;
  const transfer = new Transfer(
    { size: indexes.length * LIMITS.chunkBytes, chunks: indexes.map(String) },
    providers(),
    { client, clock: testClock(), random: systemRandom },
  );
  const blocks = transfer.fetch(indexes, new AbortController().signal);
  await expect(Array.fromAsync(blocks, () => 0)).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

it('pipelines requests on a fast link, and counts their joint failure once', async () => {
  const pipelines = new Semaphore(1, 0);
  let [calls, running, most] = [0, 0, 0];
  const fetchBlocks: BlockClient['fetchBlocks'] = async (_peer, blocks, take, _signal, onBytes) => {
    const call = ++calls;
    most = Math.max(most, ++running);
    await new Promise(setImmediate);
    running--;
    if (call >= 2 && call <= 4) return 'silent';
    for (const block of blocks) {
      block.bytes[0] = Number(block.cid);
      onBytes?.(block.bytes.length);
      take(block);
    }
    return 'done';
  };
  async function* providers(): AsyncGenerator<PeerId> {
    yield 'a' as PeerId;
  }
  const indexes = [...new Array(80).keys()];
  const transfer = new Transfer(
    { size: indexes.length * LIMITS.chunkBytes, chunks: indexes.map(String) },
    providers(),
    { client: { fetchBlocks, pipelines } as BlockClient, clock: testClock(), random: systemRandom },
  );
  const blocks = transfer.fetch(indexes, new AbortController().signal);
  expect(await Array.fromAsync(blocks, (bytes) => bytes[0])).toEqual(indexes);
  expect({ most, permits: pipelines.running }).toEqual({ most: 3, permits: 0 });
});
