/** Tests the pool that lets consecutive DHT requests share a stream. */
import type { Stream } from '@libp2p/interface';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Clock } from '../../src/base/ports.ts';
import { StreamPool } from '../../src/net/wire/stream-pool.ts';

const PROTOCOL = '/lab/kad/1.0.0';

/** A minimal fake of a libp2p stream. */
class FakeStream extends EventTarget {
  readonly protocol: string;
  status = 'open';
  writeStatus = 'writable';
  remoteWriteStatus = 'writable';
  readBufferLength = 0;
  constructor(protocol: string) {
    super();
    this.protocol = protocol;
  }
  async close(): Promise<void> {
    this.status = 'closed';
  }
  abort(): void {
    this.status = 'aborted';
  }
}

describe('a pooled stream', () => {
  let opened: FakeStream[];
  let timers: Map<number, () => void>;
  let streams: StreamPool;
  const connection = {
    newStream: async (protocol: string) => {
      const stream = new FakeStream(protocol);
      opened.push(stream);
      return stream as unknown as Stream;
    },
  };
  const open = (protocol = PROTOCOL) => streams.open(connection, protocol);

  beforeEach(() => {
    opened = [];
    timers = new Map();
    let serial = 0;
    const after: Clock['after'] = (_ms, fn) => {
      const id = serial++;
      timers.set(id, fn);
      return () => void timers.delete(id);
    };
    streams = new StreamPool({ after } as Clock);
  });

  it("is reused without the previous borrower's listeners", async () => {
    const received: string[] = [];
    for (const name of ['first', 'second']) {
      const stream = await open();
      stream.addEventListener('message', () => received.push(name));
      opened[0]?.dispatchEvent(new Event('message'));
      await stream.close();
    }
    expect(opened).toHaveLength(1);
    expect(received).toEqual(['first', 'second']);
  });

  it('is lent to one request at a time', async () => {
    await Promise.all([open(), open()]);
    expect(opened).toHaveLength(2);
  });

  it('is closed after the idle timeout', async () => {
    await (await open()).close();
    expect(opened[0]?.status).toBe('open');
    for (const end of timers.values()) end();
    expect(opened[0]?.status).toBe('closed');
    await open();
    expect(opened).toHaveLength(2);
  });

  it.each<[string, (stream: FakeStream) => void]>([
    ['was reset', (stream) => stream.abort()],
    ['was closed by the peer', (stream) => (stream.remoteWriteStatus = 'closed')],
    ['has an unread response', (stream) => (stream.readBufferLength = 9)],
  ])('is not reused if it %s, whether before or after it was returned', async (_, change) => {
    const before = await open();
    for (const stream of opened) change(stream);
    await before.close();
    const after = await open();
    await after.close();
    for (const stream of opened) change(stream);
    await open();
    expect(opened).toHaveLength(3);
  });

  it('is not reused for a different protocol', async () => {
    await (await open()).close();
    await open('/lab/kad/2.0.0');
    expect(opened).toHaveLength(2);
  });
});
