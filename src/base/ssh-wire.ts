/**
 * Reader and writer for the SSH wire format (RFC 4251 §5): big-endian integers, and strings with a
 * 32-bit length prefix.
 * @module
 */
import { isUtf8 } from 'node:buffer';

const EMPTY = new Uint8Array(0);

/**
 * Reads consecutive values. It never throws: after the first malformed value, all reads return
 * empty values or 0, `remaining` is 0 and `complete` is false. Callers check `complete` once, at
 * the end. Strings are views into the input, so a bogus length allocates no memory.
 */
export class SshReader {
  readonly #bytes: Buffer;
  #offset = 0;
  #failed = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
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
    const from = this.#take(length);
    return from === undefined ? EMPTY : this.#bytes.subarray(from, from + length);
  }

  u8(): number {
    const from = this.#take(1);
    return from === undefined ? 0 : this.#bytes.readUInt8(from);
  }

  u32(): number {
    const from = this.#take(4);
    return from === undefined ? 0 : this.#bytes.readUInt32BE(from);
  }

  u64(): bigint {
    const from = this.#take(8);
    return from === undefined ? 0n : this.#bytes.readBigUInt64BE(from);
  }

  string(): Uint8Array {
    return this.raw(this.u32());
  }

  /** Reads a string that must be valid UTF-8. */
  text(): string {
    const bytes = this.string();
    if (!isUtf8(bytes)) this.#failed = true;
    return this.#failed ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
  }

  /** Reads a string that contains a list of UTF-8 strings, such as a certificate's principals. */
  texts(max = 1_024): string[] {
    const inner = new SshReader(this.string());
    const found: string[] = [];
    while (inner.remaining > 0 && found.length < max) found.push(inner.text());
    if (!inner.complete) this.#failed = true;
    return this.#failed ? [] : found;
  }

  #take(length: number): number | undefined {
    if (this.#failed || length > this.#bytes.length - this.#offset) {
      this.#failed = true;
      return undefined;
    }
    this.#offset += length;
    return this.#offset - length;
  }
}

/** Writes values in the encoding that {@link SshReader} reads. */
export class SshWriter {
  readonly #parts: Uint8Array[] = [];

  /** Appends bytes without a length prefix. */
  raw(value: Uint8Array | string): this {
    this.#parts.push(typeof value === 'string' ? Buffer.from(value) : value);
    return this;
  }

  u8(value: number): this {
    return this.raw(Uint8Array.of(value));
  }

  u32(value: number): this {
    const bytes = Buffer.alloc(4);
    bytes.writeUInt32BE(value);
    return this.raw(bytes);
  }

  u64(value: bigint): this {
    const bytes = Buffer.alloc(8);
    bytes.writeBigUInt64BE(value);
    return this.raw(bytes);
  }

  string(value: Uint8Array | string): this {
    const bytes = typeof value === 'string' ? Buffer.from(value) : value;
    return this.u32(bytes.length).raw(bytes);
  }

  /** Appends a string that contains a list of strings. */
  strings(values: readonly (Uint8Array | string)[]): this {
    const inner = new SshWriter();
    for (const value of values) inner.string(value);
    return this.string(inner.bytes());
  }

  bytes(): Uint8Array {
    return new Uint8Array(Buffer.concat(this.#parts));
  }
}
