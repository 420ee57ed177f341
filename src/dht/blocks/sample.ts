/**
 * Checks whether a member has large content, without asking it to hold the content. It fetches and
 * verifies the last block, which a holder receives last, and one other block at random.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { Env } from '../../base/ports.ts';
import { BlockClient, type FetchResult, partialBlock } from './client.ts';
import { BlockCounters } from './counters.ts';
import { type BlockList, chunkSize } from './list.ts';
import type { BlockNet } from './wire.ts';

/** @throws the reason of `signal` if it aborts. */
export type SampleBlocks = (
  peer: PeerId,
  list: BlockList,
  signal: AbortSignal,
) => Promise<FetchResult>;

export function blockSampler(
  net: BlockNet,
  { clock, random }: Pick<Env, 'clock' | 'random'>,
): SampleBlocks {
  const client = new BlockClient(
    { requestMs: 10_000, parallel: 1, holds: 1, waiting: 16 },
    {
      net,
      direct: null,
      clock,
      // Most members lack the blocks, which must not count as a fault in the metrics.
      counters: new BlockCounters(),
      statementsFor: () => undefined,
      onStatements: async () => {},
    },
  );
  return (peer, list, signal) => {
    const { chunks } = list;
    const [high = 0, low = 0] = random.bytes(2);
    const picked = new Set([chunks.length - 1, (high * 256 + low) % chunks.length]);
    const blocks = [...picked].map((i) => partialBlock(chunks[i] ?? '', chunkSize(list, i)));
    return client.fetchBlocks(peer, blocks, () => {}, signal);
  };
}
