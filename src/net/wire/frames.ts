/**
 * Length-prefixed framing, used by all our stream protocols: a 32-bit big-endian length, then the
 * payload. Buffers grow with the bytes actually received, so a false length cannot exhaust memory.
 * @module
 */
import type { Stream, StreamMessageEvent } from '@libp2p/interface';
import { BzzzError } from '../../base/errors.ts';
import { CHECK_VERSIONS } from '../../base/hints.ts';
import type { FrameStream } from '../../roster/types.ts';

const HEADER_BYTES = 4;
/** The stream is reset if more than this many frames are waiting to be read. */
const WAITING_FRAMES = 64;
/** `frameStream` avoids new buffers for payloads of this size, which are costly to allocate. */
const BULK_BYTES = 32_768;

/** Prefixes each payload with its length, and joins the frames. */
export function encodeFrames(payloads: readonly Uint8Array[]): Uint8Array {
  const size = payloads.reduce((sum, { length }) => sum + HEADER_BYTES + length, 0);
  const frames = new Uint8Array(size);
  let at = 0;
  for (const payload of payloads) {
    for (let shift = 24; shift >= 0; shift -= 8) frames[at++] = payload.length >>> shift;
    frames.set(payload, at);
    at += payload.length;
  }
  return frames;
}

export const encodeFrame = (payload: Uint8Array): Uint8Array => encodeFrames([payload]);

/** Initial buffer size for a frame that arrives in chunks. The buffer doubles as needed. */
const FIRST_BYTES = 1_024;

/** An incremental decoder. It copies its input, because chunks are views into a shared buffer. */
export class FrameDecoder {
  readonly #maxBytes: number;
  readonly #viewBytes: number;
  #headerFilled = 0;
  #body: Uint8Array = new Uint8Array(0);
  #bodyFilled = 0;
  #length = 0;

  /**
   * @param viewBytes a payload of at least this size is not copied if it is within one chunk. The
   * caller must then not reuse its chunks.
   */
  constructor(maxBytes: number, viewBytes = Number.POSITIVE_INFINITY) {
    this.#viewBytes = viewBytes;
    this.#maxBytes = maxBytes;
  }

  /** Whether a frame has been partly received. */
  get partial(): boolean {
    return this.#headerFilled > 0;
  }

