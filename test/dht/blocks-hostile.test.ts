/**
 * The block protocol against peers that send corrupt or malformed data, send too many requests, or
 * do not respond.
 */
import { CID } from 'multiformats/cid';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { contentCid } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { BlocksOptions } from '../../src/dht/blocks/blocks.ts';
import { holderOrder } from '../../src/dht/blocks/holder-order.ts';
import { decodeBlockList, encodeBlockList } from '../../src/dht/blocks/list.ts';
import { Retention } from '../../src/dht/blocks/retention.ts';
import {
  type BlockResponse,
  type BlockStream,
  DATA_BYTES,
  decodeBlockRequest,
  decodeBlockResponse,
  encodeBlockFrame,
  PULL_BLOCKS,
} from '../../src/dht/blocks/wire.ts';
import { encodeFrame } from '../../src/net/wire/frames.ts';
import { steadyClock } from '../support/steady-clock.ts';
import {
  type BlockClusterOptions,
  type BlockNode,
  blockCluster,
  digest,
  drain,
  inParts,
  MIB,
  randomContent,
  rawStream,
} from './blocks-support.ts';
import { stopAll, until } from './support.ts';

const CID_X = contentCid(Uint8Array.of(1, 2, 3, 4, 5));
const cidAt = (list: Uint8Array, i: number): CID => CID.parse(decodeBlockList(list).chunks[i]!);
const EMPTY = new Uint8Array(0);
const BIG = new Uint8Array(DATA_BYTES);

const open: BlockNode[] = [];
afterAll(async () => {
  await Promise.all(open.map((node) => node.stop()));
  await stopAll();
});

interface Fixture {
  readonly reader: BlockNode;
  /** The provider that is tried first. Each test makes it misbehave. */
  readonly bad: BlockNode;
  /** The provider that is tried second. */
  readonly good: BlockNode;
  readonly list: Uint8Array;
  readonly bytes: Uint8Array;
}

/** Creates three nodes: two hold the content and the third reads it. */
async function setup(options: BlockClusterOptions = {}, size = 2 * MIB): Promise<Fixture> {
  const nodes = await blockCluster(3, { replication: 3, ...options });
  open.push(...nodes);
  const bytes = randomContent(`scene ${open.length}`, size);
  const { root, list } = await nodes[0]!.blocks.add(inParts(bytes));
  await nodes[0]!.blocks.ensure(root);
  const ids = nodes.map(({ id }) => id);
  const [first, second, third] = holderOrder(root, ids).map(
    (id) => nodes.find((n) => n.id === id)!,
  );
  await third!.blocks.drop(root);
  return { reader: third!, bad: first!, good: second!, list, bytes };
}

/** Serves requests like an honest node, but passes each raw frame through `change`. */
const changingRaw =
  (node: BlockNode, change: (frame: Uint8Array) => Uint8Array) =>
  (peer: PeerId, stream: BlockStream): Promise<void> => {
    let n = 0;
    const write = (frame: Uint8Array) => stream.write(n++ === 0 ? frame : change(frame));
    return node.blocks.accept(peer, { ...stream, write });
  };

const flip = (bytes: Uint8Array): Uint8Array => bytes.map((byte) => byte ^ 1);

async function reads({ reader, list, bytes }: Fixture): Promise<void> {
  expect(await drain(reader.blocks.read(list))).toEqual({
    size: bytes.length,
    hash: digest(bytes),
  });
}

