/**
 * The fast path of the DAG-CBOR codec (`codec.ts`), for the values that nearly all messages and rows
 * consist of. A value is *plain* if it is null, a boolean, a safe non-negative integer, ASCII text,
 * a byte string, the CID of a content, or an array or map of plain values.
 *
 * Both functions return undefined for anything else, valid or not, and the caller then uses the
 * library. The reader checks the canonical form as it reads (shortest heads, keys sorted by length
 * and then bytewise), so its result does not have to be encoded again for comparison.
 * @module
 */
import { CID } from 'multiformats/cid';

/** The major types of RFC 8949 §3.1, as the top three bits of an item's first byte. */
const UINT = 0x00;
const BYTES = 0x40;
const TEXT = 0x60;
const ARRAY = 0x80;
const MAP = 0xa0;
const FALSE = 0xf4;
const TRUE = 0xf5;
const NULL = 0xf6;

/** A CID is tag 42 around a byte string with a leading zero. This one has 36 more bytes. */
const LINK_HEAD = [0xd8, 42, BYTES | 24, 37, 0];
/** The start of a content's CID: version 1, the codec `raw`, SHA-256, and the digest's length. */
export const CID_PREFIX = [1, 0x55, 0x12, 32];
const CID_BYTES = CID_PREFIX.length + 32;

const hasAt = (bytes: Uint8Array, at: number, expected: readonly number[]): boolean =>
  expected.every((byte, i) => bytes[at + i] === byte);

/** Limits nesting, which also stops the recursion on a circular value. */
const MAX_DEPTH = 32;
/** The longest head: one byte and a 64-bit argument. */
const HEAD_BYTES = 9;

/** The library treats these keys specially: `/` can mark a CID, and `__proto__` is not assigned. */
const isSpecial = (key: string): boolean => key === '/' || key === '__proto__';

/** The canonical order of ASCII keys. */
const precedes = (a: string, b: string): boolean =>
  a.length === b.length ? a < b : a.length < b.length;

/** Decodes the canonical encoding of a plain value. Byte strings are copied. */
export function readPlain(bytes: Uint8Array): unknown {
  const reader = new Reader(bytes);
  const value = reader.value(0);
  return reader.isAtEnd ? value : undefined;
}

/**
 * Recent map keys, by a hash of their bytes. V8 must intern a new string before it can name a
 * property, which costs more than the rest of reading a field.
 */
const recentKeys = new Array<string>(1_024).fill('');
const CACHED_KEY_BYTES = 24;

class Reader {
  readonly #bytes: Buffer;
  /** A view of `#bytes` whose `slice` makes a copy, which `Buffer.slice` does not. */
  readonly #plain: Uint8Array;
  #at = 0;

  constructor({ buffer, byteOffset, length }: Uint8Array) {
    this.#bytes = Buffer.from(buffer, byteOffset, length);
    this.#plain = new Uint8Array(buffer, byteOffset, length);
  }

  get isAtEnd(): boolean {
    return this.#at === this.#plain.length;
  }

  value(depth: number): unknown {
    const first = this.#plain[this.#at++];
    if (first === undefined || depth > MAX_DEPTH) return undefined;
    if (first === NULL) return null;
    if (first === TRUE || first === FALSE) return first === TRUE;
    if (first === LINK_HEAD[0]) return this.#link(this.#at - 1);
    const argument = this.#argument(first);
    if (argument < 0) return undefined;
    const major = first & 0xe0;
    if (major === UINT) return argument;
    // Every element takes at least one byte.
    if (argument > this.#plain.length - this.#at) return undefined;
    if (major === TEXT) return this.#text(argument);
    if (major === MAP) return this.#map(argument, depth);
    if (major === ARRAY) return this.#array(argument, depth);
    if (major !== BYTES) return undefined;
    this.#at += argument;
    return this.#plain.slice(this.#at - argument, this.#at);
  }

  /** @returns -1 unless the argument is complete, in its shortest form, and a safe integer. */
  #argument(first: number): number {
    const minor = first & 0x1f;
    if (minor < 24) return minor;
    const size = 1 << (minor - 24);
    const end = this.#at + size;
    if (minor > 27 || end > this.#plain.length) return -1;
    let argument = 0;
    while (this.#at < end) argument = argument * 256 + (this.#plain[this.#at++] as number);
    const least = size === 1 ? 24 : size === 2 ? 2 ** 8 : size === 4 ? 2 ** 16 : 2 ** 32;
    return argument >= least && argument <= Number.MAX_SAFE_INTEGER ? argument : -1;
  }

  #link(at: number): CID | undefined {
    const bytes = this.#plain;
    const start = at + LINK_HEAD.length;
    this.#at = start + CID_BYTES;
    const isLink = hasAt(bytes, at, LINK_HEAD) && hasAt(bytes, start, CID_PREFIX);
    return isLink && this.#at <= bytes.length
      ? CID.decode(bytes.slice(start, this.#at))
      : undefined;
  }

  #text(length: number): string | undefined {
    const bytes = this.#plain;
    const start = this.#at;
    const end = start + length;
    for (let i = start; i < end; i++) if ((bytes[i] as number) > 0x7f) return undefined;
    this.#at = end;
    return this.#bytes.toString('latin1', start, end);
  }

  #key(): string | undefined {
    const bytes = this.#plain;
    const first = bytes[this.#at++];
    if (first === undefined || (first & 0xe0) !== TEXT) return undefined;
    const length = this.#argument(first);
    const start = this.#at;
    if (length < 0 || length > bytes.length - start) return undefined;
    if (length > CACHED_KEY_BYTES) return this.#text(length);
    let slot = 0;
    for (let i = 0; i < length; i++) slot = (slot * 31 + (bytes[start + i] as number)) % 1_021;
    const known = recentKeys[slot] as string;
    let isKnown = known.length === length;
    for (let i = 0; isKnown && i < length; i++) isKnown = known.charCodeAt(i) === bytes[start + i];
    if (isKnown) {
      this.#at += length;
      return known;
    }
    const key = this.#text(length);
    if (key !== undefined) recentKeys[slot] = key;
    return key;
  }

  #array(length: number, depth: number): unknown[] | undefined {
    const array: unknown[] = [];
    while (array.length < length) {
      const element = this.value(depth + 1);
      if (element === undefined) return undefined;
      array.push(element);
    }
    return array;
  }

  #map(size: number, depth: number): object | undefined {
    const map: Record<string, unknown> = {};
    let previous = '';
    for (let i = 0; i < size; i++) {
      const key = this.#key();
      if (key === undefined || isSpecial(key)) return undefined;
      if (i > 0 && !precedes(previous, key)) return undefined;
      const value = this.value(depth + 1);
      if (value === undefined) return undefined;
      map[key] = value;
      previous = key;
    }
    return map;
  }
}

