/**
 * Tests the workarounds for yamux and for separate socket writes, between two bare libp2p hosts. If a
 * test of a stock package fails after an update, its workaround is obsolete.
 */
import { Socket } from 'node:net';
import type { MessageStream, Stream } from '@libp2p/interface';
import { noise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { createLibp2p } from 'libp2p';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { muxer, pingMuxer } from '../../src/net/wire/muxer.ts';
import { noiseCrypto } from '../../src/net/wire/noise-crypto.ts';
import { withWriteCoalescing } from '../../src/net/wire/write-coalescing.ts';
import { until } from './support.ts';

const PROTOCOL = '/test/sink/1';
const WINDOW_BYTES = 262_144;

type Variant = 'stock' | 'ours';

/** @param isFixed hides the round-trip time, so that no window grows, which would cause an update. */
async function host(variant: Variant, isFixed = false) {
  const isStock = variant === 'stock';
  const factory = (isStock ? yamux({ enableKeepAlive: false }) : muxer)();
  const create = factory.createStreamMuxer.bind(factory);
  const seen: { frames: number; connection?: MessageStream } = { frames: 0 };
  factory.createStreamMuxer = (connection) => {
    const send = connection.send.bind(connection);
    connection.send = (frame) => {
      seen.frames++;
      return send(frame);
    };
    seen.connection = connection;
    return Object.assign(create(connection), isFixed ? { getRTT: () => -1 } : {});
  };
  const node = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    streamMuxers: [() => factory],
    connectionEncrypters: [
      isStock ? noise() : withWriteCoalescing(noise({ crypto: noiseCrypto() })),
    ],
    connectionMonitor: { enabled: false },
  });
  onTestFinished(() => node.stop());
  return { node, seen };
}

/** Opens a stream to a host that only counts the bytes. */
async function pair(variant: Variant, receiving = variant, { isFixed = false } = {}) {
  const [sender, receiver] = await Promise.all([host(variant), host(receiving, isFixed)]);
  const accepted = Promise.withResolvers<Stream>();
  await receiver.node.handle(PROTOCOL, accepted.resolve);
  const outbound = await sender.node.dialProtocol(receiver.node.getMultiaddrs(), PROTOCOL);
  const inbound = await accepted.promise;
  let [sent, received] = [0, 0];
  let wake = (): void => {};
  inbound.addEventListener('message', ({ data }) => {
    received += data.byteLength;
    wake();
  });
  const transfer = async (bytes: number): Promise<void> => {
    sent += bytes;
    outbound.send(new Uint8Array(bytes));
    while (received < sent) await new Promise<void>((resolve) => (wake = resolve));
  };
  receiver.seen.frames = 0;
  return { sender, receiver, outbound, inbound, transfer };
}

describe('window updates', () => {
  it('ours: 50 small messages cause none', async () => {
    const { receiver, transfer } = await pair('stock', 'ours', { isFixed: true });
    for (let n = 0; n < 50; n++) await transfer(100);
    expect(receiver.seen.frames).toBe(0);
  });

  it('ours: a bulk transfer gets one per half window, and loses no credit', async () => {
    const { receiver, transfer } = await pair('ours');
    await transfer(32 * WINDOW_BYTES);
    expect(receiver.seen.frames).toBeLessThanOrEqual(64);
  });

  it('ours: a paused stream gets none, and continues when it is resumed', async () => {
    const { receiver, inbound, transfer } = await pair('stock', 'ours', { isFixed: true });
    const withheld = 100_000;
    await transfer(withheld);
    inbound.pause();
    const done = transfer(4 * WINDOW_BYTES);
    // Less than the window: the negotiation used some of it too.
    await until(
      'the window is used',
      () => inbound.readBufferLength > WINDOW_BYTES - withheld - 99,
    );
    expect(receiver.seen.frames).toBe(0);
    inbound.resume();
    await done;
  });
});

it.each([
  ['stock', 'stock', WINDOW_BYTES],
  ['stock', 'ours', 4 * WINDOW_BYTES],
  ['ours', 'ours', 4 * WINDOW_BYTES],
] as const)('from %s to %s, the window reaches %i bytes', async (from, to, bytes) => {
  const { inbound, transfer } = await pair(from, to);
  // A window grows if frames arrive within four round-trip times, which are 0 ms on loopback.
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now());
  onTestFinished(() => now.mockRestore());
  await transfer(8 * WINDOW_BYTES);
  expect(inbound).toHaveProperty('recvWindow', bytes);
});

