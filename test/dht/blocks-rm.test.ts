/** Unpinning large content (`bzzz rm`) across real libp2p nodes. */
import { afterEach, describe, expect, it } from 'vitest';
import { contentCid } from '../../src/base/codec.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { signStatement } from '../../src/dht/blocks/keep-statement.ts';
import { addressOf, removeContent } from '../../src/node/records/content.ts';
import { parseConcrete } from '../../src/ucxl/parse.ts';
import {
  type BlockClusterOptions,
  type BlockNode,
  blockCluster,
  CLUSTER_ID,
  drain,
  randomContent,
} from './blocks-support.ts';
import { stopAll, until } from './support.ts';

const SIZE = 300_000;

it('expands a bare pin into an address with that pin', () => {
  const pin = contentCid(randomContent('pinned', 1)).toString();
  const { temporal } = parseConcrete(addressOf(pin, 'lab'));
  expect(temporal).toEqual({ form: 'pin', cid: pin });
  expect(addressOf('ucxl://a:b@c:d/x', 'lab')).toBe('ucxl://a:b@c:d/x');
});

let nodes: readonly BlockNode[] = [];
afterEach(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await stopAll();
});

async function open(n: number, options?: BlockClusterOptions): Promise<void> {
  nodes = await blockCluster(n, options);
}

const at = (i: number): BlockNode => nodes[i]!;
const ids = (...which: number[]): readonly string[] => which.map((i) => at(i).id).sort();
/** Returns the indexes of the nodes that hold the content. */
const holders = (root: string): readonly number[] =>
  nodes.flatMap(({ blocks }, i) => (blocks.has(root) ? [i] : []));

/** Stores content on one node and replicates it to all reachable nodes. */
async function put(writer: number): Promise<string> {
  const { root } = await at(writer).blocks.add([randomContent('unpinned', SIZE)]);
  await at(writer).blocks.ensure(root);
  return root;
}

const withoutStatements = async (disk: KeyValue): Promise<void> => {
  for await (const [key] of disk.entries('w/')) await disk.del(key);
};

