/** Tests application channels between real nodes, and their limits with a fake clock. */
import { peerIdFromString } from '@libp2p/peer-id';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Millis, PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import type { ChannelEvent } from '../../src/base/channel-message.ts';
import type { BoundedQueue } from '../../src/base/queue.ts';
import { Channels, channelWire } from '../../src/net/channels.ts';
import type { LowPriority } from '../../src/net/gossip.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import { remove } from '../roster/support.ts';
import { testClock } from '../support/world.ts';
import { loneChannelDeps } from './channel-deps.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  meshed,
  type Node,
  type NodeSettings,
  TestNetwork,
  until,
} from './support.ts';
import { GOSSIP } from './topics.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben', 'cyd']);
const GAP = { kind: 'lagged', upstream: true };
const forever = new AbortController().signal;

afterEach(() => lab.close());

interface Rpc {
  readonly subscriptions: readonly unknown[];
  readonly messages: readonly { readonly topic: string }[];
}

interface Internals {
  sendRpc(peer: string, rpc: Rpc): boolean;
  handleReceivedRpc(from: unknown, rpc: Rpc): Promise<void>;
  getScore(peer: string): number;
  readonly mcache: { readonly msgs: Map<string, { message: { topic: string } }> };
  readonly streamsOutbound: Map<string, { rawStream: object }>;
}

const pubsubOf = (node: Node) => node.network.host.services.pubsub;
const inside = (node: Node) => pubsubOf(node) as unknown as Internals;
const topicOf = (node: Node): string => protocolNames(node.roster.view.tag).topic('channel');

/** @param count the message's number in a run that the receiver has not seen yet. */
function wire(text: string, timeMs: number, count = 1): Uint8Array {
  const sequence = { run: new Uint8Array(8), boot: 1, count };
  return channelWire.encode({ v: 1, channel: 'deploy', timeMs, data: utf8Bytes(text), sequence });
}

/** Starts three connected nodes. */
async function start(ofCyd: NodeSettings = {}): Promise<readonly [Node, Node, Node]> {
  const ada = await lab.start('ada', chain);
  const settings = { bootstrapPeers: [bootstrapPeerOf(ada)] };
  const ben = await lab.start('ben', chain, settings);
  const cyd = await lab.start('cyd', chain, { ...settings, ...ofCyd });
  const nodes = [ada, ben, cyd] as const;
  const isReady = (node: Node): boolean =>
    (pubsubOf(node) as unknown as { mesh: Map<string, Set<string>> }).mesh.get(topicOf(node))
      ?.size === 2 &&
    node.network.clockSkew.offsetsMs().size === 2 &&
    node.network.announcer.fresh().length === 2;
  await until('mesh', () => meshed(nodes) && nodes.every(isReady));
  return nodes;
}

function drain(queue: BoundedQueue<ChannelEvent>): (ChannelEvent | number)[] {
  const items: (ChannelEvent | number)[] = [];
  for (let one = queue.take(); one !== undefined; one = queue.take()) {
    items.push(one.kind === 'item' ? one.value : one.missed);
  }
  return items;
}

const listen = (node: Node, channel = 'deploy') =>
  node.network.channels.subscribe(channel, forever);

/** Signs messages as `node` would publish them, without sending them. */
async function signed(node: Node, topic: string, bodies: readonly Uint8Array[]) {
  const { sendRpc } = inside(node);
  const messages = new Set<Rpc['messages'][number]>();
  inside(node).sendRpc = (peer, rpc) => {
    const own = rpc.messages.find((message) => message.topic.includes(`/${topic}/`));
    return own === undefined ? sendRpc(peer, rpc) : messages.add(own).has(own);
  };
  for (const body of bodies) await node.network.gossip.publish(topic, body);
  inside(node).sendRpc = sendRpc;
  return [...messages];
}

/** Hands messages to `to` as if `by` had relayed them. */
const relay = (by: Node, to: Node, messages: Rpc['messages']): Promise<void> =>
  inside(to).handleReceivedRpc(peerIdFromString(by.peerId), { subscriptions: [], messages });