it.each([
  ['2 MiB', [0, 32, 0, 1]],
  ['4 GiB', [255, 255, 255, 255]],
])('closes the connection instead of buffering a frame of %s', async (_, length) => {
  const { sender, receiver } = await pair('stock', 'ours');
  const [from, to] = [sender.seen.connection!, receiver.seen.connection!];
  let received = 0;
  to.addEventListener('message', ({ data }) => {
    received += data.byteLength;
  });
  // The header of a data frame for stream 1.
  from.send(Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 1, ...length));
  from.send(new Uint8Array(8 * WINDOW_BYTES));
  await until('the data arrives', () => received > 8 * WINDOW_BYTES || to.status !== 'open');
  expect(to.status).toBe('aborted');
});

it('answers a ping only after the data ahead of it', async () => {
  const { sender, outbound, inbound } = await pair('ours');
  inbound.pause();
  outbound.send(new Uint8Array(200_000));
  await pingMuxer(sender.node.getConnections()[0]!);
  expect(inbound.readBufferLength).toBe(200_000);
});

it.each([
  ['stock', 2],
  ['ours', 1],
] as const)(
  '%s: a buffer that is reused on a full connection arrives as %i',
  async (variant, byte) => {
    const { sender, outbound, inbound } = await pair(variant);
    const connection = Object.assign(sender.seen.connection!, { writableNeedsDrain: true });
    const buffer = Uint8Array.of(1);
    outbound.send(buffer);
    expect(outbound.writeBufferLength).toBe(0);
    buffer[0] = 2;
    connection.dispatchEvent(new Event('drain'));
    const { value } = await inbound[Symbol.asyncIterator]().next();
    expect(value.subarray()[0]).toBe(byte);
  },
);

describe.each(['stock', 'ours'] as const)('%s: after the connection began to close', (variant) => {
  function check(act: () => void): void {
    if (variant === 'stock') expect(act).toThrow('Cannot write to a stream that is');
    else expect(act).not.toThrow();
  }

  it('aborting it throws only with the stock muxer', async () => {
    const { receiver } = await pair(variant);
    const [connection] = receiver.node.getConnections();
    const closed = receiver.seen.connection?.close();
    check(() => connection?.abort(new Error('no longer needed')));
    // The abort interrupts the close.
    await Promise.allSettled([closed]);
    expect(connection?.status).not.toBe('open');
  });

  it('resuming one of its streams throws only with the stock muxer', async () => {
    const { receiver, inbound, transfer } = await pair(variant);
    inbound.pause();
    void transfer(200_000);
    await until('the data is buffered', () => inbound.readBufferLength === 200_000);
    const closed = receiver.seen.connection?.close();
    check(() => inbound.resume());
    await Promise.allSettled([closed]);
  });
});

it.each([
  ['stock', 2],
  ['ours', 1],
] as const)('%s: a small message takes %i socket writes', async (variant, count) => {
  const { transfer } = await pair(variant);
  const write = vi.spyOn(Socket.prototype, 'write');
  onTestFinished(() => write.mockRestore());
  const done = transfer(100);
  expect(write).toHaveBeenCalledTimes(count);
  await done;
});

it.each([
  { isSocketFull: false, buffers: 1 },
  { isSocketFull: true, buffers: 2 },
])('two large messages take $buffers buffers (socket full: $isSocketFull)', async (row) => {
  const { transfer } = await pair('ours');
  const write = vi.spyOn(Socket.prototype, 'write');
  onTestFinished(() => write.mockRestore());
  await transfer(1);
  const socket = write.mock.contexts[0] as Socket;
  if (row.isSocketFull) socket.cork();
  write.mockClear();
  void transfer(20_000);
  const done = transfer(20_000);
  const large = write.mock.calls.map(([part]) => part as Buffer).filter(({ length }) => length > 2);
  expect(new Set(large.map(({ buffer }) => buffer)).size).toBe(row.buffers);
  socket.uncork();
  await done;
});

it.each([
  ['stock', true],
  ['ours', false],
] as const)('%s: a read creates an error: %s', async (variant, isCreated) => {
  const { transfer } = await pair(variant);
  const created = vi.fn();
  vi.stubGlobal('RangeError', new Proxy(RangeError, { apply: (target) => created() ?? target() }));
  onTestFinished(() => void vi.unstubAllGlobals());
  await transfer(100);
  expect(created.mock.calls.length > 0).toBe(isCreated);
});
