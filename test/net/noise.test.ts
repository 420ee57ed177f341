/**
 * Checks our Noise ciphers against those of `@libp2p/noise`.
 */
import { randomBytes } from 'node:crypto';
import { noise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { createLibp2p, type Libp2pOptions } from 'libp2p';
import { expect, it, onTestFinished, vi } from 'vitest';
import { nativeSodium } from '../../src/base/native-sodium.ts';
import { noiseCrypto } from '../../src/net/wire/noise-crypto.ts';
import { withWriteCoalescing } from '../../src/net/wire/write-coalescing.ts';

const PROTOCOL = '/test/echo/1';
const ENCRYPTERS = {
  bzzz: [withWriteCoalescing(noise({ crypto: noiseCrypto() }))],
  reference: [withWriteCoalescing(noise())],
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
  ['bzzz', 'reference'],
  ['reference', 'bzzz'],
] as const)('a %s host dials a %s host and exchanges data', async (from, to) => {
  const [dialer, listener] = await Promise.all([host(from), host(to)]);
  await listener.handle(PROTOCOL, (stream) => {
    stream.addEventListener('message', ({ data }) => stream.send(data));
  });
  const stream = await dialer.dialProtocol(listener.getMultiaddrs(), PROTOCOL);
  const chunks = stream[Symbol.asyncIterator]();
  // The last is longer than the 65,535 bytes of one Noise message.
  for (const length of [1, 16_356, 65_000, 150_000]) {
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

const { addon } = nativeSodium();

it.skipIf(addon === undefined)('encrypts and decrypts messages with libsodium', async () => {
  const encrypt = vi.spyOn(addon!, 'crypto_aead_chacha20poly1305_ietf_encrypt');
  const decrypt = vi.spyOn(addon!, 'crypto_aead_chacha20poly1305_ietf_decrypt_detached');
  onTestFinished(() => void vi.restoreAllMocks());
  const [dialer, listener] = await Promise.all([host('bzzz'), host('reference')]);
  await dialer.dial(listener.getMultiaddrs());
  expect(encrypt).toHaveBeenCalled();
  expect(decrypt).toHaveBeenCalled();
});

it.each([10, 20_000])('rejects a modified message of %d bytes', (length) => {
  const { chaCha20Poly1305Encrypt: encrypt, chaCha20Poly1305Decrypt: decrypt } = noiseCrypto();
  const [message, nonce, associated, key] = [length, 12, 32, 32].map((size) => randomBytes(size));
  const sealed = Buffer.from(encrypt(message!, nonce!, associated!, key!).subarray());
  const open = (bytes: Uint8Array, data = associated!) =>
    Buffer.from(decrypt(bytes, nonce!, data, key!).subarray());
  expect(open(sealed)).toEqual(message);
  expect(() => open(sealed, randomBytes(32))).toThrow();
  expect(() => open(sealed.subarray(0, 15))).toThrow();
  for (const at of [0, sealed.length - 1]) {
    expect(() => open(sealed.with(at, sealed[at]! ^ 1))).toThrow();
  }
});
