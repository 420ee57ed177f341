/**
 * Checks that our Noise package interoperates with `@libp2p/noise`, which releases up to 0.2.0 use.
 */
import { randomBytes } from 'node:crypto';
import { noise } from '@chainsafe/libp2p-noise';
import { noise as releasedNoise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { createLibp2p, type Libp2pOptions } from 'libp2p';
import { expect, it, onTestFinished } from 'vitest';
import { withNoiseTuning } from '../../src/net/wire/noise-tuning.ts';
import { withWriteCoalescing } from '../../src/net/wire/write-coalescing.ts';

const PROTOCOL = '/test/echo/1';
const ENCRYPTERS = {
  current: [withWriteCoalescing(withNoiseTuning(noise()))],
  released: [withWriteCoalescing(releasedNoise())],
} satisfies Record<string, Libp2pOptions['connectionEncrypters']>;

async function host(version: keyof typeof ENCRYPTERS) {
  const node = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    streamMuxers: [yamux()],
    connectionEncrypters: ENCRYPTERS[version],
  });
  onTestFinished(() => node.stop());
  return node;
}

it.each([
  ['current', 'released'],
  ['released', 'current'],
] as const)('a %s host dials a %s host and exchanges data', async (from, to) => {
  const [dialer, listener] = await Promise.all([host(from), host(to)]);
  await listener.handle(PROTOCOL, (stream) => {
    stream.addEventListener('message', ({ data }) => stream.send(data));
  });
  const stream = await dialer.dialProtocol(listener.getMultiaddrs(), PROTOCOL);
  const chunks = stream[Symbol.asyncIterator]();
  // With yamux's header and the tag, the middle lengths cross the point where the cipher changes.
  // The last is longer than the 65,535 bytes of one Noise message.
  for (const length of [1, 1_171, 1_172, 1_187, 1_188, 150_000]) {
    const sent = randomBytes(length);
    stream.send(sent);
    let echoed = Buffer.alloc(0);
    while (echoed.length < length) {
      echoed = Buffer.concat([echoed, (await chunks.next()).value.subarray()]);
    }
    expect(echoed.equals(sent)).toBe(true);
  }
  expect(listener.getPeers().map(String)).toEqual([String(dialer.peerId)]);
});
