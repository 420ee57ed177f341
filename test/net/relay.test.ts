/** Tests the circuit relay, which connects two members through a third. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { Transform } from 'node:stream';
import type { Connection, Stream } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import type { Announcer } from '../../src/net/announcer.ts';
import { relayAddressesOf } from '../../src/net/relay.ts';
import { frameStream } from '../../src/net/wire/frames.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  meshed,
  type Node,
  peerIdOf,
  TestNetwork,
  until,
} from './support.ts';
import { ECHO } from './topics.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben', 'cyd', 'dov']);

afterEach(() => lab.close());

const HEADER_FRAMES = { maxBytes: 256, stepMs: 3_000 };
const protocolOf = (node: Node): string => protocolNames(node.roster.view.tag).relay;

function connectionOf(from: Node, to: Node): Connection {
  const [connection] = from.network.host.getConnections(peerIdFromString(to.peerId));
  if (connection === undefined) throw new Error(`${from.name} is not connected to ${to.name}`);
  return connection;
}

/** Asks the peer at the other end of `connection` to relay a stream to `target`. */
async function openCircuit(target: Node, connection: Connection): Promise<Stream> {
  const stream = await connection.newStream(protocolOf(target));
  const words = frameStream(stream, HEADER_FRAMES);
  await words.write(encode({ way: 'to', peer: target.peerId }));
  await words.read();
  words.release();
  return stream;
}

describe('two members that cannot be dialled', () => {
  it('communicate through a relay, and switch to another when it stops', async () => {
    const ada = await lab.start('ada', chain);
    const dov = await lab.start('dov', chain, {
      bootstrapPeers: [bootstrapPeerOf(ada)],
    });
    const hidden = {
      dialOnly: true,

      bootstrapPeers: [bootstrapPeerOf(ada), bootstrapPeerOf(dov)],
    } as const;
    const ben = await lab.start('ben', chain, hidden);
    const cyd = await lab.start('cyd', chain, hidden);
    await until('full mesh', () => meshed([ada, ben, cyd, dov]));
    // A slow first dial may also have been relayed, until the direct connection replaces it.
    const relayedCount = () =>
      [ada, ben, cyd, dov].flatMap((n) => n.network.peering.relayed()).length;
    await until('only one pair is relayed', () => relayedCount() === 2);
    expect(ben.network.peering.relayed()).toEqual([cyd.peerId]);
    expect(cyd.network.peering.relayed()).toEqual([ben.peerId]);
    expect(ada.network.peering.relayed()).toEqual([]);

    const relayed = connectionOf(ben, cyd);
    await expect(openCircuit(ada, relayed), 'it leads no further').rejects.toThrow();

    // Larger than any window or buffer on the path.
    const body = new Uint8Array(1_000_000).fill(7);
    cyd.network.direct.handle(ECHO, async (from, bytes) => {
      expect(from).toBe(ben.peerId);
      return bytes;
    });
    const responses = Array.from({ length: 8 }, () =>
      ben.network.direct.request(cyd.peerId, ECHO, body),
    );
    for (const response of await Promise.all(responses)) expect(response).toHaveLength(body.length);

    await ada.network.stop();
    await until('the loss is seen', () => ben.network.direct.connected().length < 3);
    await until('they reconnect', () => meshed([ben, cyd, dov]));
  });
});

it('uses only directly connected members as relays', async () => {
  const [ada, ben, cyd] = await Promise.all(['ada', 'ben', 'cyd'].map(peerIdOf));
  const latest = () => ({ fresh: true }) as ReturnType<Announcer['latest']>;
  const relays = relayAddressesOf(cyd as PeerId, [ada as PeerId, ben as PeerId], {
    announcer: { latest },
    peering: { relayed: () => [ben as PeerId] },
  });
  expect(relays).toEqual([`/p2p/${ada}/p2p-circuit/p2p/${cyd}`]);
});

/** A local TCP proxy that slows down the node's responses. */
async function slowProxy(to: Node): Promise<Server> {
  const port = Number(bootstrapPeerOf(to).addr.split('/').at(-1));
  const server = createServer((near) => {
    const far = connect(port, '127.0.0.1');
    const slow = new Transform({
      transform: (chunk, _, done) => void setTimeout(done, 20, null, chunk),
    });
    near.on('error', () => far.destroy()).pipe(far);
    far
      .on('error', () => near.destroy())
      .pipe(slow)
      .pipe(near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

it('a relay buffers little for a slow receiver, and lets the sender disconnect', async () => {
  const ada = await lab.start('ada', chain);
  const line = await slowProxy(ada);
  const { port } = line.address() as AddressInfo;
  const ben = await lab.start('ben', chain, {
    bootstrapPeers: [bootstrapPeerOf(ada)],
  });
  const cyd = await lab.start('cyd', chain, {
    dialOnly: true,

    bootstrapPeers: [{ addr: `/ip4/127.0.0.1/tcp/${port}` }],
  });
  await until('cyd is there', () => meshed([ada, cyd]) && meshed([ada, ben]));
  const protocol = protocolOf(ada);
  let received = 0;
  await cyd.network.host.unhandle(protocol);
  await cyd.network.host.handle(protocol, async (stream) => {
    const words = frameStream(stream, HEADER_FRAMES);
    await words.read();
    await words.write(new Uint8Array([1]));
    words.release();
    stream.addEventListener('message', ({ data }) => {
      received += data.byteLength;
    });
    stream.addEventListener('remoteCloseWrite', () => void stream.close().catch(() => undefined));
  });
  const near = await openCircuit(cyd, connectionOf(ben, ada));
  const streams = [ben, cyd].flatMap((end) => connectionOf(ada, end).streams);
  const passed = streams.filter((stream) => stream.protocol === protocol);
  for (let i = 0; i < 48; i++) near.send(new Uint8Array(1_048_576));
  let maxBytes = 0;
  await until('enough data was relayed', () => {
    const held = passed.map((stream) => stream.readBufferLength + stream.writeBufferLength);
    maxBytes = Math.max(maxBytes, ...held);
    return received > 12 * 1_048_576 || near.status !== 'open';
  });
  expect(near.status).toBe('open');
  expect(maxBytes).toBeLessThan(2 * 1_048_576);

  near.abort(new Error('gone'));
  await until('both ends are closed', () => passed.every(({ status }) => status !== 'open'));
  line.close();
});