describe('unpinned content', () => {
  it('is deleted on all holders, and only the host that stored it can unpin it', async () => {
    await open(3);
    const root = await put(0);
    expect(holders(root)).toEqual([0, 1, 2]);
    const { list } = await at(0).blocks.add([randomContent('unpinned', SIZE)]);
    expect(at(0).blocks.own.list()).toMatchObject([{ root, size: SIZE }]);
    expect(at(1).blocks.own.list()).toEqual([]);
    await expect(at(1).blocks.unpin(root)).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
    expect(holders(root)).toEqual([0, 1, 2]);
    const { gone, ...rest } = await at(0).blocks.unpin(root);
    expect([...gone].sort()).toEqual(ids(0, 1, 2));
    expect(rest).toEqual({ kept: [], away: [], held: [] });
    for (const { blocks } of nodes) {
      expect(blocks.status()).toMatchObject({ contents: 0, usedBytes: 0 });
    }
    await expect(at(1).blocks.unpin(root)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(drain(at(1).blocks.read(list))).rejects.toThrow(/was deleted/);
    // Storing it again replicates it again.
    await put(0);
    expect(holders(root)).toEqual([0, 1, 2]);
  });

  it('is kept by all holders if another member stored it as well', async () => {
    await open(3);
    const root = await put(0);
    await put(1);
    const { kept } = await at(0).blocks.unpin(root);
    expect([...kept].sort()).toEqual(ids(0, 1, 2));
    expect(holders(root)).toEqual([0, 1, 2]);
    const { gone } = await at(1).blocks.unpin(root);
    expect([...gone].sort()).toEqual(ids(0, 1, 2));
  });

  it('is deleted by a holder that was offline, at its next pass', async () => {
    await open(3);
    const root = await put(0);
    const { serve } = at(2);
    at(2).serve = async (_peer, stream) => stream.abort(new Error('away'));
    expect((await at(0).blocks.unpin(root)).away).toEqual(ids(2));
    expect(holders(root)).toEqual([2]);
    // The writer is now offline, so the statement must come from another member.
    at(0).serve = async (_peer, stream) => stream.abort(new Error('away'));
    at(2).serve = serve;
    await at(2).restart();
    await at(2).blocks.ensure(root);
    expect(holders(root)).toEqual([]);
  });
});

describe('content stored by the first release', () => {
  it('is kept until the host that stored it unpins it', async () => {
    // All three nodes have it. Nodes 0 and 1 both stored it, node 0 while already holding it for
    // node 1.
    await open(3, { stored: (self) => self === at(0).id });
    const root = await put(1);
    for (const node of nodes) await node.restart(withoutStatements);
    expect(nodes.map(({ blocks }) => blocks.own.list().length)).toEqual([1, 1, 0]);
    await at(0).blocks.ensure(root);
    await at(1).blocks.unpin(root);
    expect(holders(root)).toEqual([0, 1, 2]);
    await at(0).blocks.unpin(root);
    expect(holders(root)).toEqual([]);
  });

  it('is also deleted by a holder that another holder recruited', async () => {
    await open(3);
    const root = await put(0);
    for (const node of nodes) await node.restart(withoutStatements);
    // Node 2 loses it and gets it back at node 1's request.
    await at(2).blocks.drop(root);
    await at(0).restart();
    at(0).serve = async (_peer, stream) => stream.abort(new Error('away'));
    await at(1).blocks.ensure(root);
    expect(holders(root)).toEqual([0, 1, 2]);
    const { gone } = await at(0).blocks.unpin(root);
    expect([...gone].sort()).toEqual(ids(0, 1, 2));
  });
});

it('a host can store content again after losing its own unpin statement', async () => {
  await open(2);
  const { root } = await at(0).blocks.add([randomContent('unpinned', SIZE)]);
  await at(0).restart(async (disk) => {
    for await (const [key] of disk.entries()) await disk.del(key);
  });
  // Its clock was ahead when it signed that statement.
  const fields = { root, keep: false, at: Date.now() + 1_000_000 };
  const { by, bytes } = signStatement(CLUSTER_ID, at(0).signer, fields);
  await at(1).restart((disk) => disk.put(`w/${root}/${by}`, bytes));
  await put(0);
  await at(0).blocks.ensure(root);
  expect(holders(root)).toEqual([0, 1]);
});

describe('content with a corrupt block and no other reachable holder', () => {
  const away: BlockNode['serve'] = async (_peer, stream) => stream.abort(new Error('away'));
  const withoutOneBlock = async (disk: KeyValue): Promise<void> => {
    for await (const [key] of disk.entries('h/')) {
      await disk.del(key);
      return;
    }
  };

  it('keeps its other blocks when a member asks this node to hold it', async () => {
    await open(3);
    const root = await put(0);
    await at(1).restart(withoutOneBlock);
    for (const i of [0, 2]) at(i).serve = away;
    expect((await at(2).blocks.ensure(root)).holders).toEqual([at(2).id]);
    expect(at(1).blocks.status()).toMatchObject({ contents: 1, incomplete: 1 });
  });

  it('is kept if this host stored it, even if another one asked for it first', async () => {
    // Incomplete content that is held only for others is dropped if it makes no progress between
    // two passes.
    await open(2, { republishSoonMs: 100, republishInterval: 300 });
    const root = await put(0);
    await put(1);
    let requestCount = 0;
    at(0).serve = (peer, stream) => {
      requestCount++;
      return away(peer, stream);
    };
    await at(1).restart(withoutOneBlock);
    await until(() => requestCount > 12);
    expect(at(1).blocks.own.list()).toMatchObject([{ root }]);
  });

  it('rejects a name that is not a pin', async () => {
    await open(1);
    await expect(removeContent(at(0), {} as never, 'beach.mp4')).rejects.toMatchObject({
      message: 'beach.mp4 does not identify any content',
      hint: expect.stringContaining('bzzz rm --list'),
    });
  });
});
