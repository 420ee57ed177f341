/**
 * Reads the integers and strings of LevelDB's file formats.
 * @module
 */

/** One write to a row. Of two entries for a key, the one with the higher sequence number counts. */
export interface Entry {
  readonly key: string;
  readonly sequence: number;
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined;
}

/** Every method throws a RangeError if the input ends early. */
export class Cursor {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isDone(): boolean {
    return this.#at >= this.#bytes.length;
  }

  /** A little-endian integer of up to six bytes. */
  uint(length: number): number {
    this.#at += length;
    return this.#bytes.readUIntLE(this.#at - length, length);
  }

  varint(): number {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = this.uint(1);
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  }

  /** @param length by default, it is read from the input. */
  bytes(length = this.varint()): Buffer {
    this.#at += length;
    if (this.#at > this.#bytes.length) throw new RangeError('unexpected end of data');
    return this.#bytes.subarray(this.#at - length, this.#at);
  }
}

/** Returns undefined if `parse` finds its input malformed. */
export function unlessMalformed<T>(parse: () => T): T | undefined {
  try {
    return parse();
  } catch (thrown) {
    if (thrown instanceof RangeError) return undefined;
    throw thrown;
  }
}
