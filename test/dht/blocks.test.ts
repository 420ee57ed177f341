/** Storing, reading and repairing large content across real libp2p nodes. */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import type { WriteOptions } from '../../src/base/ports.ts';
import { holderOrder } from '../../src/dht/blocks/holder-order.ts';
import { decodeBlockList } from '../../src/dht/blocks/list.ts';
import {
  type BlockNode,
  blockCluster,
  digest,
  drain,
  inParts,
  MIB,
  randomContent,
  sentBytes,
} from './blocks-support.ts';
import { stopAll } from './support.ts';

const holdersOf = (nodes: readonly BlockNode[], root: string): readonly BlockNode[] =>
  nodes.filter(({ blocks }) => blocks.has(root));

let seven: readonly BlockNode[];

beforeAll(async () => {
  seven = await blockCluster(7);
});
afterAll(async () => {
  await Promise.all(seven.map((node) => node.stop()));
  await stopAll();
});

describe('large content', () => {
  it.each([
    ['1 MiB', MIB],
    ['20 MiB', 20 * MIB],
    ['one byte over a block', LIMITS.chunkBytes + 1],
  ])('of %s is stored on five members, and read by a sixth', async (name, size) => {
    const bytes = randomContent(name, size);
    const writer = seven[0]!;
    const { root, list, size: stored } = await writer.blocks.add(inParts(bytes));
    expect(stored).toBe(size);
    const outcome = await writer.blocks.ensure(root);
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
    expect(outcome.holders).toHaveLength(5);
    expect(
      holdersOf(seven, root)
        .map(({ id }) => id)
        .sort(),
    ).toEqual([...outcome.holders].sort());
    const reader = seven.find(({ blocks }) => !blocks.has(root))!;
    for (const { blocks } of [writer, reader]) {
      expect(await drain(blocks.read(list))).toEqual({ size, hash: digest(bytes) });
    }
  });

  it('made of identical blocks takes the space of one block', async () => {
    const { blocks } = seven[1]!;
    const before = blocks.status().usedBytes;
    const bytes = new Uint8Array(3 * LIMITS.chunkBytes);
    const { root, list } = await blocks.add([bytes]);
    await blocks.ensure(root);
    expect(blocks.status().usedBytes - before).toBe(LIMITS.chunkBytes);
    expect(await drain(seven[6]!.blocks.read(list))).toEqual({
      size: bytes.length,
      hash: digest(bytes),
    });
  });

  it('has the same pin however its input is chunked', async () => {
    const bytes = randomContent('name', MIB);
    const a = await seven[0]!.blocks.add(inParts(bytes, 1_000));
    const b = await seven[3]!.blocks.add([bytes]);
    expect(a.root).toBe(b.root);
    const { chunks, size } = decodeBlockList(a.list);
    expect([chunks.length, size]).toEqual([4, MIB]);
  });

  it('that is too large or empty is rejected and leaves nothing on disk', async () => {
    const { blocks } = seven[2]!;
    const before = blocks.status();
    const endless = function* (): Generator<Uint8Array> {
      for (;;) yield new Uint8Array(LIMITS.chunkBytes).fill(before.contents + 1);
    };
    await expect(blocks.add(endless())).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await expect(blocks.add([])).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    expect(blocks.status()).toEqual(before);
  });

  it('is deleted with all blocks that no other content uses', async () => {
    const { blocks } = seven[4]!;
    const before = blocks.status().usedBytes;
    const shared = randomContent('shared', LIMITS.chunkBytes);
    const one = await blocks.add([shared, randomContent('first', 1_000)]);
    const two = await blocks.add([shared, randomContent('second', 2_000)]);
    await blocks.drop(one.root);
    expect(blocks.has(one.root)).toBe(false);
    expect(blocks.has(two.root)).toBe(true);
    expect(blocks.status().usedBytes - before).toBe(LIMITS.chunkBytes + 2_000);
    await blocks.drop(two.root);
    expect(blocks.status().usedBytes).toBe(before);
  });

  it('that no member has is quickly reported as not found', async () => {
    const { list } = await seven[5]!.blocks.add([randomContent('lost', 300_000)]);
    await seven[5]!.blocks.drop(
      (await seven[5]!.blocks.add([randomContent('lost', 300_000)])).root,
    );
    await expect(drain(seven[6]!.blocks.read(list))).rejects.toMatchObject({
      code: 'NOT_FOUND',
      details: { asked: 6 },
    });
  });
});

describe('replication', () => {
  // For large content, a holder's database syncs for the pin and every 4 MiB.
  it.each([
    { size: 65_536, requests: 2, syncs: 2 },
    { size: 8 * MIB, requests: 3, syncs: 3 },
  ])('of $size bytes takes $requests requests', async (row) => {
    const nodes = await blockCluster(2);
    const [writer, holder] = nodes as [BlockNode, BlockNode];
    const batches = vi.spyOn(holder.level.db, 'batch');
    const puts = vi.spyOn(holder.level.db, 'put');
    const { root } = await writer.blocks.add([randomContent('counted', row.size)]);
    const progress: number[] = [];
    const outcome = await writer.blocks.ensure(root, undefined, (bytes) => progress.push(bytes));
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
    const options = [...batches.mock.calls, ...puts.mock.calls].map((call: unknown[]) =>
      call.at(-1),
    );
    expect({
      requests: writer.blocks.counters.get('served') + holder.blocks.counters.get('served'),
      syncs: options.filter((one) => (one as WriteOptions).sync === true).length,
      progress: progress.at(-1),
    }).toEqual({ requests: row.requests, syncs: row.syncs, progress: row.size });
    await Promise.all(nodes.map((node) => node.stop()));
  });
});

