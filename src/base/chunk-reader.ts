/**
 * A buffered reader. It returns chunks of a requested size from a byte stream, whatever the sizes
 * in which the stream delivers them.
 * @module
 */

const EMPTY = new Uint8Array();

/**
 * Consumes the stream lazily. Errors from the stream propagate to the caller of each method. The
 * stream may overwrite a part as soon as it is asked for the next one.
 */
export class ChunkReader {
  readonly #parts: AsyncIterator<Uint8Array>;
  /** Unconsumed bytes that were copied from the stream, and their total length. */
  #buffered: Uint8Array[] = [];
  #length = 0;
  /** The unconsumed bytes after `#buffered`. They are still in the stream's own buffer. */
  #borrowed: Uint8Array = EMPTY;

  constructor(parts: AsyncIterable<Uint8Array>) {
    this.#parts = parts[Symbol.asyncIterator]();
  }

  /**
   * Returns the next `size` bytes without consuming them, or fewer at the end of the stream. The
   * caller may keep the result.
   */
  async peek(size: number): Promise<Uint8Array> {
    while (this.#length < size && (await this.#borrow())) {
      this.#buffered.push(new Uint8Array(this.#borrowed));
      this.#length += this.#borrowed.length;
      this.#borrowed = EMPTY;
    }
    const [first] = this.#buffered;
    if (first === undefined) return new Uint8Array();
    if (first.length < size && this.#buffered.length > 1) this.#buffered = [concat(this.#buffered)];
    return (this.#buffered[0] ?? first).subarray(0, size);
  }

  /** Like `peek`, but consumes the bytes. */
  async take(size: number): Promise<Uint8Array> {
    const taken = await this.peek(size);
    this.#length -= taken.length;
    const rest = this.#buffered.shift()?.subarray(taken.length);
    if (rest !== undefined && rest.length > 0) this.#buffered.unshift(rest);
    return taken;
  }

  /**
   * Like `take`, but fills the caller's buffer, so that a long stream needs no allocations.
   * @returns the filled part of `target`.
   */
  async takeInto(target: Uint8Array): Promise<Uint8Array> {
    let filled = Math.min(this.#length, target.length);
    if (filled > 0) target.set(await this.take(filled));
    while (filled < target.length && (await this.#borrow())) {
      const piece = this.#borrowed.subarray(0, target.length - filled);
      target.set(piece, filled);
      filled += piece.length;
      this.#borrowed = this.#borrowed.subarray(piece.length);
    }
    return target.subarray(0, filled);
  }

  async isAtEnd(): Promise<boolean> {
    return this.#length === 0 && !(await this.#borrow());
  }

  /**
   * Yields all remaining bytes as they arrive, and then closes the stream. The parts are the
   * stream's own, so they last only as long as the stream promises.
   */
  async *rest(): AsyncGenerator<Uint8Array> {
    try {
      for (let part = this.#buffered.shift(); part !== undefined; part = this.#buffered.shift()) {
        this.#length -= part.length;
        yield part;
      }
      while (await this.#borrow()) {
        const part = this.#borrowed;
        this.#borrowed = EMPTY;
        yield part;
      }
    } finally {
      await this.close();
    }
  }

  /** Reads the next part if `#borrowed` is empty. @returns false at the end of the stream. */
  async #borrow(): Promise<boolean> {
    while (this.#borrowed.length === 0) {
      const { value, done } = await this.#parts.next();
      if (done === true) return false;
      this.#borrowed = value;
    }
    return true;
  }

  /** Closes the stream. Call it if you stop reading before the end. */
  async close(): Promise<void> {
    await this.#parts.return?.();
  }
}

const concat = (parts: readonly Uint8Array[]): Uint8Array => new Uint8Array(Buffer.concat(parts));
