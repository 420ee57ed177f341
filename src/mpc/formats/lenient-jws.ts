/**
 * A necessary condition for a verifier to take claims from a JWS.
 *
 * The signed bytes are the header, a dot and the payload (RFC 7515 §5.2), so they contain a dot.
 * Beyond that, there are two kinds of verifier.
 *
 * 1. The verifier takes the algorithm from the signed header, as the RFC requires. Then the decoded
 *    header opens an object and names `EdDSA` or `Ed25519`. This holds for any JSON dialect and any
 *    Unicode encoding: only printable ASCII is considered, escapes are resolved, and the object may
 *    follow a comment. The payload does not matter, so it may be compressed or unencoded.
 * 2. The verifier knows the algorithm already, or takes it from the unsigned header of the JSON
 *    serialization, in which case the signed header may be empty. It still parses the claims, so
 *    the text after the first dot decodes to an object; or it parses the header, which then decodes
 *    to an object. Here the condition assumes that only whitespace and a byte order mark precede
 *    the brace, and that a member name and its colon follow it.
 *
 * A signature with neither a header nor claims is a signature over plain data, which is what `raw`
 * allows.
 *
 * Assumption about base64: a decoder works from left to right and gives ASCII letters and digits
 * their standard values. It is free in how it treats each class of other characters, and every
 * combination of these choices is tried; see {@link DECODERS} and {@link VIEWS}. A decoder that
 * stops early needs no entry, because appending bytes never turns a match into a mismatch.
 * @module
 */
import { isAscii } from 'node:buffer';
import { StringDecoder } from 'node:string_decoder';
import type { Condition } from './types.ts';

type Result = ReturnType<Condition>;

const DOT = 0x2e;
const ALPHANUMERIC = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';
/** Table entries for characters that have no value. */
const SKIP = -1;
const END_GROUP = -2;

/**
 * Lookup tables from a character to its value. A decoder takes the URL alphabet, the standard one
 * or both; skips other characters or reads them as zero; and treats `=` like those, or ends the
 * current group at it and continues.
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
 * What a decoder sees of non-ASCII text: its bytes, or the low byte of each UTF-16 code unit. With
 * the second, which is what Node.js does, `ť` (U+0165) is read as `e`.
 */
const VIEWS: readonly ((bytes: Buffer) => Uint8Array)[] = [
  (bytes) => bytes,
  // StringDecoder holds back a character that the end of the bytes cuts in two.
  (bytes) => Buffer.from(new StringDecoder().write(bytes), 'latin1'),
];

/** One way in which a decoded part can matter to a verifier. */
interface Test {
  /** 1 for each decoded byte that `check` gets to see, 0 for the others. */
  readonly keep: Uint8Array;
  /** Tests the beginning of a part. 'undecided' means that more text could make it match. */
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

/** A pattern for a word in any case, with each character literal or as `u00XX` or `xXX`. */
const spellings = (word: string): string =>
  word.replaceAll(/./g, (letter) => {
    const codes = [letter, letter.toUpperCase()].map((one) => one.charCodeAt(0).toString(16));
    return `(?:${letter}|(?:u00|x)(?:${codes.join('|')}))`;
  });
const ALGORITHM = new RegExp(['eddsa', 'ed25519'].map(spellings).join('|'), 'i');

/** Case 1 of the module comment. It sees printable ASCII without backslashes. */
const NAMES_ALGORITHM: Test = {
  keep: bytesMatching(/[!-[\]-~]/),
  check(decoded) {
    if (!OPENING.test(decoded)) return decoded.length < 2 && 'undecided';
    return ALGORITHM.test(decoded) || 'undecided';
  },
};

/**
 * Case 2 of the module comment. It does not see whitespace, control characters or the bytes of byte
 * order marks, so UTF-16 and UTF-32 read like ASCII.
 * @param opening matches the brace and what has to follow it.
 */
const opensObject = (opening: RegExp): Test => ({
  keep: bytesMatching(/[^\0- \xef\xbb\xbf\xfe\xff]/),
  check(decoded) {
    if (!opening.test(decoded)) return /^(?:\{[\w$]*)?$/.test(decoded) && 'undecided';
    return /^\{\}|^\{[\w$]+[:=]|["'][:=]/.test(decoded) || 'undecided';
  },
});

const HEADER_TESTS = [NAMES_ALGORITHM, opensObject(/^\{"/)];
/** Claims may also be empty, or have names in single quotes or none. */
const PAYLOAD_TESTS = [opensObject(/^\{(?:["'}]|[\w$]+[:=])/)];

/** Almost every message is excluded by this many bytes. */
const PREVIEW_BYTES = 96;

/** Whether any decoder makes the part pass any of the tests. */
function search(part: Buffer, tests: readonly Test[]): Result {
  let result: Result = false;
  for (const view of isAscii(part) ? VIEWS.slice(0, 1) : VIEWS) {
    const preview = view(part.subarray(0, PREVIEW_BYTES));
    let whole: Uint8Array | undefined;
    for (const table of DECODERS) {
      for (const { keep, check } of tests) {
        if (check(decode(preview, table, keep)) === false) continue;
        whole ??= view(part);
        const found = check(decode(whole, table, keep));
        if (found === true) return true;
        result ||= found;
      }
    }
  }
  return result;
}

/** See the module comment. */
export const couldBeJws: Condition = (head, size) => {
  const isPartial = head.length < size;
  const bytes = Buffer.from(head.buffer, head.byteOffset, head.length);
  const dot = bytes.indexOf(DOT);
  if (dot < 0 && !isPartial) return false;
  // The header may run to any dot, because a decoder may skip the earlier ones.
  const header = search(bytes, HEADER_TESTS);
  if (header === true) return true;
  const payload = dot < 0 ? 'undecided' : search(bytes.subarray(dot + 1), PAYLOAD_TESTS);
  if (payload === true) return true;
  return isPartial && (header || payload);
};

/**
 * Whether a lenient parser could find claims in a decoded payload. Some libraries parse a payload
 * that is a JSON string a second time.
 */
export function couldHoldClaims(payload: string): boolean {
  const text = payload.replaceAll(/[^!-~]+/g, '');
  return (OPENING.test(text) && text.includes('{')) || /^"(?:\\[nrt])*(?:\{|\\u)/.test(text);
}
