/** The repair pass with a survey, and the under-replicated content that it reports. */
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { DirectHandler } from '../../src/base/ports.ts';
import { rootOf } from '../../src/dht/blocks/list.ts';
import { SPOT_CHECKS } from '../../src/dht/blocks/repair.ts';
import { decodeBlockRequest, encodeBlockFrame } from '../../src/dht/blocks/wire.ts';
import { Providers } from '../../src/dht/kad/providers.ts';
import {
  type BlockClusterOptions,
  type BlockNode,
  blockCluster,
  randomContent,
} from './blocks-support.ts';
import { stopAll } from './support.ts';

const POLL = { timeout: 30_000 };
const COUNT = SPOT_CHECKS + 4;
const HEALTHY = { underReplicated: 0, belowQuorum: 0, unchecked: 0 };

let nodes: readonly BlockNode[] = [];

afterEach(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await stopAll();
});

/** Three nodes that hold the first node's contents. Only the first node runs passes. */
async function setup(count = COUNT, options: BlockClusterOptions = {}) {
  const handlers = new Map<PeerId, DirectHandler>();
  const [offline, stalling] = [new Set<PeerId>(), new Set<PeerId>()];
  const surveys: PeerId[] = [];
  const timing = { republishSoonMs: 3_600_000 };
  let onPeer = (_peer: PeerId, _isLive: boolean): void => {};
  nodes = await blockCluster(3, {
    ...options,
    overrides: timing,
    direct: (self) => ({
      handle(topic, handler) {
        if (topic === 'storage/held') handlers.set(self, handler);
      },
      connected: () => nodes.map(({ id }) => id).filter((id) => id !== self && !offline.has(id)),
      onPeer(listener) {
        if (self === nodes[0]?.id) onPeer = listener;
        return () => {};
      },
      async request(to, topic, body) {
        if (topic !== 'storage/held') throw new BzzzError('BUSY', 'use a stream');
        surveys.push(to);
        if (stalling.has(to)) throw new BzzzError('TIMEOUT', 'no response');
        return (await handlers.get(to)!(self, body)) as Uint8Array;
      },
    }),
  });
  const [a, b, c] = nodes as [BlockNode, BlockNode, BlockNode];
  const roots: string[] = [];
  for (let i = 0; i < count; i++) {
    const { root } = await a.blocks.add([randomContent(`${i}`, 40_000)]);
    await a.blocks.ensure(root);
    roots.push(root);
  }
  return {
    ...{ a, b, c, roots, offline, stalling, surveys },
    connect: (peer: PeerId) => onPeer(peer, true),
    /** Restarts the first node, and waits until its pass has checked every content. */
    async firstPass() {
      timing.republishSoonMs = 20;
      await a.restart();
      // Unlike a routine pass, a requested one makes no long pauses.
      a.blocks.membersChanged();
      timing.republishSoonMs = 3_600_000;
      await expect.poll(() => a.blocks.status().unchecked, POLL).toBe(0);
    },
  };
}

/** Records the contents that a node is asked to hold. With `answer`, it stores nothing. */
function holdsOf(node: BlockNode, answer?: 'held'): readonly string[] {
  const roots: string[] = [];
  node.serve = async (peer, stream) => {
    const frame = await stream.read();
    const request = decodeBlockRequest(frame);
    if (request.t === 'hold') roots.push(rootOf(request.list));
    if (answer === undefined)
      return node.blocks.accept(peer, { ...stream, read: async () => frame });
    return stream.write(encodeBlockFrame(request.t === 'hold' ? { t: answer } : { t: 'missing' }));
  };
  return roots;
}

it('asks each member once about healthy contents, and samples only a few', async () => {
  const { a, b, c, surveys, firstPass } = await setup();
  const holds = holdsOf(b);
  await firstPass();
  expect(a.blocks.status()).toMatchObject(HEALTHY);
  expect(surveys.sort()).toEqual([b.id, c.id].sort());
  expect(holds).toHaveLength(SPOT_CHECKS);
});

it('skips a member that stalls, and reports its replicas as missing', async () => {
  const { a, b, stalling, firstPass } = await setup();
  stalling.add(b.id);
  const holds = holdsOf(b);
  await firstPass();
  expect(holds).toEqual([]);
  expect(a.blocks.status()).toMatchObject({ underReplicated: COUNT, belowQuorum: 0 });
});

it('distrusts the survey of a member that fails a spot check', async () => {
  const { a, b, firstPass } = await setup();
  holdsOf(b, 'held');
  await firstPass();
  expect(a.blocks.status().underReplicated).toBe(COUNT);
});

it('restores the replicas of a member that returns without its data', async () => {
  const { a, b, roots, connect, firstPass } = await setup();
  await firstPass();
  for (const root of roots) await b.blocks.drop(root);
  connect(b.id);
  await expect.poll(() => roots.every((root) => b.blocks.has(root)), POLL).toBe(true);
  await expect.poll(() => a.blocks.status(), POLL).toMatchObject(HEALTHY);
});

it('does not count offline holders, and does not retry while only they lack a replica', async () => {
  const removed = new Set<PeerId>();
  const { a, b, c, offline, firstPass } = await setup(2, { removed });
  offline.add(b.id);
  b.serve = async (_peer, stream) => stream.abort(new Error('offline'));
  expect(a.blocks.status()).toMatchObject({ underReplicated: 2, belowQuorum: 0 });
  await firstPass();
  expect(a.blocks.status()).toMatchObject({ underReplicated: 2, belowQuorum: 0, backlog: 0 });
  offline.add(c.id);
  expect(a.blocks.status()).toMatchObject({ underReplicated: 2, belowQuorum: 2 });
  offline.delete(c.id);
  removed.add(b.id);
  expect(a.blocks.status()).toMatchObject(HEALTHY);
});

it('keeps content that a member stores while the only other one unpins it', async () => {
  const { a, b, roots } = await setup(1);
  // Each holder withdraws its provider record between its decision and the deletion.
  const withdraw = vi
    .spyOn(Providers.prototype, 'withdraw')
    .mockImplementation(async () => void (await b.blocks.add([randomContent('0', 40_000)])));
  onTestFinished(() => withdraw.mockRestore());
  expect((await a.blocks.unpin(roots[0]!)).kept).toEqual([b.id]);
  expect(b.blocks.has(roots[0]!)).toBe(true);
});