describe('a block provider', () => {
  it('that sends corrupt data is not used again', async () => {
    const at = await setup();
    let requestCount = 0;
    const lying = changingRaw(at.bad, flip);
    at.bad.serve = (peer, stream) => {
      requestCount++;
      return lying(peer, stream);
    };
    await reads(at);
    expect(requestCount).toBe(1);
    expect(at.reader.blocks.counters.get('wrong')).toBe(1);
    expect(at.good.blocks.counters.get('sentBytes')).toBeGreaterThanOrEqual(at.bytes.length);
  });

  it('that sends a corrupt start of a block does not get the next provider blamed', async () => {
    const at = await setup({ stepMs: 3_000 });
    at.bad.serve = async (_peer, stream) => {
      await stream.read();
      const bytes = new Uint8Array(1_000);
      await stream.write(encodeBlockFrame({ t: 'raw' }));
      await stream.write(bytes);
    };
    await reads(at);
    // The combined block is corrupt, so the honest provider is asked for all of it.
    expect(at.reader.blocks.counters.get('wrong')).toBeGreaterThan(0);
  });

  it('that does not respond costs at most two timeouts', async () => {
    const at = await setup({ stepMs: 3_000 });
    let requestCount = 0;
    at.bad.serve = async () => void requestCount++;
    const before = steadyClock.now();
    await reads(at);
    expect(requestCount).toBeGreaterThan(0);
    expect(requestCount).toBeLessThanOrEqual(2);
    expect(at.reader.blocks.counters.get('silent')).toBeGreaterThanOrEqual(requestCount);
    expect(steadyClock.now() - before).toBeLessThan(20_000);
  });

  it.each([
    ['invalid CBOR', Uint8Array.of(1, 2, 3)],
    ['the wrong response type', encodeBlockFrame({ t: 'held' })],
  ])('that sends %s is dropped', async (_what, frame) => {
    const at = await setup({ stepMs: 20_000 }, MIB);
    at.bad.serve = async (_peer, stream) => {
      await stream.read();
      await stream.write(frame);
    };
    await reads(at);
    expect(at.reader.blocks.counters.get('garbage')).toBe(1);
  });

  it('that sends raw frames beyond the end of a block is dropped', async () => {
    const at = await setup({}, MIB);
    at.bad.serve = changingRaw(at.bad, () => BIG);
    await reads(at);
    expect(at.reader.blocks.counters.get('garbage')).toBe(1);
  });

  it('that has no blocks is skipped, and the search ends', async () => {
    const at = await setup({}, MIB);
    at.bad.serve = changingRaw(at.bad, flip);
    at.good.serve = async (_peer, stream) => stream.abort(new Error('away'));
    await expect(drain(at.reader.blocks.read(at.list))).rejects.toMatchObject({
      code: 'NOT_FOUND',
      details: { asked: 2 },
    });
  });
});

describe('a request for blocks', () => {
  it.each([
    ['garbage', encodeFrame(Uint8Array.of(9, 9, 9))],
    ['a huge length', Uint8Array.of(255, 255, 255, 255)],
    [
      'too many blocks',
      encodeFrame(
        encodeBlockFrame({
          t: 'pull',
          blocks: Array.from({ length: PULL_BLOCKS + 1 }, () => ({ cid: CID_X, from: 0 })),
        }),
      ),
    ],
    ['an invalid block list', encodeFrame(encodeBlockFrame({ t: 'hold', list: EMPTY }))],
  ])('with %s resets its stream, and other requests are still served', async (_what, frame) => {
    const at = await setup({}, 300_000);
    const { bad: server, reader } = at;
    const stream = await rawStream(reader, server);
    const ended = new Promise((done) => stream.addEventListener('close', done, { once: true }));
    stream.send(frame);
    await ended;
    const { counters } = server.blocks;
    await until(() => counters.get('garbage') + counters.get('refused') > 0);
    await reads(at);
  });

  it('is served later if too many are in progress', async () => {
    const at = await setup({ server: { perPeer: 2, total: 2 } }, 300_000);
    const { bad: server, reader } = at;
    const held = await Promise.all([1, 2].map(() => rawStream(reader, server)));
    // These streams send no request. They only occupy the slots.
    for (const stream of held) stream.send(Uint8Array.of(0));
    setTimeout(() => {
      for (const stream of held) stream.abort(new Error('enough'));
    }, 300);
    await reads(at);
    expect(server.blocks.counters.get('busy')).toBeGreaterThan(0);
  });

  it('from a peer that does not read times out without delaying others', async () => {
    const at = await setup({ stepMs: 10_000, server: { serveMs: 1_500 } }, 8 * MIB);
    const { bad: server, reader } = at;
    const blocks = [0, 1, 2, 3].map((i) => ({ cid: cidAt(at.list, i), from: 0 }));
    const slow = await Promise.all([1, 2, 3, 4].map(() => rawStream(reader, server)));
    for (const stream of slow) {
      stream.pause();
      stream.send(encodeFrame(encodeBlockFrame({ t: 'pull', blocks })));
    }
    const before = steadyClock.now();
    await reads(at);
    expect(steadyClock.now() - before).toBeLessThan(20_000);
    // On a busy machine, requests of the honest reader can time out too.
    await until(() => server.blocks.counters.get('silent') >= slow.length);
    for (const stream of slow) stream.abort(new Error('over'));
  });
});

