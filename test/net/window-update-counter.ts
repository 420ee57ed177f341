/**
 * Counts the yamux window updates that a receiver sends, using two bare libp2p hosts. Run as a
 * program, it prints the count for small messages with an unpatched yamux.
 */

import { noise } from '@chainsafe/libp2p-noise';
import type { Libp2p, Stream } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { YamuxStream } from '@libp2p/yamux/stream';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';

const PROTOCOL = '/test/sink/1';
export const MESSAGES = 200;

const host = (listen: string[]): Promise<Libp2p> =>
  createLibp2p({
    addresses: { listen },
    transports: [tcp()],
    streamMuxers: [yamux()],
    connectionEncrypters: [noise()],
    connectionMonitor: { enabled: false },
  });

let updates = 0;

/** Counts the updates that are actually sent, beneath any patch. */
function countUpdates(): void {
  const prototype = YamuxStream.prototype as unknown as { sendWindowUpdate(): void };
  const original = prototype.sendWindowUpdate;
  prototype.sendWindowUpdate = function (this: { sendFrame(...args: unknown[]): unknown }) {
    const inner = this.sendFrame;
    this.sendFrame = (...args) => {
      updates++;
      return inner(...args);
    };
    original.call(this);
    this.sendFrame = inner;
  };
}

export class WindowUpdateCounter {
  readonly #listener: Libp2p;
  readonly #dialler: Libp2p;
  #received = 0;
  #wake = (): void => {};

  private constructor(listener: Libp2p, dialler: Libp2p) {
    this.#listener = listener;
    this.#dialler = dialler;
  }

  static async start(): Promise<WindowUpdateCounter> {
    countUpdates();
    const counter = new WindowUpdateCounter(await host(['/ip4/127.0.0.1/tcp/0']), await host([]));
    await counter.#listener.handle(PROTOCOL, (stream: Stream) => {
      stream.addEventListener('message', ({ data }) => {
        counter.#received += data.byteLength;
        counter.#wake();
      });
    });
    return counter;
  }

  async stop(): Promise<void> {
    await Promise.all([this.#listener.stop(), this.#dialler.stop()]);
  }

  async #open(): Promise<Stream> {
    const [address] = this.#listener.getMultiaddrs();
    const connection = await this.#dialler.dial(multiaddr(String(address)));
    return connection.newStream(PROTOCOL);
  }

  async #until(bytes: number): Promise<void> {
    while (this.#received < bytes) await new Promise<void>((resolve) => (this.#wake = resolve));
  }

  /** Returns the number of window updates for `MESSAGES` small messages, sent one at a time. */
  async small(): Promise<number> {
    const stream = await this.#open();
    this.#received = 0;
    stream.send(new Uint8Array(100));
    await this.#until(100);
    updates = 0;
    for (let i = 2; i <= MESSAGES; i++) {
      stream.send(new Uint8Array(100));
      await this.#until(100 * i);
    }
    await stream.close();
    return updates;
  }

  /** Returns the number of window updates for one transfer of `bytes` bytes. */
  async bulk(bytes: number): Promise<number> {
    const stream = await this.#open();
    this.#received = 0;
    updates = 0;
    const chunk = new Uint8Array(64 * 1_024);
    for (let sent = 0; sent < bytes; sent += chunk.length) {
      if (!stream.send(chunk)) await stream.onDrain();
    }
    await this.#until(bytes);
    await stream.close();
    return updates;
  }
}

if (process.argv[1] === import.meta.filename) {
  const counter = await WindowUpdateCounter.start();
  console.log(await counter.small());
  await counter.stop();
}