  /**
   * Feeds in a chunk.
   * @returns the frames that it completes.
   * @throws TOO_LARGE if a header exceeds the limit.
   */
  push(chunk: Uint8Array): Uint8Array[] {
    const frames: Uint8Array[] = [];
    let at = 0;
    while (at < chunk.length) {
      if (this.#headerFilled < HEADER_BYTES) {
        this.#length = this.#length * 256 + (chunk[at++] ?? 0);
        if (++this.#headerFilled < HEADER_BYTES) continue;
        if (this.#length > this.#maxBytes) {
          throw new BzzzError('TOO_LARGE', 'received a frame that is too large', {
            why: `the frame is ${this.#length} bytes, and the limit is ${this.#maxBytes}`,
            hint: CHECK_VERSIONS,
          });
        }
      }
      const part = chunk.subarray(at, at + this.#length - this.#bodyFilled);
      at += part.length;
      if (part.length === this.#length && part.length >= this.#viewBytes) {
        this.#body = new Uint8Array(part.buffer, part.byteOffset, part.length);
      } else {
        this.#grow(this.#bodyFilled + part.length);
        this.#body.set(part, this.#bodyFilled);
      }
      this.#bodyFilled += part.length;
      if (this.#bodyFilled === this.#length) frames.push(this.#finish());
    }
    return frames;
  }

  /** Grows the buffer. A frame that arrives in one chunk needs only one exact-size allocation. */
  #grow(bytes: number): void {
    if (bytes <= this.#body.length) return;
    const doubled = Math.max(bytes, FIRST_BYTES, 2 * this.#body.length);
    const body = new Uint8Array(Math.min(this.#length, doubled));
    body.set(this.#body);
    this.#body = body;
  }

  #finish(): Uint8Array {
    const frame = this.#body;
    this.#body = new Uint8Array(0);
    this.#bodyFilled = 0;
    this.#headerFilled = 0;
    this.#length = 0;
    return frame;
  }
}

export interface FrameStreamOptions {
  readonly maxBytes: number;
  /** Timeout for each read and write. */
  readonly stepMs: number;
}

export interface ClosableFrameStream extends FrameStream {
  /** Closes the stream gracefully. Never throws. */
  close(): Promise<void>;
  /** Resets the stream. */
  abort(reason: Error): void;
  /** Detaches from the stream, so that another reader can take over for unframed bytes. */
  release(): void;
}

/**
 * Wraps a stream in a promise-based frame reader and writer, for short exchanges. `read` throws
 * PEER_UNREACHABLE if the peer closed the stream. It throws TIMEOUT or TOO_LARGE, and resets the
 * stream, if the peer is too slow or sends too much.
 */
export function frameStream(stream: Stream, options: FrameStreamOptions): ClosableFrameStream {
  const decoder = new FrameDecoder(options.maxBytes, BULK_BYTES);
  const waiting: Uint8Array[] = [];
  let failure: BzzzError | undefined;
  let spare: Buffer | undefined;
  let wake: (() => void) | undefined;

  const fail = (error: BzzzError): void => {
    failure ??= error;
    wake?.();
  };
  const received = (event: StreamMessageEvent): void => {
    try {
      waiting.push(...decoder.push(event.data.subarray()));
      if (waiting.length > WAITING_FRAMES) {
        throw new BzzzError('TOO_LARGE', 'another host sent too many messages at once', {
          why: `at most ${WAITING_FRAMES} messages can be queued`,
          hint: CHECK_VERSIONS,
        });
      }
      wake?.();
    } catch (thrown) {
      const error =
        thrown instanceof BzzzError
          ? thrown
          : new BzzzError('BAD_MESSAGE', 'received a malformed frame');
      fail(error);
      stream.abort(error);
    }
  };
  stream.addEventListener('message', received);
  const closed = (): void =>
    fail(new BzzzError('PEER_UNREACHABLE', 'the other host closed the connection'));
  stream.addEventListener('close', closed);
  stream.addEventListener('remoteCloseWrite', closed);
  if (stream.status !== 'open') closed();

  const read = (): Promise<Uint8Array> =>
    new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        clearTimeout(timer);
        wake = undefined;
        settle();
      };
      const timer = setTimeout(() => {
        const error = new BzzzError(
          'TIMEOUT',
          `timed out after ${options.stepMs} ms reading from the other host`,
        );
        end(() => reject(error));
        stream.abort(error);
      }, options.stepMs);
      timer.unref();
      wake = () => {
        const frame = waiting.shift();
        const error = failure;
        if (frame !== undefined) end(() => resolve(frame));
        else if (error !== undefined) end(() => reject(error));
      };
      wake();
    });

  return {
    read,
    async write(frame) {
      if (failure !== undefined && stream.status !== 'open') throw failure;
      if (frame.length < BULK_BYTES) {
        if (!stream.send(encodeFrame(frame))) await drained(stream, options.stepMs);
        return;
      }
      const size = HEADER_BYTES + frame.length;
      const buffer = spare !== undefined && spare.length >= size ? spare : Buffer.alloc(size);
      spare = undefined;
      buffer.set(frame, buffer.writeUInt32BE(frame.length));
      if (!stream.send(buffer.subarray(0, size))) await drained(stream, options.stepMs);
      // Nothing below the stream keeps a reference; see `copyQueuedFrames` in muxer.ts.
      if (stream.writeBufferLength === 0) spare = buffer;
    },
    close: async () => {
      await stream
        .close({ signal: AbortSignal.timeout(options.stepMs) })
        .catch((error: unknown) => stream.abort(asError(error)));
    },
    abort: (reason) => stream.abort(reason),
    release() {
      stream.removeEventListener('message', received);
      stream.removeEventListener('close', closed);
      stream.removeEventListener('remoteCloseWrite', closed);
    },
  };
}

/**
 * Waits for a full stream to drain. We avoid `stream.onDrain()`, because its promise can reject
 * unhandled and crash the process.
 */
function drained(stream: Stream, ms: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (settle: () => void): void => {
      clearTimeout(timer);
      stream.removeEventListener('drain', onDrain);
      stream.removeEventListener('close', onClose);
      settle();
    };
    const onDrain = (): void => end(resolve);
    const onClose = (): void =>
      end(() => reject(new BzzzError('PEER_UNREACHABLE', 'the other host closed the connection')));
    const timer = setTimeout(() => {
      const error = new BzzzError('TIMEOUT', `timed out after ${ms} ms writing to the other host`);
      end(() => reject(error));
      stream.abort(error);
    }, ms);
    timer.unref();
    stream.addEventListener('drain', onDrain);
    stream.addEventListener('close', onClose);
  });
}

const asError = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error(String(thrown));