describe('a member that stores large content on others', () => {
  it('can use its quota and no more', async () => {
    const options: BlocksOptions = {
      replication: 2,
      store: { maxBytes: 3 * MIB, shareBytes: MIB },
    };
    const nodes = await blockCluster(2, options);
    open.push(...nodes);
    const [writer, holder] = [nodes[0]!, nodes[1]!];
    const add = async (seed: string): Promise<number> => {
      const { root } = await writer.blocks.add([randomContent(seed, MIB / 2)]);
      return (await writer.blocks.ensure(root)).holders.length;
    };
    expect([await add('1'), await add('2'), await add('3')]).toEqual([2, 2, 1]);
    expect(holder.blocks.counters.get('refused')).toBe(1);
    expect(holder.blocks.status().usedBytes).toBe(MIB);
    await expect(writer.blocks.add([randomContent('4', 2 * MIB)])).rejects.toMatchObject({
      code: 'TOO_LARGE',
    });
    expect(writer.blocks.status().usedBytes).toBe(1.5 * MIB);
  });

  it('cannot use up the quota of a member that relays its unsigned content', async () => {
    const nodes = await blockCluster(3, { replication: 3, store: { shareBytes: MIB } });
    open.push(...nodes);
    const [relay, holder, author] = nodes as [BlockNode, BlockNode, BlockNode];
    // The author signs no statements, and offers its content to one member only.
    const { serve } = holder;
    holder.serve = async (peer, stream) =>
      peer === author.id ? stream.abort(new Error('not offered')) : serve(peer, stream);
    const unsigned = vi.spyOn(Retention.prototype, 'signedStatements').mockReturnValue([]);
    onTestFinished(() => unsigned.mockRestore());
    const { root } = await author.blocks.add([randomContent('unsigned', MIB)]);
    await author.blocks.ensure(root);
    expect((await relay.blocks.ensure(root)).holders).toContain(holder.id);
    await author.blocks.stop();
    unsigned.mockRestore();
    const own = await relay.blocks.add([randomContent('signed', MIB)]);
    expect((await relay.blocks.ensure(own.root)).holders).toContain(holder.id);
  });

  it('can use half of the free pin slots, and the next member half of the rest', async () => {
    const nodes = await blockCluster(3, { replication: 3, store: { maxPins: 8 } });
    open.push(...nodes);
    const [flood, other, holder] = nodes as [BlockNode, BlockNode, BlockNode];
    // Each writer holds its own content, so count only what the third node holds for them.
    const heldOf = async (writer: BlockNode, count: number): Promise<number> => {
      let held = 0;
      for (let i = 0; i < count; i++) {
        const { root } = await writer.blocks.add([randomContent(`${writer.id} ${i}`, 4)]);
        held += (await writer.blocks.ensure(root)).holders.includes(holder.id) ? 1 : 0;
      }
      return held;
    };
    expect(await heldOf(flood, 6)).toBe(4);
    expect(await heldOf(other, 1)).toBe(1);
    await expect(holder.blocks.add([randomContent('its own', 4)])).resolves.toMatchObject({
      size: 4,
    });
  });

  it('cannot occupy all transfers by sending slowly', async () => {
    const nodes = await blockCluster(3, { replication: 3, stepMs: 120_000 });
    open.push(...nodes);
    const [slow, writer, holder] = nodes as [BlockNode, BlockNode, BlockNode];
    const { serve } = slow;
    slow.serve = async (peer, stream) => (peer === holder.id ? undefined : serve(peer, stream));
    for (let i = 0; i < 4; i++) {
      const list = encodeBlockList({ size: 1, chunks: [contentCid(Uint8Array.of(i)).toString()] });
      const stream = await slow.streams.open(holder.id, AbortSignal.timeout(20_000));
      await stream.write(encodeBlockFrame({ t: 'hold', list }));
    }
    await until(() => holder.blocks.status().contents === 4);
    const { root } = await writer.blocks.add([randomContent('honest', 300_000)]);
    expect((await writer.blocks.ensure(root)).holders).toContain(holder.id);
  });

  it('cannot reserve space for content that it does not have', async () => {
    const nodes = await blockCluster(2);
    open.push(...nodes);
    const [liar, holder] = [nodes[0]!, nodes[1]!];
    const list = encodeBlockList({ size: 5, chunks: [CID_X.toString()] });
    const stream = await liar.streams.open(holder.id, AbortSignal.timeout(5_000));
    await stream.write(encodeBlockFrame({ t: 'hold', list }));
    expect(decodeBlockResponse(await stream.read())).toMatchObject({ t: 'refused' });
    expect(holder.blocks.status()).toMatchObject({ contents: 0, usedBytes: 0 });
  });
});

