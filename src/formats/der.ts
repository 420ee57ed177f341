/**
 * A minimal ASN.1 DER reader and writer (ITU-T X.690 §10) for X.509. Each value consists of a tag,
 * a length and content. The reader accepts only the canonical encoding, so re-encoding a parsed
 * value yields the same bytes.
 * @module
 */
import { ByteReader } from '../base/byte-reader.ts';
import { toHex } from '../base/bytes.ts';

export const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  null: 0x05,
  oid: 0x06,
  enumerated: 0x0a,
  utf8String: 0x0c,
  printableString: 0x13,
  ia5String: 0x16,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

/** Context-specific tags, such as `[0]`. */
export const context = (number: number): number => 0x80 | number;
export const contextConstructed = (number: number): number => 0xa0 | number;

/** Longest supported length field, which allows values of up to 4 GiB. */
const MAX_LENGTH_BYTES = 4;

export class DerReader extends ByteReader {
  /** The tag of the next value, or undefined at the end. */
  get nextTag(): number | undefined {
    return this.peek();
  }

  /** Reads the content of the next value, which must have this tag. */
  content(tag: number): Uint8Array {
    return this.nextTag === tag ? this.any().content : this.fail();
  }

  /** Like {@link content}, but includes the tag and length. */
  encoded(tag: number): Uint8Array {
    return this.nextTag === tag ? this.any().encoded : this.fail();
  }

  /** Reads the next value, whatever its tag. */
  any(): { readonly tag: number; readonly content: Uint8Array; readonly encoded: Uint8Array } {
    const [content, encoded] = this.spanned(() => {
      // Tag numbers above 30 take several bytes. None of the supported formats uses them.
      if ((this.u8() & 0x1f) === 0x1f) this.fail();
      return this.raw(this.#length());
    });
    return { tag: encoded[0] ?? 0, content, encoded };
  }

  /** Accepts only the shortest encoding of a definite length. */
  #length(): number {
    const first = this.u8();
    if (first < 0x80) return first;
    const count = first - 0x80;
    const length = this.raw(count).reduce((sum, byte) => sum * 256 + byte, 0);
    if (count > MAX_LENGTH_BYTES || length < 0x80 || length < 256 ** (count - 1)) this.fail();
    return length;
  }
}

/** One value, as {@link DerReader.any} returns it. */
export type DerValue = ReturnType<DerReader['any']>;

/**
 * Parses the elements of a SEQUENCE.
 * @returns undefined if it is malformed, has trailing bytes or has more than `max` elements.
 */
export function readSequence(encoded: Uint8Array, max: number): readonly DerValue[] | undefined {
  const outer = new DerReader(encoded);
  const reader = new DerReader(outer.content(TAG.sequence));
  const values: DerValue[] = [];
  while (reader.remaining > 0 && values.length < max) values.push(reader.any());
  return reader.complete && outer.complete ? values : undefined;
}

/** Encodes one value whose content is the concatenation of `parts`. */
export function der(tag: number, ...parts: readonly Uint8Array[]): Uint8Array {
  const size = parts.reduce((sum, part) => sum + part.length, 0);
  return new Uint8Array(Buffer.concat([Uint8Array.of(tag, ...lengthBytes(size)), ...parts]));
}

function lengthBytes(size: number): readonly number[] {
  if (size < 0x80) return [size];
  const bytes: number[] = [];
  for (let rest = size; rest > 0; rest = Math.floor(rest / 256)) bytes.unshift(rest % 256);
  return [0x80 | bytes.length, ...bytes];
}

/** Encodes a non-negative INTEGER from big-endian bytes. */
export function derInteger(value: Uint8Array): Uint8Array {
  const first = value.findIndex((byte) => byte !== 0);
  const trimmed = first < 0 ? Uint8Array.of(0) : value.subarray(first);
  // Prepend a zero if the top bit is set, or the number would be negative.
  return der(TAG.integer, ...((trimmed[0] ?? 0) >= 0x80 ? [Uint8Array.of(0)] : []), trimmed);
}

/**
 * Encodes an object identifier (OID).
 * @param id dotted notation, such as `1.3.101.112`.
 */
export function derOid(id: string): Uint8Array {
  const [first = 0, second = 0, ...others] = id.split('.').map(Number);
  return der(TAG.oid, Uint8Array.from([first * 40 + second, ...others].flatMap(base128)));
}

function base128(value: number): number[] {
  const bytes = [value % 128];
  for (let rest = Math.floor(value / 128); rest > 0; rest = Math.floor(rest / 128)) {
    bytes.unshift(0x80 | (rest % 128));
  }
  return bytes;
}

/** No real OID is longer than this. */
const MAX_OID_BYTES = 64;

/**
 * Converts the content of an OID to dotted notation. An OID that is too long, or has an arc above
 * 53 bits, is returned in hex and so does not round-trip through {@link derOid}.
 */
export function oidText(content: Uint8Array): string {
  const numbers: number[] = [];
  if (content.length > MAX_OID_BYTES) return hexText(content);
  let value = 0;
  for (const byte of content) {
    value = value * 128 + (byte & 0x7f);
    if (byte < 0x80) {
      numbers.push(value);
      value = 0;
    }
  }
  if (!numbers.every(Number.isSafeInteger)) return hexText(content);
  const [head = 0, ...others] = numbers;
  const first = Math.min(2, Math.floor(head / 40));
  return [first, head - first * 40, ...others].join('.');
}

const hexText = (content: Uint8Array): string => `#${toHex(content.subarray(0, MAX_OID_BYTES))}`;
