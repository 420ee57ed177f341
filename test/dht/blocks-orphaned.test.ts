/**
 * Orphaned content is large content whose author was removed from the roster. Each host's operator
 * deletes it separately.
 */
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import {
  type BlockClusterOptions,
  type BlockNode,
  blockCluster,
  randomContent,
} from './blocks-support.ts';
import { stopAll } from './support.ts';

const SIZE = 300_000;
const away: BlockNode['serve'] = async (_peer, stream) => stream.abort(new Error('away'));

const removed = new Set<PeerId>();
let nodes: readonly BlockNode[] = [];
afterEach(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await stopAll();
  removed.clear();
});

const open = async (n: number, options?: BlockClusterOptions): Promise<void> => {
  nodes = await blockCluster(n, { ...options, removed });
};
const at = (i: number): BlockNode => nodes[i]!;
const holders = (root: string): readonly number[] =>
  nodes.flatMap(({ id, blocks }, i) => (!removed.has(id) && blocks.has(root) ? [i] : []));

async function put(writer: number): Promise<string> {
  const { root } = await at(writer).blocks.add([randomContent('left', SIZE)]);
  await at(writer).blocks.ensure(root);
  return root;
}

/**
 * Removes a node from the roster.
 * @returns a function that restores it.
 */
function remove(i: number): () => void {
  const { id, serve } = at(i);
  removed.add(id);
  at(i).serve = away;
  return () => {
    removed.delete(id);
    at(i).serve = serve;
  };
}

const withoutStatements = async (disk: KeyValue): Promise<void> => {
  for await (const [key] of disk.entries('w/')) await disk.del(key);
};

describe('orphaned content', () => {
  it('is deleted on each host separately, and does not come back from other holders', async () => {
    await open(3);
    const root = await put(0);
    expect(at(1).blocks.own.listOrphaned()).toEqual([]);
    remove(0);
    const [first, second] = [at(1), at(2)];
    expect(first.blocks.own.listOrphaned()).toMatchObject([{ root, storedBy: [at(0).id] }]);
    const none = { kept: [], away: [] };
    const response = await first.blocks.unpin(root);
    expect(response).toEqual({ ...none, gone: [first.id], held: [second.id] });
    expect(first.blocks.status()).toMatchObject({ contents: 0, usedBytes: 0 });
    await first.restart();
    for (let i = 0; i < 2; i++) {
      expect(await second.blocks.ensure(root)).toMatchObject({ holders: [second.id], pending: 0 });
    }
    expect(second.blocks.status()).toMatchObject({ contents: 1, backlog: 0 });
    expect(await second.blocks.unpin(root)).toEqual({ ...none, gone: [second.id], held: [] });
    expect(holders(root)).toEqual([]);
  });

  it('is accepted again if its owner returns, or if a member stores it', async () => {
    await open(3);
    const root = await put(0);
    const comesBack = remove(0);
    await at(1).blocks.unpin(root);
    comesBack();
    await at(0).blocks.ensure(root);
    expect(holders(root)).toEqual([0, 1, 2]);
    await expect(at(1).blocks.unpin(root)).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
    remove(0);
    // Content that was unpinned earlier is accepted again by a host that has lost it since.
    await at(1).blocks.drop(root);
    await at(2).blocks.ensure(root);
    expect(holders(root)).toEqual([1, 2]);
    await at(1).blocks.unpin(root);
    await put(2);
    expect(holders(root)).toEqual([1, 2]);
    expect(at(1).blocks.own.listOrphaned()).toEqual([]);
  });

  it('is deleted only on the host that also stored it and unpins it', async () => {
    await open(3);
    const root = await put(0);
    await put(1);
    remove(0);
    expect(await at(1).blocks.unpin(root)).toMatchObject({ gone: [at(1).id], held: [at(2).id] });
    expect(holders(root)).toEqual([2]);
  });

  it("counts against its former owner's quota on new holders", async () => {
    await open(4);
    const joins = remove(3);
    const root = await put(0);
    joins();
    remove(0);
    await at(1).blocks.ensure(root);
    expect(holders(root)).toEqual([1, 2, 3]);
    expect(at(3).blocks.usage.largest).toMatchObject({ owner: at(0).id });
    expect(at(3).blocks.own.listOrphaned()).toMatchObject([{ root, storedBy: [at(0).id] }]);
  });
});

it("shares one member's quota, and any excess counts as having an unknown author", async () => {
  await open(4, { store: { shareBytes: 1.5 * SIZE } });
  const joins = remove(3);
  for (const i of [0, 1]) {
    const { root } = await at(i).blocks.add([randomContent(`left by ${i}`, SIZE)]);
    await at(i).blocks.ensure(root);
  }
  joins();
  for (const i of [0, 1]) remove(i);
  for (const { root } of at(2).blocks.own.listOrphaned()) await at(2).blocks.ensure(root);
  const left = at(3)
    .blocks.own.listOrphaned()
    .map(({ storedBy }) => storedBy.length);
  expect(left.sort()).toEqual([0, 1]);
});

describe('content without a keep statement from its author', () => {
  it("is deleted on the host that unpins it, and kept on hosts that hold it at that host's request", async () => {
    await open(3);
    const root = await put(0);
    for (const node of nodes) await node.restart(withoutStatements);
    remove(0);
    await at(2).blocks.drop(root);
    await at(1).blocks.ensure(root);
    expect(await at(1).blocks.unpin(root)).toMatchObject({ held: [at(2).id] });
    expect(holders(root)).toEqual([2]);
    expect(at(2).blocks.own.listOrphaned()).toMatchObject([{ root, storedBy: [] }]);
    await at(2).blocks.unpin(root);
    expect(holders(root)).toEqual([]);
  });
});
