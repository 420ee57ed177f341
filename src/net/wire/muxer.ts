/**
 * Configures yamux, and filters the frames that it sends to the connection. See the frame format
 * at https://github.com/hashicorp/yamux/blob/master/spec.md. This file works around these faults:
 *
 * - yamux sends control frames without checking that the connection is still writable: the SYN of a
 *   new stream, a window update in `resume`, and a GoAway in `abort`. The StreamStateError would be
 *   thrown in a microtask, timer or event listener, so a peer could end the process by disconnecting
 *   at the right moment. Such frames are dropped.
 * - yamux grows a window only after a ping, which only its keep-alive would send.
 * - A full connection queues frames by reference, and never tells a stream when its buffer is free
 *   again. Such frames are copied.
 * @module
 */
import type { Connection, MessageStream, Stream, StreamMuxer } from '@libp2p/interface';
import { yamux } from '@libp2p/yamux';

/** Bounds the buffer of a paused stream, and the length of a frame. yamux's default is 16 MiB. */
const MAX_WINDOW_BYTES = 1_048_576;

/** The members of yamux's muxer that its package does not declare. */
interface YamuxMuxer extends StreamMuxer {
  ping(): Promise<number>;
}

/**
 * Resolves when the peer has received everything that was sent on the connection so far. It has no
 * timeout, because yamux would take the late pong for a protocol error.
 */
export const pingMuxer = (connection: Connection): Promise<number> =>
  (connection as unknown as { muxer: YamuxMuxer }).muxer.ping();

const SMALL_FRAME_BYTES = 16_000;

/**
 * Splits a stream's writes into small frames. yamux delivers only whole frames, and resets their
 * maximum size to the send window at every update. On a slow link, such a frame looks like silence.
 */
export function useSmallFrames(stream: Stream): void {
  let size = SMALL_FRAME_BYTES;
  Object.defineProperty(stream, 'maxMessageSize', {
    get: () => size,
    set(window: number) {
      size = Math.min(window, SMALL_FRAME_BYTES);
    },
  });
}

/** The muxer factory for `createLibp2p`. */
export const muxer: ReturnType<typeof yamux> = (...args) => {
  const factory = yamux({
    // The connection monitor already keeps the connections to members alive.
    enableKeepAlive: false,
    streamOptions: { maxStreamWindowSize: MAX_WINDOW_BYTES },
  })(...args);
  const create = factory.createStreamMuxer.bind(factory);
  factory.createStreamMuxer = (connection) => {
    const created = create(connection);
    const internals = created as unknown as YamuxMuxer;
    dropLateFrames(connection);
    copyQueuedFrames(connection);
    // Windows grow only once the round-trip time is known.
    internals.ping().catch((error: Error) => connection.abort(error));
    return created;
  };
  return factory;
};

/** The streams learn of the closed connection from its `close` event. */
function dropLateFrames(connection: MessageStream): void {
  const send = connection.send.bind(connection);
  connection.send = (frame) => {
    try {
      return send(frame);
    } catch (thrown) {
      // `writeStatus` cannot tell in advance: Noise stays writable while the socket below it closes.
      if (thrown instanceof Error && thrown.name === 'StreamStateError') return false;
      throw thrown;
    }
  };
}

/** Noise encrypts a frame into a new buffer at once, unless the connection is full. */
function copyQueuedFrames(connection: MessageStream): void {
  const send = connection.send.bind(connection);
  // A data frame is a list of two buffers, so `subarray` copies it.
  connection.send = (frame) => send(connection.writableNeedsDrain ? frame.subarray() : frame);
}