/** Values are encoded here and then copied. It is wiped after each use, because some are secret. */
const scratch = new Uint8Array(32_768);
/** The number of bytes in `scratch`. */
let used = 0;

/** Encodes a plain value of at most 32 KiB. */
export function writePlain(value: unknown): Uint8Array | undefined {
  try {
    return write(value, 0) ? scratch.slice(0, used) : undefined;
  } finally {
    scratch.fill(0, 0, used);
    used = 0;
  }
}

function write(value: unknown, depth: number): boolean {
  if (typeof value === 'string') return writeText(value);
  if (typeof value === 'number') {
    return Number.isSafeInteger(value) && value >= 0 && writeHead(UINT, value, 0);
  }
  if (typeof value === 'boolean') return writeHead(value ? TRUE : FALSE, 0, 0);
  if (value === null) return writeHead(NULL, 0, 0);
  if (typeof value !== 'object' || depth > MAX_DEPTH) return false;
  if (value instanceof Uint8Array) {
    if (!writeHead(BYTES, value.length, value.length)) return false;
    scratch.set(value, used);
    used += value.length;
    return true;
  }
  if (Array.isArray(value)) {
    if (!writeHead(ARRAY, value.length, 0)) return false;
    for (let i = 0; i < value.length; i++) if (!write(value[i], depth + 1)) return false;
    return true;
  }
  if (value instanceof CID) return writeLink(value.bytes);
  const isMap = Object.getPrototypeOf(value) === Object.prototype;
  return isMap && writeMap(value as Record<string, unknown>, depth);
}

function writeLink(cid: Uint8Array): boolean {
  const end = used + LINK_HEAD.length + CID_BYTES;
  if (cid.length !== CID_BYTES || !hasAt(cid, 0, CID_PREFIX) || end > scratch.length) return false;
  scratch.set(LINK_HEAD, used);
  scratch.set(cid, end - CID_BYTES);
  used = end;
  return true;
}

function writeMap(map: Record<string, unknown>, depth: number): boolean {
  const keys = sortedKeys(map);
  if (!writeHead(MAP, keys.length, 0)) return false;
  for (const key of keys) {
    if (isSpecial(key) || !writeText(key) || !write(map[key], depth + 1)) return false;
  }
  return true;
}

/** Up to this many keys are sorted by insertion, which avoids the setup cost of `Array.sort`. */
const FEW_KEYS = 24;

function sortedKeys(map: object): readonly string[] {
  const keys = Object.keys(map);
  if (keys.length > FEW_KEYS) return keys.sort((a, b) => (precedes(a, b) ? -1 : 1));
  for (let i = 1; i < keys.length; i++) {
    const key = keys[i] as string;
    let at = i;
    for (; at > 0 && precedes(key, keys[at - 1] as string); at--) keys[at] = keys[at - 1] as string;
    keys[at] = key;
  }
  return keys;
}

function writeText(text: string): boolean {
  const { length } = text;
  if (!writeHead(TEXT, length, length)) return false;
  const start = used;
  used += length;
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f) return false;
    scratch[start + i] = code;
  }
  return true;
}

/** @returns false if there is no room for the head and `following` more bytes. */
function writeHead(major: number, argument: number, following: number): boolean {
  if (used + HEAD_BYTES + following > scratch.length) return false;
  if (argument < 24) {
    scratch[used++] = major | argument;
    return true;
  }
  const log = argument < 2 ** 8 ? 0 : argument < 2 ** 16 ? 1 : argument < 2 ** 32 ? 2 : 3;
  scratch[used] = major | (24 + log);
  for (let i = 1 << log, rest = argument; i > 0; i--, rest = Math.floor(rest / 256)) {
    scratch[used + i] = rest % 256;
  }
  used += 1 + (1 << log);
  return true;
}
