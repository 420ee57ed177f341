/**
 * Format sniffing for JSON Web Signatures (JWS). Tests whether some verifier, however lenient,
 * might extract claims from a message once it is signed. A key whose rules restrict what it signs
 * refuses to sign such a message as `raw` (data of no known format).
 *
 * The signed bytes are the header, a dot and the payload (RFC 7515 §5.2), so they must contain a
 * dot. Beyond that, there are two kinds of verifier:
 *
 * 1. It takes the algorithm from the signed header, as the RFC requires. The decoded header must
 *    then open an object and contain `EdDSA`, `Ed25519` or `ES256` (which covers `ES256K`). To
 *    cover every JSON dialect and Unicode encoding, the test considers only printable ASCII,
 *    resolves escapes and allows a comment before the object. It ignores the payload, which may be
 *    compressed or unencoded.
 * 2. It already knows the algorithm, or takes it from the unsigned header of the JSON
 *    serialization, in which case the signed header may be empty. It still parses the claims or
 *    the header, so either the text after the first dot or the header decodes to an object. The
 *    test assumes that only whitespace and a byte order mark precede the opening brace, and that
 *    a member name and colon follow it.
 *
 * A message with neither a header nor claims is plain data, which `raw` allows.
 *
 * We assume that a base64 decoder works from left to right and gives ASCII letters and digits their
 * standard values. Decoders differ in how they treat other characters, so every combination is
 * tried: see {@link DECODERS} and {@link VIEWS}. A decoder that stops early needs no entry, because
 * appending bytes never turns a match into a mismatch.
 * @module
 */
import { isAscii } from 'node:buffer';
import { StringDecoder } from 'node:string_decoder';
import type { SniffCondition } from './types.ts';

type Result = ReturnType<SniffCondition>;

const DOT = 0x2e;
const ALPHANUMERIC = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';
/** Table entries for characters that have no value. */
const SKIP = -1;
const END_GROUP = -2;

/**
 * One lookup table per decoder variant, from character to 6-bit value. A variant accepts the URL
 * alphabet, the standard one or both. It skips other characters or reads them as zero. It treats
 * `=` like those characters, or ends the current group there and continues.
 */
const DECODERS: readonly Int8Array[] = [['-_'], ['+/'], ['-_', '+/']].flatMap((alphabets) =>
  [SKIP, 0].flatMap((other) =>
    [other, END_GROUP].map((padding) => {
      const table = new Int8Array(256).fill(other);
      for (const alphabet of alphabets) {
        for (const [value, code] of Buffer.from(ALPHANUMERIC + alphabet).entries()) {
          table[code] = value;
        }
      }
      table['='.charCodeAt(0)] = padding;
      return table;
    }),
  ),
);

/**
 * How a decoder may see non-ASCII text: as bytes, or as the low byte of each UTF-16 code unit.
 * Node.js 20 does the latter, and so reads `ť` (U+0165) as `e`. Node.js 24.24 skips it.
 */
const VIEWS: readonly ((bytes: Buffer) => Uint8Array)[] = [
  (bytes) => bytes,
  // StringDecoder holds back a character that is split at the end of the input.
  (bytes) => Buffer.from(new StringDecoder().write(bytes), 'latin1'),
];

/** A test for one way in which a verifier could use a decoded header or payload. */
interface Test {
  /** Indexed by decoded byte: 1 if `check` sees the byte, 0 if it is dropped. */
  readonly keep: Uint8Array;
  /** Tests a prefix of the part. 'undecided' means that more text could make it match. */
  readonly check: (decoded: string) => Result;
}

const bytesMatching = (pattern: RegExp): Uint8Array =>
  Uint8Array.from({ length: 256 }, (_, byte) => Number(pattern.test(String.fromCharCode(byte))));

/** Decodes base64 to Latin-1 text. */
function decode(text: Uint8Array, table: Int8Array, keep: Uint8Array): string {
  const decoded = Buffer.allocUnsafe(text.length);
  let length = 0;
  let bits = 0;
  let count = 0;
  for (let i = 0; i < text.length; i++) {
    const value = table[text[i] ?? 0] ?? SKIP;
    if (value === END_GROUP) count = 0;
    if (value < 0) continue;
    bits = (bits << 6) | value;
    count += 6;
    if (count < 8) continue;
    count -= 8;
    const byte = (bits >> count) & 0xff;
    if (keep[byte] === 1) decoded[length++] = byte;
  }
  return decoded.toString('latin1', 0, length);
}

