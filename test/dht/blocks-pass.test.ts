/** The amount of work with which a holder checks the replicas of large content. */

import { afterEach, describe, expect, it } from 'vitest';
import { contentPin } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { BlockClient } from '../../src/dht/blocks/client.ts';
import { BlockCounters } from '../../src/dht/blocks/counters.ts';
import { Holders } from '../../src/dht/blocks/holders.ts';
import { rootOf } from '../../src/dht/blocks/list.ts';
import { decodeBlockRequest, encodeBlockFrame } from '../../src/dht/blocks/wire.ts';
import { systemRandom as random } from '../../src/system/system.ts';
import { steadyClock as clock } from '../support/steady-clock.ts';
import { NONE_SLOW } from '../support/world.ts';
import {
  type BlockClusterOptions,
  type BlockNode,
  blockCluster,
  randomContent,
} from './blocks-support.ts';
import { stopAll } from './support.ts';

const POLL = { timeout: 30_000 };

let nodes: readonly BlockNode[] = [];

afterEach(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await stopAll();
});

describe('a check of the ends of blocks', () => {
  /** Replicates content to three other nodes, and returns a function that checks them. */
  async function setup(lastBlockBytes: number) {
    nodes = await blockCluster(4);
    const [self, ...others] = nodes as [BlockNode, ...BlockNode[]];
    const blocks = [LIMITS.chunkBytes, lastBlockBytes].map((size) => randomContent('ends', size));
    const { root, list } = await self.blocks.add(blocks);
    await self.blocks.ensure(root);
    const counters = new BlockCounters();
    const client = new BlockClient(
      { requestMs: 30_000, parallel: 4, holds: 2, waiting: 16 },
      {
        net: self.streams,
        direct: null,
        clock,
        counters,
        statementsFor: () => [],
        onStatements: async () => {},
      },
    );
    const holders = new Holders(
      { graceMs: 20_000 },
      { client, clock, random, counters, speed: NONE_SLOW },
    );
    return async () => {
      let reads = 0;
      const { held } = await holders.find({
        list,
        peers: others.map(({ id }) => id),
        wanted: 3,
        quorum: 3,
        signal: new AbortController().signal,
        check: 'ends',
        own: async (cid) => {
          reads++;
          return blocks.find((block) => contentPin(block) === cid);
        },
      });
      return { held: held.length, reads, received: counters.get('receivedBytes') };
    };
  }

  it.each([10, 5_000])('reads each sample once for all holders (last block: %i)', async (size) => {
    const check = await setup(size);
    const received = 3 * (1_024 + Math.min(size, 1_024));
    expect(await check()).toEqual({ held: 3, reads: 2, received });
  });

  it('does not count a holder that sends other bytes', async () => {
    const check = await setup(5_000);
    const faulty = nodes[1]!;
    faulty.serve = (peer, stream) => {
      // The first frame announces the raw data.
      let frames = 0;
      const write = (frame: Uint8Array): Promise<void> =>
        stream.write(frames++ === 0 ? frame : frame.map((byte) => byte ^ 1));
      return faulty.blocks.accept(peer, { ...stream, write });
    };
    expect(await check()).toMatchObject({ held: 2 });
  });
});

describe('a pass', () => {
  /**
   * Starts a pass over four contents, and reports a membership change during the first check. The
   * other node refuses the last content, so every pass ends with a check of it.
   * @returns the number of checks of each content, in the order of a pass.
   */
  async function changeDuringPass(options: BlockClusterOptions = {}): Promise<readonly number[]> {
    nodes = await blockCluster(2, { republishSoonMs: 20, ...options });
    const [self, other] = nodes as [BlockNode, BlockNode];
    const roots: string[] = [];
    for (const name of ['a', 'b', 'c', 'd']) {
      const { root } = await self.blocks.add([randomContent(name, 50_000)]);
      await self.blocks.ensure(root);
      roots.push(root);
    }
    roots.sort();
    const checks = roots.map(() => 0);
    await self.restart(async () => {
      other.serve = async (peer, stream) => {
        const frame = await stream.read();
        const request = decodeBlockRequest(frame);
        if (request.t === 'hold') {
          if (checks[0] === 0) self.blocks.membersChanged();
          const i = roots.indexOf(rootOf(request.list));
          checks[i]!++;
          if (i === 3) return stream.write(encodeBlockFrame({ t: 'busy' }));
        }
        return other.blocks.accept(peer, { ...stream, read: async () => frame });
      };
    });
    return checks;
  }

  it('skips only the contents that were verified since the last membership change', async () => {
    const checks = await changeDuringPass();
    await expect.poll(() => checks[3], POLL).toBe(2);
    expect(checks).toEqual([2, 1, 1, 2]);
    nodes[0]!.blocks.membersChanged();
    await expect.poll(() => checks[3], POLL).toBe(3);
    expect(checks).toEqual([3, 2, 2, 3]);
  });

  it('skips nothing if it is periodic', async () => {
    const checks = await changeDuringPass({ republishInterval: 50 });
    await expect.poll(() => checks[3], POLL).toBeGreaterThanOrEqual(3);
    expect(Math.min(...checks)).toBeGreaterThanOrEqual(2);
  });

  it('cancels the retry of content that it finds fully replicated', async () => {
    nodes = await blockCluster(2, { republishSoonMs: 20 });
    const [self, other] = nodes as [BlockNode, BlockNode];
    other.serve = async (_peer, stream) => stream.abort(new Error('away'));
    const { root } = await self.blocks.add([randomContent('queued', 50_000)]);
    await self.blocks.ensure(root);
    expect(self.blocks.status().backlog).toBe(1);
    other.serve = (peer, stream) => other.blocks.accept(peer, stream);
    self.blocks.membersChanged();
    await expect.poll(() => self.blocks.status().backlog, POLL).toBe(0);
    expect(other.blocks.has(root)).toBe(true);
  });
});
