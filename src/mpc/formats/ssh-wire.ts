/**
 * The data types of the SSH protocols (RFC 4251 §5): strings with a 32-bit length in front, and
 * big-endian numbers.
 * @module
 */
import { isUtf8 } from 'node:buffer';

const NOTHING = new Uint8Array(0);

/**
 * Reads one value after the other. It never throws: once a value does not fit, it and all later
 * ones are empty or 0, nothing is left, and `complete` stays false. Callers look at `complete`
 * once, at the end. Strings are views into the input, so a false length costs no memory.
 */
export class SshReader {
  readonly #bytes: Buffer;
  #at = 0;
  #misfit = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Bytes that were not read yet. */
  get left(): number {
    return this.#misfit ? 0 : this.#bytes.length - this.#at;
  }

  /** Everything was read, and all of it fitted. */
  get complete(): boolean {
    return !this.#misfit && this.#at === this.#bytes.length;
  }

  /** The next bytes, without a length in front. */
  raw(length: number): Uint8Array {
    const from = this.#take(length);
    return from === undefined ? NOTHING : this.#bytes.subarray(from, from + length);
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

  /** A string that has to be UTF-8. */
  text(): string {
    const bytes = this.string();
    if (!isUtf8(bytes)) this.#misfit = true;
    return this.#misfit ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
  }

  /** A string that consists of other ones, such as the principals of a certificate. */
  texts(most = 1_024): string[] {
    const inner = new SshReader(this.string());
    const found: string[] = [];
    while (inner.left > 0 && found.length < most) found.push(inner.text());
    if (!inner.complete) this.#misfit = true;
    return this.#misfit ? [] : found;
  }

  #take(length: number): number | undefined {
    if (this.#misfit || length > this.#bytes.length - this.#at) {
      this.#misfit = true;
      return undefined;
    }
    this.#at += length;
    return this.#at - length;
  }
}

/** Collects values in the form that {@link SshReader} reads. */
export class SshWriter {
  readonly #parts: Uint8Array[] = [];

  /** Bytes as they are, without a length in front. */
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

  /** Strings in one string. */
  strings(values: readonly (Uint8Array | string)[]): this {
    const inner = new SshWriter();
    for (const value of values) inner.string(value);
    return this.string(inner.bytes());
  }

  bytes(): Uint8Array {
    return new Uint8Array(Buffer.concat(this.#parts));
  }
}
