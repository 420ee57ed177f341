/**
 * Length-prefixed framing of the ssh-agent protocol: a 4-byte big-endian length, then the payload.
 * A client must wait for each response, so at most one frame's worth of input is buffered. Pure.
 * @module
 */

/** The same limit as in OpenSSH's agent and clients. */
export const FRAME_BYTES = 262_144;
const HEAD_BYTES = 4;

/** Buffers the input of one connection and splits it into frames. */
export class AgentFrameDecoder {
  #buffer = Buffer.alloc(0);
  #size = 0;

  /**
   * Whether the client sent an invalid length, or more unprocessed data than the largest frame. If
   * so, no more frames can be read.
   */
  get isBroken(): boolean {
    if (this.#size > HEAD_BYTES + FRAME_BYTES) return true;
    if (this.#size < HEAD_BYTES) return false;
    const length = this.#buffer.readUInt32BE(0);
    return length === 0 || length > FRAME_BYTES;
  }

  /** Whether no partial frame is buffered. */
  get isEmpty(): boolean {
    return this.#size === 0;
  }

  /**
   * The buffer doubles in size, so a frame that arrives byte by byte is not copied for each byte.
   */
  push(chunk: Uint8Array): void {
    const size = this.#size + chunk.length;
    if (size > this.#buffer.length) {
      const larger = Buffer.alloc(Math.max(size, 2 * this.#buffer.length));
      larger.set(this.#buffer.subarray(0, this.#size));
      this.#buffer = larger;
    }
    this.#buffer.set(chunk, this.#size);
    this.#size = size;
  }

  /** Returns the payload of the next complete frame. */
  next(): Uint8Array | undefined {
    if (this.isBroken || this.#size < HEAD_BYTES) return undefined;
    const end = HEAD_BYTES + this.#buffer.readUInt32BE(0);
    if (this.#size < end) return undefined;
    const frame = new Uint8Array(this.#buffer.subarray(HEAD_BYTES, end));
    // Copy the rest into a buffer of its exact size, so that idle connections hold no memory.
    this.#buffer = Buffer.from(this.#buffer.subarray(end, this.#size));
    this.#size = this.#buffer.length;
    return frame;
  }
}

/** Prefixes a message with its length. */
export function encodeFrame(body: Uint8Array): Uint8Array {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(body.length);
  return Buffer.concat([head, body]);
}
