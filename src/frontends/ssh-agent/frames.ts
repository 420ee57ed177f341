/**
 * Cuts what a client of the agent sends into frames: a length of four bytes, then so many bytes.
 * Pure. A client has to wait for each answer, so what it may send ahead is bounded by one frame.
 * @module
 */

/** As in OpenSSH's own agent and clients. */
export const FRAME_BYTES = 262_144;
const HEAD_BYTES = 4;

/** What one connection has sent and nobody has read yet. */
export class Frames {
  #held = Buffer.alloc(0);
  #size = 0;

  /** Whether the client keeps to no frames, or sends too much ahead: nothing more can be read. */
  get isBroken(): boolean {
    if (this.#size > HEAD_BYTES + FRAME_BYTES) return true;
    if (this.#size < HEAD_BYTES) return false;
    const length = this.#held.readUInt32BE(0);
    return length === 0 || length > FRAME_BYTES;
  }

  /** Whether no frame has begun. */
  get isEmpty(): boolean {
    return this.#size === 0;
  }

  /** Room doubles, so that a frame that comes byte by byte is not copied for each of them. */
  push(chunk: Uint8Array): void {
    const size = this.#size + chunk.length;
    if (size > this.#held.length) {
      const larger = Buffer.alloc(Math.max(size, 2 * this.#held.length));
      larger.set(this.#held.subarray(0, this.#size));
      this.#held = larger;
    }
    this.#held.set(chunk, this.#size);
    this.#size = size;
  }

  /** The next whole frame, without its length. */
  next(): Uint8Array | undefined {
    if (this.isBroken || this.#size < HEAD_BYTES) return undefined;
    const end = HEAD_BYTES + this.#held.readUInt32BE(0);
    if (this.#size < end) return undefined;
    const frame = new Uint8Array(this.#held.subarray(HEAD_BYTES, end));
    // What is left is copied into a buffer of its own size: idle connections hold nothing.
    this.#held = Buffer.from(this.#held.subarray(end, this.#size));
    this.#size = this.#held.length;
    return frame;
  }
}

/** @param body type and content of an answer. */
export function framed(body: Uint8Array): Uint8Array {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(body.length);
  return Buffer.concat([head, body]);
}