describe('twenty concurrent readers', () => {
  it('get all of the content without transferring any byte twice', async () => {
    const bytes = randomContent('twenty', 2 * MIB);
    const { root, list } = await seven[0]!.blocks.add(inParts(bytes));
    await seven[0]!.blocks.ensure(root);
    const reader = seven.find(({ blocks }) => !blocks.has(root))!;
    const before = sentBytes(seven);
    const all = Array.from({ length: 20 }, () => drain(reader.blocks.read(list)));
    for (const one of await Promise.all(all)) {
      expect(one).toEqual({ size: bytes.length, hash: digest(bytes) });
    }
    expect(sentBytes(seven) - before).toBe(20 * bytes.length);
  });
});

describe('holders that fail', () => {
  it('during a transfer are replaced without sending a byte twice', async () => {
    const nodes = await blockCluster(5);
    const bytes = randomContent('middle', 8 * MIB);
    const { root, list } = await nodes[0]!.blocks.add(inParts(bytes));
    await nodes[0]!.blocks.ensure(root);
    const reader = nodes[1]!;
    await reader.blocks.drop(root);
    const ids = nodes.map(({ id }) => id);
    const [nearest] = holderOrder(root, ids).filter((id) => id !== reader.id);
    const dying = nodes.find(({ id }) => id === nearest)!;
    // Fail in the middle of a block. Each block takes five frames.
    let frames = 0;
    dying.serve = (peer, stream) => {
      const write = async (frame: Uint8Array): Promise<void> => {
        if (++frames > 27) await dying.stop();
        await stream.write(frame);
      };
      return dying.blocks.accept(peer, { ...stream, write });
    };
    const before = sentBytes(nodes);
    const received = reader.blocks.counters.get('receivedBytes');
    const got = await drain(reader.blocks.read(list));
    expect(got).toEqual({ size: bytes.length, hash: digest(bytes) });
    expect(frames).toBeGreaterThan(27);
    // The transfer resumes at the same offset. Only the data in flight when the holder died is sent
    // again, which is at most one request.
    expect(reader.blocks.counters.get('receivedBytes') - received).toBe(bytes.length);
    const sentTwice = sentBytes(nodes) - before - bytes.length;
    expect(sentTwice).toBeLessThanOrEqual(LIMITS.blockWants * LIMITS.chunkBytes);
    await Promise.all(nodes.map((node) => node.stop()));
  });

  it('are replaced when any member checks the content', async () => {
    const bytes = randomContent('replaced', MIB);
    const nodes = await blockCluster(7);
    const { root, list } = await nodes[0]!.blocks.add(inParts(bytes));
    await nodes[0]!.blocks.ensure(root);
    const dead = holdersOf(nodes, root).slice(0, 3);
    await Promise.all(dead.map((node) => node.stop()));
    const alive = nodes.filter((node) => !dead.includes(node));
    const outsider = alive.find(({ blocks }) => !blocks.has(root))!;
    await expect(outsider.blocks.ensure(root)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const outcome = await outsider.blocks.ensure(root, list);
    // Four nodes are alive, and the one that runs the check holds nothing itself.
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 2 });
    expect(holdersOf(alive, root)).toHaveLength(3);
    await Promise.all(nodes.map((node) => node.stop()));
  });

  it('are replaced by the other holders, whose checks are cheap if nothing is missing', async () => {
    const nodes = await blockCluster(7, { republishSoonMs: 50 });
    const { root } = await nodes[0]!.blocks.add([randomContent('pass', MIB)]);
    await nodes[0]!.blocks.ensure(root);
    const before = holdersOf(nodes, root).slice(0, 5);
    const sent = sentBytes(nodes);
    for (const { blocks } of before) blocks.membersChanged();
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    // Sampling whole blocks between all holders would cost 10 MiB. The limit allows for one extra
    // holder.
    expect(sentBytes(nodes) - sent).toBeLessThan(4 * MIB);
    const dead = before.filter((node) => node !== nodes[0]).slice(0, 2);
    await Promise.all(dead.map((node) => node.stop()));
    const alive = nodes.filter((node) => !dead.includes(node));
    // All five survivors must now hold it. The two that were not holders may have received it as
    // substitutes for a slow holder, so drop it there first.
    const others = alive.filter((node) => !before.includes(node));
    for (const { blocks } of others) await blocks.drop(root);
    expect(others).toHaveLength(2);
    for (const { blocks } of alive) blocks.membersChanged();
    await expect
      .poll(() => holdersOf(alive, root).length, { timeout: 30_000 })
      .toBeGreaterThanOrEqual(5);
    await Promise.all(nodes.map((node) => node.stop()));
  });

  it('are replaced in the background', async () => {
    const nodes = await blockCluster(3, { retryMs: 50 });
    // At first no other node is reachable.
    for (const node of nodes.slice(1)) node.serve = async (_p, s) => s.abort(new Error('away'));
    const { root } = await nodes[0]!.blocks.add([randomContent('later', MIB)]);
    expect(await nodes[0]!.blocks.ensure(root)).toMatchObject({ ack: 'local', pending: 2 });
    expect(nodes[0]!.blocks.status().backlog).toBe(1);
    for (const node of nodes.slice(1)) node.serve = (p, s) => node.blocks.accept(p, s);
    await expect.poll(() => holdersOf(nodes, root).length, { timeout: 10_000 }).toBe(3);
    await Promise.all(nodes.map((node) => node.stop()));
  });
});
