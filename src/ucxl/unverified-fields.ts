/**
 * A minimal DAG-CBOR scanner (RFC 8949, section 3) that extracts single fields from a stored record
 * in about a microsecond, and skips the rest. A node uses it at startup to total the sizes of
 * hundreds of thousands of records by address and author.
 *
 * It verifies nothing, so use it only on values from this node's own disk, which were verified
 * before they were stored.
 * @module
 */
import type { PeerId } from '../base/brands.ts';

/** CBOR major types. */
const TEXT = 3;
const ARRAY = 4;
const MAP = 5;

/** Points at the next CBOR item. Reading past the end throws a RangeError. */
class Cursor {
  readonly #bytes: Buffer;
  #at = 0;

  constructor({ buffer, byteOffset, byteLength }: Uint8Array) {
    this.#bytes = Buffer.from(buffer, byteOffset, byteLength);
  }

  /** Consumes the next item's header, and returns its major type and argument. */
  head(): { readonly type: number; readonly size: number } {
    const first = this.#bytes.readUInt8(this.#at++);
    const type = first >> 5;
    const size = first & 31;
    if (size < 24) return { type, size };
    const width = 1 << (size - 24);
    const at = this.#at;
    this.#at += width;
    if (width === 1) return { type, size: this.#bytes.readUInt8(at) };
    if (width === 2) return { type, size: this.#bytes.readUInt16BE(at) };
    if (width === 4) return { type, size: this.#bytes.readUInt32BE(at) };
    throw new RangeError('unsupported CBOR item size');
  }

  /** Reads a text item. @throws RangeError for any other item. */
  text(): string {
    const { type, size } = this.head();
    if (type !== TEXT) throw new RangeError('expected text');
    const start = this.#at;
    this.#at += size;
    if (this.#at > this.#bytes.length) throw new RangeError('text is truncated');
    return this.#bytes.toString('latin1', start, this.#at);
  }

  /** Skips the next item, including nested items. */
  skip(): void {
    const { type, size } = this.head();
    if (type === ARRAY || type === MAP) {
      for (let i = 0; i < size * (type - 3); i++) this.skip();
    } else if (type === 2 || type === TEXT) this.#at += size;
  }

  /** Calls `visit` for each field of a map. The callback must read or skip the value. */
  fields(visit: (name: string) => void): void {
    const { type, size } = this.head();
    if (type !== MAP) throw new RangeError('expected a map');
    for (let i = 0; i < size; i++) visit(this.text());
  }
}

/** Returns the canonical address in a stored record, or undefined if there is none. */
export const seriesIn = (value: Uint8Array): string | undefined => textIn(value, 'series');

/**
 * Returns the author of a stored trace (a member's record of a finished session). Empty for any
 * other value.
 */
export function authorIn(value: Uint8Array): readonly PeerId[] {
  const author = textIn(value, 'author');
  return author === undefined ? [] : [author as PeerId];
}

function textIn(value: Uint8Array, wanted: string): string | undefined {
  let text: string | undefined;
  return orUndefined(() => {
    const cursor = new Cursor(value);
    cursor.fields((name) => {
      if (name === wanted) text = cursor.text();
      else cursor.skip();
    });
    return text;
  });
}

/**
 * Returns the authors in a stored candidate set (a set of one record per author). Empty for any
 * other value.
 */
export function authorsIn(value: Uint8Array): readonly PeerId[] {
  const authors: PeerId[] = [];
  const read = orUndefined(() => {
    const cursor = new Cursor(value);
    cursor.fields((name) => {
      if (name !== 'candidates') return cursor.skip();
      const { size } = cursor.head();
      for (let i = 0; i < size; i++) {
        cursor.fields((field) => {
          if (field === 'author') authors.push(cursor.text() as PeerId);
          else cursor.skip();
        });
      }
    });
    return authors;
  });
  return read ?? [];
}

function orUndefined<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (thrown) {
    // The value is corrupt, which the next verified read will report.
    if (thrown instanceof RangeError) return undefined;
    throw thrown;
  }
}
