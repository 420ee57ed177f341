/** Tests the ping service over real streams, including with misbehaving peers. */
import { noise } from '@libp2p/noise';
import { peerIdFromString } from '@libp2p/peer-id';
import { ping } from '@libp2p/ping';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import {
  bareHost,
  bootstrapPeerOf,
  ended,
  genesisOf,
  meshed,
  peerIdOf,
  rawStream,
  TestNetwork,
  until,
} from './support.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben']);
afterEach(() => lab.close());

async function pair() {
  const ada = await lab.start('ada', chain);
  const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
  await until('connected', () => meshed([ada, ben]));
  return { ada, ben, adaId: peerIdFromString(ada.peerId) };
}

describe('ping', () => {
  it('measures round trips repeatedly without leaking streams', async () => {
    const { ben, adaId } = await pair();
    for (let n = 0; n < 20; n++) {
      const since = performance.now();
      const ms = await ben.network.host.services.ping.ping(adaId);
      expect(ms).toBeGreaterThan(0);
      expect(ms).toBeLessThanOrEqual(performance.now() - since);
    }
    await until('all streams of ping are closed', () =>
      ben.network.host
        .getConnections(adaId)
        .every(({ streams }) => streams.every(({ protocol }) => !protocol.includes('/ping/'))),
    );
  });

  it('answers a stock js-libp2p node that is not a member', async () => {
    const ada = await lab.start('ada', chain);
    const stock = await createLibp2p({
      transports: [tcp()],
      connectionEncrypters: [noise()],
      streamMuxers: [yamux()],
      services: { ping: ping() },
    });
    onTestFinished(() => stock.stop());
    const address = multiaddr(ada.network.addresses()[0]);
    await expect(stock.services.ping.ping(address)).resolves.toBeGreaterThanOrEqual(0);
  });

  it('allows a connection four streams', async () => {
    const ada = await lab.start('ada', chain);
    const stranger = await bareHost('mallory');
    onTestFinished(() => stranger.stop());
    const protocol = protocolNames(ada.roster.view.tag).ping;
    for (let n = 0; n < 4; n++) {
      const stream = await rawStream(stranger, ada, protocol);
      stream.send(new Uint8Array(32));
      await until('the echo', () => stream.readBufferLength === 32);
    }
    expect(await ended(await rawStream(stranger, ada, protocol))).toBe('reset');
  });

  it('echoes chunks of any size, and closes when the peer does', async () => {
    const { ben, adaId } = await pair();
    const [connection] = ben.network.host.getConnections(adaId);
    const stream = await connection?.newStream(protocolNames(ben.roster.view.tag).ping);
    if (stream === undefined) throw new Error('not connected');
    const parts: Uint8Array[] = [];
    stream.addEventListener('message', (event) => void parts.push(event.data.slice()));
    const sent = Buffer.from(Array.from({ length: 3_000 }, (_, n) => n % 251));
    for (const [from, to] of [
      [0, 1],
      [1, 33],
      [33, 3_000],
    ] as const) {
      stream.send(sent.subarray(from, to));
    }
    await until('all came back', () => Buffer.concat(parts).length === sent.length);
    expect(Buffer.concat(parts).equals(sent)).toBe(true);
    await stream.close();
    await until('closed by both', () => stream.status === 'closed');
  });

  it('fails at once without a connection, and times out without a response', async () => {
    const { ada, ben, adaId } = await pair();
    const { ping } = ben.network.host.services;
    const nonMember = peerIdFromString(await peerIdOf('cyd'));
    await expect(ping.ping(nonMember)).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
    await ada.network.host.unhandle('/ipfs/ping/1.0.0');
    await ada.network.host.handle('/ipfs/ping/1.0.0', () => {});
    const signal = AbortSignal.timeout(200);
    await expect(ping.ping(adaId, { signal })).rejects.toMatchObject({ code: 'TIMEOUT' });
    await ada.network.host.unhandle('/ipfs/ping/1.0.0');
    await ada.network.host.handle('/ipfs/ping/1.0.0', (stream) => {
      stream.send(new Uint8Array(32));
    });
    await expect(ping.ping(adaId)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });
});
