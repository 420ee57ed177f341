/**
 * Configures yamux, and filters the frames that it sends to the connection. See the frame format
 * at https://github.com/hashicorp/yamux/blob/master/spec.md. This file works around these faults:
 *
 * - yamux sends control frames without checking that the connection is still writable: the SYN of a
 *   new stream, a window update in `resume`, and a GoAway in `abort`. The StreamStateError would be
 *   thrown in a microtask, timer or event listener, so a peer could end the process by disconnecting
 *   at the right moment. Such frames are dropped.
 * - yamux answers every data frame with a window update, which doubles the packets of small
 *   messages. Like the Go implementation, the filter waits until half of the window is used.
 * - yamux grows a window only after a ping, which only its keep-alive would send.
 * - A full connection queues frames by reference, and never tells a stream when its buffer is free
 *   again. Such frames are copied.
 * - yamux buffers a whole frame of up to 4 GiB before it compares the length with the window. The
 *   connection is closed once an incomplete frame exceeds the largest window.
 * @module
 */
import type { Connection, MessageStream, Stream, StreamMuxer } from '@libp2p/interface';
import { yamux } from '@libp2p/yamux';
import { BzzzError } from '../../base/errors.ts';

/** The window with which every stream starts, according to the specification. */
const INITIAL_WINDOW_BYTES = 262_144;
/** yamux's default of 16 MiB exceeds the 4 MiB that libp2p buffers for a paused stream. */
const MAX_WINDOW_BYTES = 1_048_576;

const HEADER_BYTES = 12;
/** The first four bytes of a header: version 0, type "window update", no flags. */
const PLAIN_WINDOW_UPDATE = 0x00_01_00_00;
const STREAM_ID_OFFSET = 4;
const DELTA_OFFSET = 8;

/** The members of yamux's muxer that its package does not declare. */
interface YamuxMuxer extends StreamMuxer {
  ping(): Promise<number>;
  /** Handles bytes from the connection. An error closes the connection. */
  onData(bytes: unknown): void;
  /** The buffer has the start of an incomplete frame. */
  readonly decoder: { readonly buffer: { readonly byteLength: number } };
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
    limitFrames(internals);
    dropLateFrames(connection);
    copyQueuedFrames(connection);
    mergeWindowUpdates(connection, created);
    // Windows grow only once the round-trip time is known.
    internals.ping().catch((error: Error) => connection.abort(error));
    return created;
  };
  return factory;
};

function limitFrames(created: YamuxMuxer): void {
  const onData = created.onData.bind(created);
  created.onData = (bytes) => {
    onData(bytes);
    if (created.decoder.buffer.byteLength > HEADER_BYTES + MAX_WINDOW_BYTES)
      throw new BzzzError('TOO_LARGE', `received a frame of more than ${MAX_WINDOW_BYTES} bytes`);
  };
}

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

function mergeWindowUpdates(connection: MessageStream, created: StreamMuxer): void {
  const send = connection.send.bind(connection);
  /** The credit that yamux has granted to each stream's sender, but that has not been sent yet. */
  const withheld = new WeakMap<Stream, number>();
  connection.send = (frame) => {
    if (frame.byteLength !== HEADER_BYTES) return send(frame);
    const bytes = frame.subarray();
    const header = new DataView(bytes.buffer, bytes.byteOffset, HEADER_BYTES);
    if (header.getUint32(0) !== PLAIN_WINDOW_UPDATE) return send(frame);
    const id = String(header.getUint32(STREAM_ID_OFFSET));
    const stream = created.streams.find((one) => one.id === id);
    if (stream === undefined) return send(frame);
    const delta = (withheld.get(stream) ?? 0) + header.getUint32(DELTA_OFFSET);
    if (delta < INITIAL_WINDOW_BYTES / 2) {
      withheld.set(stream, delta);
      return true;
    }
    withheld.delete(stream);
    header.setUint32(DELTA_OFFSET, delta);
    return send(bytes);
  };
}