/** The start of an object, of a comment, or of the XSSI prefix `)]}'`. */
const OPENING = /^(?:[{#]|\/[*/]|\)\])/;

/**
 * Builds a pattern for a word in any case, with each character literal or escaped (`u00XX`, `xXX`).
 */
const spellings = (word: string): string =>
  word.replaceAll(/./g, (letter) => {
    const codes = [letter, letter.toUpperCase()].map((one) => one.charCodeAt(0).toString(16));
    return `(?:${letter}|(?:u00|x)(?:${codes.join('|')}))`;
  });
const ALGORITHM = new RegExp(['eddsa', 'ed25519', 'es256'].map(spellings).join('|'), 'i');

/** Case 1 in the file header. It sees only printable ASCII, without backslashes. */
const NAMES_ALGORITHM: Test = {
  keep: bytesMatching(/[!-[\]-~]/),
  check(decoded) {
    if (!OPENING.test(decoded)) return decoded.length < 2 && 'undecided';
    return ALGORITHM.test(decoded) || 'undecided';
  },
};

/**
 * Case 2 in the file header. It drops whitespace, control characters and the bytes of byte order
 * marks, so that UTF-16 and UTF-32 read like ASCII.
 * @param opening matches the opening brace and what must follow it.
 */
const opensObject = (opening: RegExp): Test => ({
  keep: bytesMatching(/[^\0- \xef\xbb\xbf\xfe\xff]/),
  check(decoded) {
    if (!opening.test(decoded)) return /^(?:\{[\w$]*)?$/.test(decoded) && 'undecided';
    return /^\{\}|^\{[\w$]+[:=]|["'][:=]/.test(decoded) || 'undecided';
  },
});

const HEADER_TESTS = [NAMES_ALGORITHM, opensObject(/^\{"/)];
/** Claims may also be empty, or have single-quoted or unquoted names. */
const PAYLOAD_TESTS = [opensObject(/^\{(?:["'}]|[\w$]+[:=])/)];

/** Decoding this many bytes is enough to rule out almost every message. */
const PREVIEW_BYTES = 96;

/** Whether the part passes any test under any decoder. */
function search(part: Buffer, tests: readonly Test[]): Result {
  let result: Result = false;
  for (const view of isAscii(part) ? VIEWS.slice(0, 1) : VIEWS) {
    const preview = view(part.subarray(0, PREVIEW_BYTES));
    let full: Uint8Array | undefined;
    for (const table of DECODERS) {
      for (const { keep, check } of tests) {
        if (check(decode(preview, table, keep)) === false) continue;
        full ??= view(part);
        const found = check(decode(full, table, keep));
        if (found === true) return true;
        result ||= found;
      }
    }
  }
  return result;
}

/** Tests the condition described in the file header. */
export const couldBeJws: SniffCondition = (head, size) => {
  const isPartial = head.length < size;
  const bytes = Buffer.from(head.buffer, head.byteOffset, head.length);
  const dot = bytes.indexOf(DOT);
  if (dot < 0 && !isPartial) return false;
  // Search the whole message, not just up to the first dot. A base64 decoder may skip dots, so the
  // header could end at any later dot.
  const header = search(bytes, HEADER_TESTS);
  if (header === true) return true;
  const payload = dot < 0 ? 'undecided' : search(bytes.subarray(dot + 1), PAYLOAD_TESTS);
  if (payload === true) return true;
  return isPartial && (header || payload);
};

/** Whether the bytes contain a dot, and no continuation of them has claims after the first dot. */
export function rulesOutClaims(bytes: Uint8Array): boolean {
  const dot = bytes.indexOf(DOT);
  return dot >= 0 && search(Buffer.from(bytes.subarray(dot + 1)), PAYLOAD_TESTS) === false;
}

/**
 * Whether a lenient parser could find claims in a decoded payload. If the payload is a JSON string,
 * some libraries parse its content again.
 */
export function couldHoldClaims(payload: string): boolean {
  const text = payload.replaceAll(/[^!-~]+/g, '');
  return (OPENING.test(text) && text.includes('{')) || /^"(?:\\[nrt])*(?:\{|\\u)/.test(text);
}