describe('a channel between nodes', () => {
  it("reaches its subscribers on every host once, whatever the sender's clock says", async () => {
    const nodes = await start({ aheadMs: -600_000 });
    const [ada, ben, cyd] = nodes;
    const queues = nodes.map((node) => listen(node));
    const other = listen(ada, 'other');
    const text = '\ufeffweb 1.4 \u0000\n';
    const { recipients, ...missed } = await cyd.network.channels.publish('deploy', text);
    expect([...recipients].sort()).toEqual([ada.peerId, ben.peerId].sort());
    expect(missed).toEqual({ unreachable: [] });
    await until('delivery', () => queues.every(({ size }) => size > 0));
    await cyd.network.channels.publish('deploy', 'last');
    await until('delivery', () => queues.every(({ size }) => size > 1));
    for (const queue of queues) {
      expect(drain(queue)).toMatchObject([
        { channel: 'deploy', sender: 'cyd', peerId: cyd.peerId, message: text },
        { message: 'last' },
      ]);
    }
    expect([other.size, listen(ada).size]).toEqual([0, 0]);
    const cached = nodes.flatMap((node) => [...inside(node).mcache.msgs.values()]);
    expect(cached.filter(({ message }) => message.topic === topicOf(ada))).toEqual([]);
  });

  it('reports a congested host, and relays to it', async () => {
    const [ada, ben, cyd] = await start();
    const queue = listen(ben);
    const stream = inside(ada).streamsOutbound.get(ben.peerId)?.rawStream ?? {};
    Object.defineProperty(stream, 'writeBufferLength', { value: 2 * 1_048_576 });
    expect(await ada.network.channels.publish('deploy', 'one')).toEqual({
      recipients: [cyd.peerId],
      unreachable: [ben.peerId],
    });
    await until('relayed', () => queue.size === 1);
    expect(await ada.network.gossip.broadcast('announce', new Uint8Array(1))).toContain(ben.peerId);
  });

  it('reports a lost last message', async () => {
    const [ada, ben] = await start();
    const queue = listen(ben);
    await ada.network.channels.publish('deploy', 'one');
    await until('delivery', () => queue.size === 1);
    vi.spyOn(inside(ada), 'sendRpc').mockReturnValue(true);
    expect((await ada.network.channels.publish('deploy', 'lost')).unreachable).toEqual([]);
    await until('a warning', () => queue.size === 2);
    expect(drain(queue)).toMatchObject([{ message: 'one' }, GAP]);
  });

  it("drops replayed, stale, oversized and removed members' messages", async () => {
    const [ada, ben, cyd] = await start();
    const queue = listen(ada);
    const { counters } = ada.network.gossip;
    const now = Date.now();
    const stale = Array.from({ length: 300 }, () => wire('stale', now - 60_000));
    const bodies = [...stale, wire('x'.repeat(8_193), now), wire('fresh', now), wire('late', now)];
    const messages = await signed(cyd, 'channel', bodies);
    const late = messages.splice(-1);
    await relay(ben, ada, messages);
    // The stale messages did not use up the author's rate limit.
    await until('delivery', () => queue.size > 1 && counters.rejected > 0);
    await relay(ben, ada, messages.slice(-1));

    await ada.roster.propose(remove(cyd));
    const { ignored } = counters;
    await relay(ben, ada, late);
    await until('ignored', () => counters.ignored > ignored);
    // The new run leaves the first gap, and the removal leaves the second.
    expect(drain(queue)).toMatchObject([GAP, { message: 'fresh' }, GAP]);
  });

  it('limits a flooding author, and neither blames its relay nor drops announcements', async () => {
    const [ada, ben, cyd] = await start();
    let heard = 0;
    ada.network.gossip.subscribe(
      GOSSIP,
      () => true,
      () => heard++,
    );
    cyd.network.gossip.subscribe(
      GOSSIP,
      () => true,
      () => {},
    );
    await until('subscribed', () =>
      pubsubOf(cyd).getSubscribers(topicOf(cyd).replace('channel', GOSSIP)).some(Boolean),
    );
    const queue = listen(ada);
    const bodies = Array.from({ length: 600 }, (_, n) => wire(`${n}`, Date.now(), n + 1));
    const flood = await signed(cyd, 'channel', bodies);
    const important = await signed(cyd, GOSSIP, [utf8Bytes('important')]);
    let forwarded = 0;
    const { sendRpc } = inside(ada);
    inside(ada).sendRpc = (peer, rpc) => {
      const isSent = sendRpc(peer, rpc);
      if (isSent && peer === cyd.peerId && rpc.messages[0]?.topic === topicOf(ada)) forwarded++;
      return isSent;
    };

    const pushed = vi.spyOn(queue, 'push');
    const since = performance.now();
    const rpcs = [flood, flood, flood, [...flood, ...important]];
    await Promise.all(rpcs.map((messages) => relay(ben, ada, messages)));
    const delivered = (): number =>
      pushed.mock.calls.filter(([{ kind }]) => kind === 'message').length;
    await until('delivery', () => heard === 1 && delivered() >= 256);
    const seconds = (performance.now() - since) / 1_000;
    expect(delivered()).toBeLessThanOrEqual(256 + 25 * seconds);
    expect(forwarded).toBeGreaterThanOrEqual(100);
    expect(forwarded).toBeLessThanOrEqual(100 + 50 * seconds);
    expect(inside(ada).getScore(ben.peerId)).toBe(0);
    expect(ada.network.gossip.counters.rejected).toBe(0);

    await until("the relay's own message", async () => {
      // The test's monotonic clock skips stalls, which looks like clock skew to ada.
      const nowMs = Date.now() + Math.round(ada.network.clockSkew.offsetsMs().get(ben.peerId) ?? 0);
      await ben.network.gossip.publish('channel', wire('still here', nowMs));
      return drain(queue).some(
        (one) => typeof one === 'object' && one.kind === 'message' && one.sender === 'ben',
      );
    });
  });
});

