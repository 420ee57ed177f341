/**
 * A buffered reader. It returns chunks of a requested size from a byte stream, whatever the sizes
 * in which the stream delivers them.
 * @module
 */

/** Consumes the stream lazily. Errors from the stream propagate to the caller of each method. */
export class ChunkReader {
  readonly #parts: AsyncIterator<Uint8Array>;
  /** Bytes that were read from the stream but not consumed yet. */
  #buffered: Uint8Array[] = [];
  #length = 0;

  constructor(parts: AsyncIterable<Uint8Array>) {
    this.#parts = parts[Symbol.asyncIterator]();
  }

  /** Returns the next `size` bytes without consuming them, or fewer at the end of the stream. */
  async peek(size: number): Promise<Uint8Array> {
    while (this.#length < size) {
      const { value, done } = await this.#parts.next();
      if (done === true) break;
      // Copy the bytes, because a stream may reuse its buffer for the next part.
      this.#buffered.push(new Uint8Array(value));
      this.#length += value.length;
    }
    const [first] = this.#buffered;
    if (first === undefined) return new Uint8Array();
    if (first.length < size && this.#buffered.length > 1) this.#buffered = [concat(this.#buffered)];
    return (this.#buffered[0] ?? first).subarray(0, size);
  }

  /** Consumes and returns the next `size` bytes, or fewer at the end of the stream. */
  async take(size: number): Promise<Uint8Array> {
    const taken = await this.peek(size);
    this.#length -= taken.length;
    const rest = this.#buffered.shift()?.subarray(taken.length);
    if (rest !== undefined && rest.length > 0) this.#buffered.unshift(rest);
    return taken;
  }

  async isAtEnd(): Promise<boolean> {
    return (await this.peek(1)).length === 0;
  }

  /** Yields all remaining bytes as they arrive, and then closes the stream. */
  async *rest(): AsyncGenerator<Uint8Array> {
    try {
      for (let part = this.#buffered.shift(); part !== undefined; part = this.#buffered.shift()) {
        this.#length -= part.length;
        yield part;
      }
      for (;;) {
        const { value, done } = await this.#parts.next();
        if (done === true) return;
        yield value;
      }
    } finally {
      await this.close();
    }
  }

  /** Closes the stream. Call it if you stop reading before the end. */
  async close(): Promise<void> {
    await this.#parts.return?.();
  }
}

const concat = (parts: readonly Uint8Array[]): Uint8Array => new Uint8Array(Buffer.concat(parts));
