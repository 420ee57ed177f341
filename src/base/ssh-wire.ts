/**
 * Reader and writer for the SSH wire format (RFC 4251 §5): big-endian integers, and strings with a
 * 32-bit length prefix.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { ByteReader } from './byte-reader.ts';

export class SshReader extends ByteReader {
  u32(): number {
    return this.raw(4).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  u64(): bigint {
    return this.raw(8).reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  }

  string(): Uint8Array {
    return this.raw(this.u32());
  }

  /** Reads a string that must be valid UTF-8. */
  text(): string {
    const bytes = this.string();
    return Buffer.from(isUtf8(bytes) ? bytes : this.fail()).toString();
  }

  /** Reads a string that contains a list of UTF-8 strings, such as a certificate's principals. */
  texts(max = 1_024): string[] {
    const inner = new SshReader(this.string());
    const found: string[] = [];
    while (inner.remaining > 0 && found.length < max) found.push(inner.text());
    if (inner.complete) return found;
    this.fail();
    return [];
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
