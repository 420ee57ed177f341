/**
 * The bounds checks that the readers of all binary formats share. It also runs in browsers.
 * @module
 */

const EMPTY = new Uint8Array(0);

/**
 * Reads consecutive values. It never throws: after the first malformed value, all reads return
 * empty values or 0, `remaining` is 0 and `complete` is false. Callers check `complete` once, at
 * the end. Results are views into the input, so a bogus length allocates no memory.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  #offset = 0;
  #failed = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get remaining(): number {
    return this.#failed ? 0 : this.#bytes.length - this.#offset;
  }

  /** Whether the whole input was read without an error. */
  get complete(): boolean {
    return !this.#failed && this.#offset === this.#bytes.length;
  }

  /** Reads bytes that have no length prefix. */
  raw(length: number): Uint8Array {
    if (this.#failed || length > this.remaining) return this.fail();
    this.#offset += length;
    return this.#bytes.subarray(this.#offset - length, this.#offset);
  }

  u8(): number {
    const byte = this.peek();
    if (byte === undefined) this.fail();
    else this.#offset++;
    return byte ?? 0;
  }

  /** Returns the next byte without consuming it, or undefined at the end. */
  peek(): number | undefined {
    return this.#failed ? undefined : this.#bytes[this.#offset];
  }

  /** Reads `count` values, and stops at the first error. Each must consume some input. */
  repeat<T>(count: number, read: () => T): T[] {
    const values: T[] = [];
    while (values.length < count && !this.#failed) values.push(read());
    return values;
  }

  /** Returns the result of `read`, and the bytes that it consumed. */
  spanned<T>(read: () => T): readonly [value: T, encoded: Uint8Array] {
    const start = this.#offset;
    const value = read();
    return [value, this.#failed ? EMPTY : this.#bytes.subarray(start, this.#offset)];
  }

  /** Marks the input as malformed. */
  fail(): Uint8Array {
    this.#failed = true;
    return EMPTY;
  }
}

/** Reads a format in which byte strings and lists start with their length. */
export abstract class LengthPrefixedReader extends ByteReader {
  abstract length(): number;

  bytes(): Uint8Array {
    return this.raw(this.length());
  }

  list<T>(read: () => T): T[] {
    return this.repeat(this.length(), read);
  }
}

export const littleEndian = (bytes: Uint8Array): bigint =>
  bytes.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
