/** Tests gossip between real nodes, its limits, and announcements sent over it. */

import { publicKeyToProtobuf } from '@libp2p/crypto/keys';
import type { GossipSub } from '@libp2p/gossipsub';
import { peerIdFromPrivateKey } from '@libp2p/peer-id';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { encode } from '../../src/base/codec.ts';
import { createSigner } from '../../src/base/envelope.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { internalsOf as kadInternalsOf } from '../../src/dht/kad/kad-internals.ts';
import { signAnnouncement } from '../../src/net/announcement.ts';
import { internalsOf } from '../../src/net/wire/gossip-internals.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import { testKey } from '../support/world.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  meshed,
  type Node,
  sleep,
  TestNetwork,
  until,
} from './support.ts';
import { GOSSIP } from './topics.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben', 'cyd']);
const text = (s: string): Uint8Array => new TextEncoder().encode(s);

afterEach(() => lab.close());

interface Received {
  readonly from: string;
  readonly body: string;
}

interface Rpc {
  readonly messages: readonly { readonly key?: Uint8Array }[];
}

/** Starts a node that subscribes to the test topic and rejects messages that start with `bad`. */
async function listener(name: string, to: Node | undefined): Promise<[Node, Received[]]> {
  const node = await lab.make(
    name,
    chain,
    to === undefined ? {} : { bootstrapPeers: [bootstrapPeerOf(to)] },
  );
  const received: Received[] = [];
  node.network.gossip.subscribe(
    GOSSIP,
    (_from, body) => !Buffer.from(body).toString().startsWith('bad'),
    (from, body) => void received.push({ from, body: Buffer.from(body).toString() }),
  );
  await node.network.start();
  return [node, received];
}

const subscribersOf = (node: Node, topic: string): number =>
  node.network.host.services.pubsub.getSubscribers(protocolNames(node.roster.view.tag).topic(topic))
    .length;

const insideOf = (node: Node) => internalsOf(node.network.host.services.pubsub);

/** The gossip streams that `node` has with `peer`. */
const streamsOf = (node: Node, peer: Node) =>
  node.network.host
    .getConnections(peer.network.host.peerId)
    .flatMap(({ streams }) => streams)
    .filter(({ protocol }) => protocol.includes('/meshsub/'));