describe('a member that claims to hold content', () => {
  it('does not count without a true proof', async () => {
    const nodes = await blockCluster(4);
    open.push(...nodes);
    const [writer, partial, inventor, honest] = nodes as [
      BlockNode,
      BlockNode,
      BlockNode,
      BlockNode,
    ];
    const answering =
      (proof: () => BlockResponse) =>
      async (_peer: PeerId, stream: BlockStream): Promise<void> => {
        await stream.read();
        await stream.write(encodeBlockFrame(proof()));
      };
    partial.serve = answering(() => ({ t: 'missing' }));
    inventor.serve = answering(() => ({ t: 'mac', hash: new Uint8Array(16).fill(7) }));
    const { root } = await writer.blocks.add([randomContent('all of it', 3 * MIB)]);
    const outcome = await writer.blocks.ensure(root);
    expect([...outcome.holders].sort()).toEqual([writer.id, honest.id].sort());
    expect(outcome).toMatchObject({ ack: 'one', pending: 2 });
    expect(writer.blocks.counters.get('falseHold')).toBe(2);
  });

  it('does not count if it replays an earlier proof', async () => {
    const nodes = await blockCluster(2);
    open.push(...nodes);
    const [writer, holder] = nodes as [BlockNode, BlockNode];
    const content = randomContent('proven once', MIB);
    const { root } = await writer.blocks.add([content]);
    let proof: Uint8Array = EMPTY;
    holder.serve = (peer, stream) => {
      const write = (frame: Uint8Array): Promise<void> => {
        if (decodeBlockResponse(frame).t === 'mac') proof = frame;
        return stream.write(frame);
      };
      return holder.blocks.accept(peer, { ...stream, write });
    };
    expect((await writer.blocks.ensure(root)).holders).toContain(holder.id);

    await holder.blocks.drop(root);
    holder.serve = async (_peer, stream) => {
      await stream.read();
      await stream.write(proof);
    };
    await writer.blocks.add([content]);
    expect((await writer.blocks.ensure(root)).holders).toEqual([writer.id]);
    expect(writer.blocks.counters.get('falseHold')).toBe(1);
  });

  it('does not count if it gives no proof', async () => {
    const nodes = await blockCluster(3);
    open.push(...nodes);
    const [writer, liar, honest] = [nodes[0]!, nodes[1]!, nodes[2]!];
    liar.serve = async (_peer, stream) => {
      const request = decodeBlockRequest(await stream.read());
      const response: BlockResponse = request.t === 'hold' ? { t: 'held' } : { t: 'missing' };
      await stream.write(encodeBlockFrame(response));
    };
    const { root } = await writer.blocks.add([randomContent('sampled', MIB)]);
    const outcome = await writer.blocks.ensure(root);
    expect([...outcome.holders].sort()).toEqual([writer.id, honest.id].sort());
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 1 });
    expect(writer.blocks.counters.get('falseHold')).toBe(1);
  });
});

