/** Resuming a block transfer from another provider. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { BlockClient, PartialBlock } from '../../src/dht/blocks/client.ts';
import { Transfer } from '../../src/dht/blocks/transfer.ts';
import { systemRandom } from '../../src/system/system.ts';
import { steadyClock } from '../support/steady-clock.ts';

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
      await take(block);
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