describe('gossip', () => {
  it('reaches every member with its author, and is not forwarded if a validator rejects it', async () => {
    const [ada, heardByAda] = await listener('ada', undefined);
    const [ben, heardByBen] = await listener('ben', ada);
    const [cyd, heardByCyd] = await listener('cyd', ada);
    await until('mesh', () => meshed([ada, ben, cyd]) && subscribersOf(cyd, GOSSIP) === 2);
    await cyd.network.gossip.publish(GOSSIP, text('hello'));
    const hello = { from: cyd.peerId, body: 'hello' };
    await until('heard', () => heardByAda.length > 0 && heardByBen.length > 0);
    await cyd.network.gossip.publish(GOSSIP, text('bad news'));
    await sleep(300);
    expect(heardByAda).toEqual([hello]);
    expect(heardByBen).toEqual([hello]);
    expect(heardByCyd).toEqual([]);
    expect(ada.network.gossip.counters.rejected).toBeGreaterThan(0);
  });

  it('is verified only once, and a forged copy does not suppress it', async () => {
    const [ada, received] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && subscribersOf(ben, GOSSIP) === 1);
    type Validate = (from: unknown, message: { topic: string }) => Promise<{ code: string }>;
    const pubsub = ada.network.host.services.pubsub as unknown as {
      validateReceivedMessage: Validate;
    };
    const validate = pubsub.validateReceivedMessage.bind(pubsub);
    const codes: string[] = [];
    pubsub.validateReceivedMessage = async (from, message) => {
      if (!message.topic.includes(`/${GOSSIP}/`)) return validate(from, message);
      const forged = { ...message, data: text('forged') };
      const before = await validate(from, forged);
      const real = await validate(from, message);
      // Verification would find this copy invalid.
      const after = await validate(from, forged);
      codes.push(before.code, real.code, after.code);
      return real;
    };
    await ben.network.gossip.publish(GOSSIP, text('hello'));
    await until('heard', () => received.length > 0);
    expect(codes.slice(0, 3)).toEqual(['invalid', 'valid', 'duplicate']);
    expect(received).toEqual([{ from: ben.peerId, body: 'hello' }]);
  });

  it('is rejected by the sender and by every receiver if it is too large', async () => {
    const [ada, received] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && subscribersOf(ben, GOSSIP) === 1);
    const large = new Uint8Array(LIMITS.gossipBytes + 1).fill(0x61);
    await expect(ben.network.gossip.publish(GOSSIP, large)).rejects.toMatchObject({
      code: 'TOO_LARGE',
    });
    const { pubsub } = ben.network.host.services;
    await pubsub.publish(protocolNames(ben.roster.view.tag).topic(GOSSIP), large);
    await until('rejected', () => ada.network.gossip.counters.rejected > 0);
    expect(received).toEqual([]);
  });

  it('from a flooding peer is dropped unverified and the peer is disconnected, while others get through', async () => {
    const [ada, received] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    const [cyd] = await listener('cyd', ada);
    await until('mesh', () => meshed([ada, ben, cyd]) && subscribersOf(ben, GOSSIP) === 2);
    const inside = ben.network.host.services.pubsub as unknown as {
      sendRpc(peer: string, rpc: object): boolean;
    };
    const ids = Array.from({ length: 500 }, (_, i) => Uint8Array.of(i >> 8, i));
    const rpc = {
      subscriptions: [],
      messages: [],
      control: { ihave: [], iwant: [{ messageIDs: ids }], graft: [], prune: [], idontwant: [] },
    };
    const flood = setInterval(() => {
      for (let i = 0; i < 20; i++) inside.sendRpc(ada.peerId, rpc);
    }, 20);
    let cuts = 0;
    ada.network.direct.onPeer((peer, live) => {
      if (peer === ben.peerId && !live) cuts++;
    });
    await until('flooded', () => ada.network.gossip.counters.flooded > 100);
    const scores = ada.network.host.services.pubsub as unknown as { getScore(id: string): number };
    await until('graylisted', () => scores.getScore(ben.peerId) < -80);
    expect(scores.getScore(cyd.peerId)).toBe(0);
    await cyd.network.gossip.publish(GOSSIP, text('still here'));
    await until('heard', () => received.some((h) => h.body === 'still here'));
    await until('disconnected', () => cuts > 0).finally(() => clearInterval(flood));
  });

  it('authored by a non-member is ignored, even if a member forwards it', async () => {
    const [ada, received] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && subscribersOf(ben, GOSSIP) === 1);
    const key = await testKey('mallory');
    const { pubsub } = ben.network.host.services;
    const config = (pubsub as unknown as { publishConfig: Record<string, unknown> }).publishConfig;
    Object.assign(config, {
      author: peerIdFromPrivateKey(key),
      key: publicKeyToProtobuf(key.publicKey),
      privateKey: key,
    });
    await pubsub.publish(protocolNames(ben.roster.view.tag).topic(GOSSIP), text('from outside'));
    await until('ignored', () => ada.network.gossip.counters.ignored > 0);
    expect(received).toEqual([]);
  });

  it('with a padded author leaves only a short entry in the duplicate cache (P3)', async () => {
    const [ada] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && subscribersOf(ben, GOSSIP) === 1);
    // An identity multihash of 8,231 bytes: the public key, then an unknown protobuf field of 8 KiB.
    const key = publicKeyToProtobuf((await testKey('ben')).publicKey);
    const bytes = new Uint8Array(3 + 8_231);
    bytes.set([0x00, 0xa7, 0x40, ...key, 0x1a, 0x80, 0x40]);
    const { pubsub } = ben.network.host.services;
    const config = (pubsub as unknown as { publishConfig: Record<string, unknown> }).publishConfig;
    const author = Object.create(config.author as object, {
      toMultihash: { value: () => ({ bytes }) },
    });
    const { sendRpc } = pubsub as unknown as { sendRpc(peer: string, rpc: Rpc): boolean };
    Object.assign(config, { author });
    Object.assign(pubsub, {
      // A message that includes the key must have the key's canonical peer ID as its author.
      sendRpc: (peer: string, rpc: Rpc) =>
        sendRpc.call(pubsub, peer, {
          ...rpc,
          messages: rpc.messages.map(({ key: _, ...message }) => message),
        }),
    });
    await pubsub.publish(protocolNames(ben.roster.view.tag).topic(GOSSIP), text('padded'));
    await until('ignored', () => ada.network.gossip.counters.ignored > 0);
    const { fastMsgIdCache } = ada.network.host.services.pubsub as unknown as {
      fastMsgIdCache: { entries: Map<string, unknown> };
    };
    const lengths = [...fastMsgIdCache.entries.keys()].map((id) => id.length);
    expect(lengths).not.toEqual([]);
    expect(Math.max(...lengths)).toBeLessThan(100);
  });

  it('is one of only two protocols that are offered under a standard id', async () => {
    const [ada] = await listener('ada', undefined);
    const protocols = ada.network.host.getProtocols();
    const { tag } = ada.roster.view;
    expect(protocols.filter((p) => !p.includes(tag))).toEqual([
      '/ipfs/ping/1.0.0',
      '/meshsub/1.2.0',
    ]);
  });

  it('neither sends nor stores IDONTWANT, with which a member could amplify a flood', async () => {
    const [ada, received] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    const [cyd] = await listener('cyd', ada);
    const name = protocolNames(ada.roster.view.tag).topic(GOSSIP);
    const inside = ada.network.host.services.pubsub as unknown as {
      getMeshPeers(topic: string): string[];
      sendIDontWants(): void;
      idontwants: Map<string, unknown>;
    };
    await until('mesh', () => meshed([ada, ben, cyd]) && inside.getMeshPeers(name).length === 2);
    await until('subscribed', () => subscribersOf(ben, GOSSIP) === 2);
    const sent = vi.spyOn(inside, 'sendIDontWants');
    const idontwant = [{ messageIDs: [new Uint8Array(100_000)] }];
    const control = { ihave: [], iwant: [], graft: [], prune: [], idontwant };
    insideOf(ben).sendRpc(ada.peerId, { subscriptions: [], messages: [], control });
    await ben.network.gossip.publish(GOSSIP, new Uint8Array(10_000));
    await until('heard', () => received.length > 0);
    expect([sent.mock.calls, inside.idontwants.size]).toEqual([[], 0]);
  });

  it('with an invalid signature or an unknown topic counts against the peer that sent it', async () => {
    const [ada] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && ben.network.gossip.hasStream(ada.peerId));
    const invalid = vi.spyOn(ada.network.violations, 'recordInvalid');
    const name = protocolNames(ada.roster.view.tag).topic(GOSSIP);
    const messages = [{ topic: name }, { topic: 'other' }];
    insideOf(ben).sendRpc(ada.peerId, { subscriptions: [], messages });
    await until('both are counted', () => invalid.mock.calls.length === 2);
    expect(invalid.mock.calls.map(([peer, { message }]) => [peer, message])).toEqual([
      [ben.peerId, 'unknown gossip topic other'],
      [ben.peerId, `invalid signature on gossip topic ${name}`],
    ]);
  });

  it('resets an inbound stream that its peer has replaced, and keeps the new one', async () => {
    const [ada, received] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && subscribersOf(ada, GOSSIP) === 1);
    const inbound = () => streamsOf(ada, ben).filter(({ direction }) => direction === 'inbound');
    const [old] = inbound();
    insideOf(ben).streamsOutbound.delete(ada.peerId);
    await until('the old stream is reset', () => old?.status === 'aborted', 30_000);
    expect(inbound()).toHaveLength(1);
    await ben.network.gossip.publish(GOSSIP, text('hello'));
    await until('heard', () => received.length > 0);
  });

  it("runs heartbeats only on its own timer, not on gossipsub's", async () => {
    const { network } = await lab.make('ada', chain);
    let beats = 0;
    network.host.services.pubsub.addEventListener('gossipsub:heartbeat', () => void beats++);
    const start = vi.spyOn(network.gossip, 'start').mockReturnValueOnce();
    await network.start();
    // The library's first heartbeat is due 100 ms after its start.
    await sleep(300);
    expect(beats).toBe(0);
    start.mockRestore();
    network.gossip.start();
    await until('a heartbeat', () => beats > 0);
  });
});

