/**
 * Helpers to encode, hash and compare byte arrays. All modules use these, so a value has the same
 * encoding and sort order everywhere.
 * @module
 */
import crypto from 'node:crypto';
import { varint } from 'multiformats';
import { base32 } from 'multiformats/bases/base32';

const utf8 = new TextEncoder();
const BASE32_ALPHABET = 'abcdefghijklmnopqrstuvwxyz234567';

/** Encodes bytes as lower-case hex. */
export const toHex = (bytes: Uint8Array): string => bytes.toHex();

/** Decodes hex in either case. Returns undefined for an odd length or an invalid digit. */
export function fromHex(text: string): Uint8Array | undefined {
  if (text.length % 2 !== 0 || !/^[0-9a-fA-F]*$/.test(text)) return undefined;
  return new Uint8Array(Buffer.from(text, 'hex'));
}

/** RFC 4648 base32, lower case, no padding, no multibase prefix. */
export function toBase32(bytes: Uint8Array): string {
  // Addresses and record keys need this many times per signature, and the library's encoder builds
  // its string one character at a time.
  const text = Buffer.allocUnsafe(Math.ceil((bytes.length * 8) / 5));
  for (let i = 0; i < text.length; i++) {
    const at = (i * 5) >> 3;
    const pair = ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);
    text[i] = BASE32_ALPHABET.charCodeAt((pair >> (11 - ((i * 5) & 7))) & 31);
  }
  return text.toString('latin1');
}

/** @throws SyntaxError if the text is not valid output of {@link toBase32}. */
export const fromBase32 = (text: string): Uint8Array => base32.baseDecode(text);

/**
 * Encodes a scalar as 32 big-endian bytes. Adding 2^256 gives every scalar the same length, so the
 * running time does not reveal a short nonce.
 */
export const scalarBytes = (scalar: bigint): Uint8Array =>
  new Uint8Array(Buffer.from((scalar + 2n ** 256n).toString(16).slice(1), 'hex'));

export const utf8Bytes = (text: string): Uint8Array => utf8.encode(text);

/** Unsigned LEB128 (https://github.com/multiformats/unsigned-varint). */
export const varintBytes = (n: number): Uint8Array =>
  varint.encodeTo(n, new Uint8Array(varint.encodingLength(n)));

/** A string is hashed as UTF-8. */
export const sha256 = (data: Uint8Array | string): Uint8Array =>
  fromBinary(crypto.hash('sha256', data, 'binary'));

export const sha512 = (bytes: Uint8Array): Uint8Array<ArrayBuffer> =>
  fromBinary(crypto.hash('sha512', bytes, 'binary'));

/** A digest is cheaper to receive as a string than as a `Buffer`, which is outside V8's heap. */
function fromBinary(text: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** A part of a tagged hash. A string is hashed as UTF-8. */
type HashPart = Uint8Array | string;

/**
 * A domain-separated SHA-256 hash. The tag and each part are prefixed with their 32-bit big-endian
 * length, so two different lists of parts never produce the same input.
 */
export const taggedHash = (tag: string, ...parts: readonly HashPart[]): Uint8Array =>
  fromBinary(hashParts([tag, ...parts], 'binary'));

/** {@link taggedHash} in lower-case hex. */
export const taggedHashHex = (tag: string, ...parts: readonly HashPart[]): string =>
  hashParts([tag, ...parts], 'hex');

/** Short inputs are joined here and hashed in one call. It is wiped after each use. */
const joined = Buffer.alloc(8_192);

function hashParts(parts: readonly HashPart[], encoding: 'binary' | 'hex'): string {
  // One UTF-16 code unit takes at most three bytes in UTF-8.
  let most = 0;
  for (const part of parts) most += 4 + part.length * (typeof part === 'string' ? 3 : 1);
  if (most > joined.length) return hashLongParts(parts, encoding);
  let end = 0;
  for (const part of parts) {
    const length = typeof part === 'string' ? joined.write(part, end + 4) : part.length;
    if (typeof part !== 'string') joined.set(part, end + 4);
    end = joined.writeUInt32BE(length, end) + length;
  }
  const input = new Uint8Array(joined.buffer, joined.byteOffset, end);
  const digest = crypto.hash('sha256', input, encoding);
  input.fill(0);
  return digest;
}

function hashLongParts(parts: readonly HashPart[], encoding: 'binary' | 'hex'): string {
  const hash = crypto.createHash('sha256');
  const length = Buffer.alloc(4);
  for (const part of parts) {
    length.writeUInt32BE(Buffer.byteLength(part));
    hash.update(length).update(part);
  }
  return hash.digest().toString(encoding);
}

/** Does not run in constant time. Never use it to compare secrets. */
export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

/** Compares in lexicographic order, for sorting. */
export const compareBytes = (a: Uint8Array, b: Uint8Array): number => Buffer.compare(a, b);

/**
 * Compares by UTF-16 code unit. Unlike `localeCompare`, this gives the same order on every host.
 */
export const compareText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);