describe('a write behind two long transfers', () => {
  /** The transfers stall until `resume` is called, because the writer serves none of their blocks. */
  async function stall() {
    const nodes = await blockCluster(2, { stepMs: 600_000, client: { requestMs: 600_000 } });
    open.push(...nodes);
    const [writer, holder] = nodes as [BlockNode, BlockNode];
    // Identical blocks are stored and sent once, which keeps long content cheap.
    const add = (n: number, size: number) => writer.blocks.add([new Uint8Array(size).fill(n)]);
    const { promise, resolve: resume } = Promise.withResolvers<void>();
    const { serve } = writer;
    let pulls = 0;
    writer.serve = async (peer, stream) => {
      if (++pulls <= 2) await promise;
      await serve(peer, stream);
    };
    const added = [await add(1, 17 * MIB), await add(2, 17 * MIB)];
    const long = Promise.all(added.map(({ root }) => writer.blocks.ensure(root)));
    await until(() => pulls === 2);
    return { writer, holder, add, long, resume };
  }

  it('does not wait for them if it is short', async () => {
    const { writer, holder, add, long, resume } = await stall();
    const { root } = await add(3, 300_000);
    expect((await writer.blocks.ensure(root)).holders).toContain(holder.id);
    expect(holder.blocks.status().incomplete).toBe(2);
    resume();
    await long;
  });

  it('gets a timeout that includes them if it is long', async () => {
    const { writer, holder, add, long, resume } = await stall();
    const { root } = await add(3, 17 * MIB);
    const after = vi.spyOn(steadyClock, 'after');
    onTestFinished(() => after.mockRestore());
    const third = writer.blocks.ensure(root);
    await until(() => after.mock.calls.some(([ms]) => ms === 15_000 + 3 * 17 * 1_024));
    resume();
    for (const { holders } of [await third, ...(await long)]) expect(holders).toContain(holder.id);
  });
});

it('reads unreadable blocks from another host, and deletes nothing', async () => {
  const { good, bad, reader, list, bytes } = await setup();
  const failure = new BzzzError('DISK_FAILED', 'EIO');
  const read = vi.spyOn(good.level.blockFiles, 'read').mockRejectedValue(failure);
  const whole = { size: bytes.length, hash: digest(bytes) };
  expect(await drain(good.blocks.read(list))).toEqual(whole);
  for (const node of [bad, reader]) await node.blocks.stop();
  await expect(drain(good.blocks.read(list))).rejects.toBe(failure);
  read.mockRestore();
  expect(await drain(good.blocks.read(list))).toEqual(whole);
  expect(good.blocks.status()).toMatchObject({ damaged: 0, incomplete: 0 });
});

describe("a node's memory use", () => {
  it('stays bounded with twenty slow readers of 20 MiB', async () => {
    const at = await setup({}, 20 * MIB);
    const base = process.memoryUsage();
    let peak = 0;
    const all = Array.from({ length: 20 }, async () => {
      const reading = at.reader.blocks.read(at.list)[Symbol.asyncIterator]();
      await reading.next();
      // A stalled reader holds the blocks of one request.
      await new Promise((resolve) => setTimeout(resolve, 1_500));
      const { arrayBuffers, heapUsed } = process.memoryUsage();
      peak = Math.max(peak, arrayBuffers + heapUsed - base.arrayBuffers - base.heapUsed);
      await reading.return(undefined);
    });
    await Promise.all(all);
    // The readers hold 20 x 1 MiB, plus data in flight and uncollected garbage on both nodes.
    // Buffering all of the content would take 400 MiB.
    process.stderr.write(`twenty paused readers: ${Math.round(peak / MIB)} MiB\n`);
    expect(peak / MIB).toBeLessThan(160);
  });
});