describe('channels on one host', () => {
  const self = 'self' as PeerId;

  function alone() {
    const time: { now: number; offsetMs?: number | undefined } = { now: 0 };
    const sent: Uint8Array[] = [];
    let options: LowPriority | undefined;
    const channels = new Channels({
      ...loneChannelDeps(self),
      clock: { ...testClock(), now: () => time.now as Millis, wallMs: () => 1e9 + time.now },
      gossip: {
        subscribe: (_topic, _accept, _handler, given) => {
          options = given;
        },
        broadcast: async (_, body) => (sent.push(body) ? [] : []),
      },
      clockOffsetMs: () => time.offsetMs,
    });
    const isStale = (ageMs: number) => options?.isStale(self, wire('', 1e9 + time.now - ageMs));
    return { channels, time, sent, isStale };
  }

  it('refuse a bad name, a long message and too many messages without sending them', async () => {
    const { channels, time, sent } = alone();
    const code = (name: string, text: string) =>
      channels.publish(name, text).then(
        () => 'ok',
        (error) => error.code,
      );
    expect(await code('a b', '')).toBe('BAD_REQUEST');
    expect(await code('a', '\ud800')).toBe('BAD_REQUEST');
    expect(await code('a', 'é'.repeat(4_097))).toBe('TOO_LARGE');
    for (let n = 0; n < 100; n++) expect(await code(`c${n}`, 'é'.repeat(4_096))).toBe('ok');
    expect(await code('a', '')).toBe('BUSY');
    time.now += 50;
    expect([await code('a', ''), await code('a', '')]).toEqual(['ok', 'BUSY']);
    expect(sent).toHaveLength(101);
  });

  it('tell a slow subscriber how many messages it lost, and release one that left', async () => {
    const { channels, time } = alone();
    const left = new AbortController();
    const [slow, gone] = [forever, left.signal].map((one) => channels.subscribe('a', one));
    for (let n = 0; n < 300; n++, time.now += 50) await channels.publish('a', `${n}`);
    const [missed, oldest, ...rest] = drain(slow!);
    expect([missed, oldest, rest.length]).toMatchObject([44, { message: '44' }, 255]);
    left.abort();
    await channels.publish('a', 'more');
    expect(slow?.size).toBe(1);
    expect(await gone?.[Symbol.asyncIterator]().next()).toMatchObject({ done: true });
  });

  it('treat a message from before their start as stale', () => {
    const { time, isStale } = alone();
    time.now = 1_000;
    expect([999, 1_001].map(isStale)).toEqual([false, true]);
    time.now = 100_000;
    expect([-30_001, -30_000, 30_000, 30_001].map(isStale)).toEqual([true, false, false, true]);
  });

  it('reject a replay after a sender whose clock is ahead has disconnected', () => {
    const { time, isStale } = alone();
    Object.assign(time, { now: 1_000, offsetMs: 300_000 });
    expect(isStale(-300_000)).toBe(false);
    // This host's clock has reached the time of that message, and gossipsub has forgotten it.
    Object.assign(time, { now: 301_000, offsetMs: undefined });
    expect([0, -300_000].map(isStale)).toEqual([true, false]);
  });
});