describe('a private member of a library', () => {
  it.each([
    ['pubsub', internalsOf, 'score', 'score.background'],
    ['pubsub', internalsOf, 'sendRpc', 'sendRpc'],
    ['dht', kadInternalsOf, 'routingTable', 'routingTable.closestPeers'],
  ] as const)('is checked before use (%#)', async (service, check, member, name) => {
    const { services } = (await lab.start('ada', chain)).network.host;
    const changed = Object.create(services[service], { [member]: { value: undefined } });
    expect(() => check(changed)).toThrow(`must have the method ${name}`);
  });
});

describe('announcements between nodes', () => {
  it('propagate a change promptly, while forged and foreign ones are dropped', async () => {
    const [ada] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && ada.network.announcer.fresh().length === 1);
    ben.network.announcer.update({ partyReady: false, load: 7 });
    await until('the change is known', () => ada.network.announcer.fresh()[0]?.load === 7);
    expect(ada.network.announcer.fresh()[0]).toMatchObject({ partyReady: false, name: 'ben' });

    const { clusterId, tag } = ben.roster.view;
    const signer = createSigner(await testKey('ben'));
    const own = ben.network.announcer.self();
    const forged = signAnnouncement(clusterId, signer, { ...own, peerId: ada.peerId, seq: 99 });
    const pubsub: GossipSub = ben.network.host.services.pubsub;
    await pubsub.publish(protocolNames(tag).topic('announce'), forged);
    await until('refused', () => ada.network.announcer.counters.forged > 0);
    expect(ada.network.announcer.latest(ada.peerId)).toBeUndefined();
  });

  it('report that a node is draining before it stops (P1)', async () => {
    const [ada] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]) && ada.network.announcer.fresh().length === 1);
    await ben.network.announcer.flush({ draining: true, partyReady: false });
    expect(ada.network.announcer.fresh()[0]).toMatchObject({ draining: true, partyReady: false });
  });

  it("reveal a cloned data directory when they carry this node's identity from another run", async () => {
    const [ada] = await listener('ada', undefined);
    const [ben] = await listener('ben', ada);
    await until('mesh', () => meshed([ada, ben]));
    const own = ada.network.announcer.self();
    const twin = signAnnouncement(ada.roster.view.clusterId, createSigner(await testKey('ada')), {
      ...own,
      run: new Uint8Array(8).fill(9),
      seq: own.seq + 100,
    });
    const body = encode([{ age: 0, sealed: twin }]);
    await ben.network.direct.send(ada.peerId, 'announce/sync', body);
    await until('reported', () => ada.events.some((e) => e.kind === 'identity.copied'));
  });
});
