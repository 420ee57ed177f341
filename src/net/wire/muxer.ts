/**
 * Configures yamux, and filters the frames that it sends to the connection. The filter uses only
 * libp2p's public interfaces and the frame format
 * (https://github.com/hashicorp/yamux/blob/master/spec.md). It works around two faults:
 *
 * - yamux sends control frames without checking that the connection is still writable: the SYN of a
 *   new stream, a window update in `resume`, and a GoAway in `abort`. The StreamStateError would be
 *   thrown in a microtask, timer or event listener, so a peer could end the process by disconnecting
 *   at the right moment. Such frames are dropped.
 * - yamux answers every data frame with a window update, which doubles the packets of small
 *   messages. Like the Go implementation, the filter waits until half of the window is used.
 * @module
 */
import type { MessageStream, Stream, StreamMuxer } from '@libp2p/interface';
import { yamux } from '@libp2p/yamux';

/** The window with which every stream starts, according to the specification. */
const INITIAL_WINDOW_BYTES = 262_144;
/** yamux's default of 16 MiB exceeds the 4 MiB that libp2p buffers for a paused stream. */
const MAX_WINDOW_BYTES = 1_048_576;

const HEADER_BYTES = 12;
/** The first four bytes of a header: version 0, type "window update", no flags. */
const PLAIN_WINDOW_UPDATE = 0x00_01_00_00;
const STREAM_ID_OFFSET = 4;
const DELTA_OFFSET = 8;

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
    dropLateFrames(connection);
    mergeWindowUpdates(connection, created);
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
